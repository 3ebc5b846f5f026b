#include "server/backup/archive/shipping/file_checker.h"

#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>

#include "server/backup/archive/base_file.h"
#include "server/backup/archive/chain_reader.h"
#include "server/backup/archive/expiry.h"
#include "server/backup/archive/log_file.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// A store that deletes nothing holds expired files without end. Retention counts time more
// cautiously than this, so one more base is read.
uint64_t FirstIndexToRead(const Timeline& timeline, absl::Time since) {
  if (timeline.given_up_before != 0) return timeline.given_up_before;
  int older = 0;
  for (auto chain = timeline.chains.rbegin(); chain != timeline.chains.rend(); ++chain) {
    if (chain->base.end.time > since || !chain->proof.has_value()) continue;
    if (++older == 2) return chain->base.end.index;
  }
  return 0;
}

}  // namespace

absl::StatusOr<FileChecker::Findings> FileChecker::Round(
    const std::vector<const Timeline*>& timelines, absl::Time since, uint64_t again_bytes,
    const std::atomic<bool>& cancelled) {
  ++round_;
  // With the round of the last read, or 0.
  std::vector<std::tuple<uint64_t, const File*, const Timeline*>> files;
  std::map<std::string, uint64_t> known = std::exchange(whole_, {});
  const auto add = [&](const Timeline* timeline, const std::vector<File>& list) {
    const uint64_t first = FirstIndexToRead(*timeline, since);
    for (const File& file : list) {
      if (file.end.index < first && !IsLastReplayedBase(*timeline, file)) continue;
      // The restore that ended before an ancestor's last file has reported it.
      if (timeline != timelines.back() && &file == &list.back() && file.stored_bytes == 0) continue;
      auto read = known.extract(file.Name());
      files.emplace_back(read.empty() ? 0 : read.mapped(), &file, timeline);
      whole_.insert(std::move(read));
    }
  };
  for (const Timeline* timeline : timelines) {
    if (timeline != timelines.back() && timeline->last_seen < since) continue;
    for (const Generation& generation : timeline->generations) {
      add(timeline, generation.bases);
      add(timeline, generation.logs);
    }
  }
  std::ranges::stable_sort(files, {}, [](const auto& one) { return std::get<0>(one); });
  Findings findings;
  read_bytes_ = 0;
  for (const auto& [round, file, timeline] : files) {
    if (round != 0 && read_bytes_ >= again_bytes) break;
    absl::Status status = Read(*timeline, *file, cancelled);
    // One wrong answer of the store must not count as damage.
    if (absl::IsDataLoss(status) || absl::IsNotFound(status))
      status = Read(*timeline, *file, cancelled);
    if (round == 0) read_bytes_ = 0;
    if (objects::IsInaccessible(status)) status = absl::DataLossError(status.message());
    if (status.ok()) {
      whole_[file->Name()] = round_;
      continue;
    }
    if (!absl::IsDataLoss(status) && !absl::IsNotFound(status)) return status;
    whole_.erase(file->Name());
    // A file that is gone was merged or has expired. If not, the next listing shows a gap.
    if (absl::IsDataLoss(status)) findings.damaged.emplace(file->Name(), std::move(status));
  }
  for (const auto& [round, file, timeline] : files) {
    if (file->kind != FileKind::kBase || !whole_.contains(file->Name())) continue;
    findings.whole_bases.insert(file->Name());
  }
  return findings;
}

FileChecker::Findings FileChecker::Recheck(const Catalog& catalog, Findings known,
                                           const std::atomic<bool>& cancelled) {
  std::erase_if(known.damaged, [&](const auto& one) {
    const File file = ParseName(one.first).value_or(File());
    const Timeline* timeline = catalog.Find(file.generation.timeline);
    if (timeline == nullptr || !Read(*timeline, file, cancelled).ok()) return false;
    if (file.kind == FileKind::kBase) known.whole_bases.insert(one.first);
    return true;
  });
  return known;
}

absl::Status FileChecker::Read(const Timeline& timeline, const File& file,
                               const std::atomic<bool>& cancelled) {
  const auto stop = [] { return absl::CancelledError("the check of the files was stopped"); };
  read_bytes_ += file.stored_bytes;
  if (cancelled) return stop();
  if (file.kind == FileKind::kLog) return ReadLog(store_, file).status();
  if (file.end.index >= timeline.given_up_before) {
    ETCDD_RETURN_IF_ERROR(ReadUnlistedLog(store_, timeline, file, [&](uint64_t bytes) {
      read_bytes_ += bytes;
      return cancelled ? stop() : absl::OkStatus();
    }));
  }
  return ReadBasePieces(store_, file,
                        [&](std::string_view) { return cancelled ? stop() : absl::OkStatus(); });
}

}  // namespace etcdd::archive
