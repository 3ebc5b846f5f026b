#include "server/backup/archive/shipping/log_upload.h"

#include <algorithm>
#include <utility>

#include "server/backup/archive/header.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

std::vector<ArchivedEntry> WithTimes(LogUpload& upload) {
  const Options::EarlierRun& earlier = upload.earlier_run;
  std::vector<ArchivedEntry> timed;
  timed.reserve(upload.entries.size());
  auto mark = upload.marks.begin();
  for (raft::Entry& entry : upload.entries) {
    while (mark->index < entry.index) ++mark;
    const bool is_old = entry.index <= earlier.last_index && entry.term <= earlier.term;
    const absl::Time time = is_old ? std::min(mark->time, earlier.ended) : mark->time;
    timed.push_back({std::move(entry), time, mark->is_late, upload.rules});
  }
  return timed;
}

int64_t RevisionAtLeast(const std::vector<Mark>& marks, uint64_t index) {
  const auto known = std::find_if(marks.rbegin(), marks.rend(),
                                  [&](const Mark& mark) { return mark.index <= index; });
  return known == marks.rend() ? 0 : known->revision;
}

// Adds to `steps` those in `entries` that its last one does not cover.
void FindClockSteps(const LogUpload& upload, const std::vector<ArchivedEntry>& entries,
                    std::vector<File>* steps) {
  absl::Time latest = upload.previous.position.time;
  for (const ArchivedEntry& one : entries) {
    const absl::Time time = WholeMicroseconds(one.time);
    latest = std::max(latest, time);
    if (latest - time <= kClockSkewMax) continue;
    if (!steps->empty() && steps->back().generation == upload.previous.generation &&
        steps->back().end.time == latest && steps->back().stepped_to - time <= kClockSkewMax) {
      continue;
    }
    File& step = steps->emplace_back();
    step.kind = FileKind::kClockStep;
    step.generation = upload.previous.generation;
    step.end = {.index = one.entry.index - 1, .time = latest};
    step.stepped_to = time;
    step.tag = upload.step_tag;
  }
}

}  // namespace

absl::StatusOr<UploadedLog> UploadLog(objects::ObjectStore& store, LogUpload upload) {
  std::vector<ArchivedEntry> entries = WithTimes(upload);
  std::vector<File> steps;
  if (upload.last_step.has_value()) steps.push_back(*upload.last_step);
  const size_t written = steps.size();
  FindClockSteps(upload, entries, &steps);
  for (size_t i = written; i < steps.size(); ++i) {
    ETCDD_RETURN_IF_ERROR(store.Put(steps[i].Name(), EncodeHeader(steps[i], {})));
    upload.last_step = steps[i];
  }
  const LogLabel label{.revision = RevisionAtLeast(upload.marks, entries.back().entry.index),
                       .tag = upload.tag};
  ETCDD_ASSIGN_OR_RETURN(const WrittenLog log,
                         WriteLog(store, upload.previous, absl::MakeSpan(entries), label));
  return UploadedLog{log.tail, log.file, upload.last_step};
}

}  // namespace etcdd::archive
