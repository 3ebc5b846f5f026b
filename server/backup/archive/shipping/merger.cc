#include "server/backup/archive/shipping/merger.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/log_file.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// A file that is longer than this part of the limit is not written a second time.
constexpr uint64_t kSmallFilePart = 8;
// Retention and new bases have their turn between rounds.
constexpr int kMergesPerRoundMax = 32;
constexpr uint64_t kMergedEntriesMax = 1 << 17;

}  // namespace

Merger::Outcome Merger::Round(const Timeline& timeline, absl::Duration now, uint32_t tag) {
  outcome_ = {};
  seen_before_ = std::exchange(seen_, {});
  int merges = 0;
  absl::Status deleted;  // a store that deletes nothing needs the merges most
  for (const Generation& generation : timeline.generations) {
    deleted.Update(DeleteSpares(generation, now));
    // Earlier files have expired, or may be parts of one that is not listed.
    const uint64_t from = std::max(generation.listed_from, timeline.given_up_before);
    absl::Span<const File> logs = generation.logs;
    while (!logs.empty() && logs.front().end.index < from) logs.remove_prefix(1);
    for (const absl::Span<const File> files : Plan(logs)) {
      outcome_.has_more = true;
      if (!outcome_.failure.ok() || ++merges > kMergesPerRoundMax) break;
      outcome_.failure = Merge(files, tag);
    }
  }
  outcome_.failure.Update(deleted);
  return std::move(outcome_);
}

std::vector<absl::Span<const File>> Merger::Plan(absl::Span<const File> logs) const {
  const auto is_small = [&](const File& file) {
    return file.bytes < limits_.file_bytes / kSmallFilePart &&
           (set_aside_.empty() || !set_aside_.contains(file.Name()));
  };
  std::vector<absl::Span<const File>> plan;
  for (size_t begin = 0, end = 0; begin < logs.size(); begin = std::max(end, begin + 1)) {
    uint64_t bytes = 0;
    bool is_full = false;
    for (end = begin; end < logs.size() && !is_full; ++end) {
      const File& file = logs[end];
      if (!is_small(file) || file.level != logs[begin].level) break;
      if (end > begin && file.previous_index > logs[end - 1].end.index) break;
      bytes += file.bytes;
      is_full = end + 1 - begin == limits_.files ||
                bytes + limits_.file_bytes / kSmallFilePart > limits_.file_bytes ||
                file.end.index - logs[begin].previous_index >= kMergedEntriesMax;
    }
    // A run can still grow at the end of the log, and when files of a lower level follow it.
    const bool is_closed =
        end < logs.size() && (!is_small(logs[end]) || logs[end].level >= logs[begin].level);
    if (end - begin >= 2 && (is_full || is_closed)) plan.emplace_back(&logs[begin], end - begin);
  }
  return plan;
}

absl::Status Merger::Merge(absl::Span<const File> files, uint32_t tag) {
  const File& first = files.front();
  const absl::StatusOr<Tail> tail = ReadTail(store_, files.back());
  if (!tail.ok()) return SetAside(files.back(), tail.status());
  const Tail previous{first.generation,
                      {.index = first.previous_index, .digest = first.previous_digest},
                      tail->unique_entry,
                      tail->keys};
  std::vector<ArchivedEntry> merged;
  for (const File& file : files) {
    absl::StatusOr<std::vector<ArchivedEntry>> entries = ReadLog(store_, file);
    if (!entries.ok()) return SetAside(file, entries.status());
    const size_t known = first.previous_index + merged.size() - file.previous_index;
    const uint64_t digest = known == 0 ? file.previous_digest : (*entries)[known - 1].digest;
    if (!merged.empty() && digest != merged.back().digest) {
      return SetAside(
          file, absl::DataLossError(absl::StrCat(file.Name(), " belongs to another history")));
    }
    std::move(entries->begin() + static_cast<std::ptrdiff_t>(known), entries->end(),
              std::back_inserter(merged));
  }
  const LogLabel label{files.back().end.revision, first.level + 1, tag};
  return WriteLog(store_, previous, absl::MakeSpan(merged), label).status();
}

// A file is deleted only in favour of one that the catalog prefers, and every catalog prefers the
// same of two. So two mergers never delete each other's reason.
absl::Status Merger::DeleteSpares(const Generation& generation, absl::Duration now) {
  std::map<const File*, std::vector<const File*>> parts;  // in the order of `logs`
  for (const File& spare : generation.spare_logs) {
    const auto whole =
        std::partition_point(generation.logs.begin(), generation.logs.end(),
                             [&](const File& one) { return one.end.index < spare.end.index; });
    if (whole == generation.logs.end() || whole->previous_index > spare.previous_index) continue;
    if (set_aside_.contains(spare.Name()) || set_aside_.contains(whole->Name())) continue;
    parts[&*whole].push_back(&spare);
  }
  absl::Status status;
  for (const auto& [whole, its_parts] : parts) {
    const std::string name = whole->Name();
    const absl::Duration since = seen_before_.try_emplace(name, now).first->second;
    seen_[name] = since;
    outcome_.has_more = true;
    if (status.ok() && now - since >= limits_.grace) status = DeleteParts(*whole, its_parts);
  }
  return status;
}

absl::Status Merger::DeleteParts(const File& whole, const std::vector<const File*>& parts) {
  const absl::StatusOr<std::vector<ArchivedEntry>> entries = ReadLog(store_, whole);
  if (!entries.ok()) return SetAside(whole, entries.status());
  for (const File* part : parts) {
    if ((*entries)[part->end.index - whole.previous_index - 1].digest == part->end.digest) {
      ETCDD_RETURN_IF_ERROR(store_.Delete(part->Name()));
    } else {
      set_aside_.insert(part->Name());
    }
  }
  return absl::OkStatus();
}

absl::Status Merger::SetAside(const File& file, const absl::Status& status) {
  if (absl::IsNotFound(status)) return absl::OkStatus();  // another merger was faster
  if (!absl::IsDataLoss(status) && !objects::IsInaccessible(status)) return status;
  set_aside_.insert(file.Name());
  if (absl::IsDataLoss(status)) outcome_.damage.push_back(status);
  return absl::OkStatus();
}

}  // namespace etcdd::archive
