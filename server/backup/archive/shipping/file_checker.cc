#include "server/backup/archive/shipping/file_checker.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/backup/archive/base_file.h"
#include "server/backup/archive/log_file.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {

absl::StatusOr<FileChecker::Findings> FileChecker::Round(
    const std::vector<const Timeline*>& timelines, uint64_t again_bytes,
    const std::atomic<bool>& cancelled) {
  ++round_;
  std::vector<std::pair<uint64_t, const File*>> files;  // with the round of the last read, or 0
  std::map<std::string, uint64_t> known = std::exchange(whole_, {});
  const auto add = [&](const std::vector<File>& list) {
    for (const File& file : list) {
      auto read = known.extract(file.Name());
      files.emplace_back(read.empty() ? 0 : read.mapped(), &file);
      whole_.insert(std::move(read));
    }
  };
  for (const Timeline* timeline : timelines) {
    for (const Generation& generation : timeline->generations) {
      add(generation.bases);
      add(generation.logs);
    }
  }
  std::ranges::stable_sort(files, {}, [](const auto& one) { return one.first; });
  Findings findings;
  uint64_t bytes = 0;
  for (const auto& [round, file] : files) {
    if (round != 0 && std::exchange(bytes, bytes + file->stored_bytes) >= again_bytes) break;
    absl::Status status = Read(*file, cancelled);
    // One wrong answer of the store must not count as damage.
    if (absl::IsDataLoss(status) || absl::IsNotFound(status)) status = Read(*file, cancelled);
    if (status.ok()) {
      whole_[file->Name()] = round_;
      continue;
    }
    if (!absl::IsDataLoss(status) && !absl::IsNotFound(status)) return status;
    whole_.erase(file->Name());
    // A file that is gone was merged or has expired. If not, the next listing shows a gap.
    if (absl::IsDataLoss(status)) findings.damaged.emplace(file->Name(), std::move(status));
  }
  for (const auto& [round, file] : files) {
    if (file->kind != FileKind::kBase || !whole_.contains(file->Name())) continue;
    findings.whole_bases.insert(file->Name());
  }
  return findings;
}

absl::Status FileChecker::Read(const File& file, const std::atomic<bool>& cancelled) {
  const auto stop = [] { return absl::CancelledError("the check of the files was stopped"); };
  if (cancelled) return stop();
  if (file.kind == FileKind::kLog) return ReadLog(store_, file).status();
  return ReadBasePieces(store_, file,
                        [&](std::string_view) { return cancelled ? stop() : absl::OkStatus(); });
}

}  // namespace etcdd::archive
