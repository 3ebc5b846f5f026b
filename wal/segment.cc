#include "wal/segment.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"

namespace etcdd::wal {
namespace {

constexpr size_t kDigits = 16;

absl::Status LockSegment(base::File& file, const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const bool locked, file.TryLock());
  if (locked) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(path, ": file already locked"));
}

}  // namespace

std::string FormatSegmentName(const SegmentName& name) {
  return absl::StrFormat("%016x-%016x.wal", name.seq, name.index);
}

std::optional<SegmentName> ParseSegmentName(std::string_view file_name) {
  const SegmentName name{base::HexAt(file_name, 0), base::HexAt(file_name, kDigits + 1)};
  return FormatSegmentName(name) == file_name ? std::optional(name) : std::nullopt;
}

absl::StatusOr<std::vector<SegmentName>> ListSegments(base::FileSystem& fs,
                                                      const std::string& dir) {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> files, fs.List(dir));
  std::vector<SegmentName> names;
  for (const std::string& file : files) {
    if (const std::optional<SegmentName> name = ParseSegmentName(file)) names.push_back(*name);
  }
  std::sort(names.begin(), names.end());
  return names;
}

absl::StatusOr<std::vector<SegmentName>> SelectSegments(const std::string& dir,
                                                        std::vector<SegmentName> all,
                                                        uint64_t index) {
  const auto newest = std::find_if(all.rbegin(), all.rend(), [index](const SegmentName& name) {
    return name.index <= index;
  });
  if (newest == all.rend()) {
    return absl::NotFoundError(absl::StrCat(dir, ": no segment reaches back to index ", index));
  }
  all.erase(all.begin(), std::prev(newest.base()));
  ETCDD_RETURN_IF_ERROR(CheckConsecutive(dir, all));
  return all;
}

absl::Status CheckConsecutive(const std::string& dir, const std::vector<SegmentName>& names) {
  for (size_t i = 1; i < names.size(); ++i) {
    if (names[i].seq == names[i - 1].seq + 1) continue;
    return absl::DataLossError(absl::StrCat(dir, ": segment ", FormatSegmentName(names[i]),
                                            " does not follow ",
                                            FormatSegmentName(names[i - 1])));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<Segment>> OpenSegments(base::FileSystem& fs, const std::string& dir,
                                                  const std::vector<SegmentName>& names,
                                                  SegmentAccess access) {
  const bool append = access == SegmentAccess::kAppend;
  std::vector<Segment> segments;
  for (const SegmentName& name : names) {
    Segment segment{name, base::JoinPath(dir, FormatSegmentName(name)), nullptr};
    ETCDD_ASSIGN_OR_RETURN(
        segment.file,
        fs.Open(segment.path, append ? base::OpenMode::kReadWrite : base::OpenMode::kRead));
    if (append) ETCDD_RETURN_IF_ERROR(LockSegment(*segment.file, segment.path));
    segments.push_back(std::move(segment));
  }
  return segments;
}

uint64_t PreallocatedEnd(uint64_t end, uint64_t bytes, uint64_t free_bytes) {
  // The current segment and the next one share the grant.
  return std::min(bytes, end + base::DivideDisk(free_bytes).optional_bytes / 2);
}

bool IsWorthPreallocating(uint64_t used, uint64_t preallocated, uint64_t wanted, uint64_t bytes) {
  return wanted >= bytes || std::max(preallocated, used) + (wanted - used) / 4 < wanted;
}

absl::Status ReserveSegment(base::File& file, uint64_t end, uint64_t bytes, uint64_t free_bytes) {
  const uint64_t reserved = PreallocatedEnd(end, bytes, free_bytes);
  if (reserved > end) ETCDD_RETURN_IF_ERROR(file.Preallocate(reserved));
  return reserved < bytes ? file.Truncate(bytes) : absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<base::File>> CreateSegmentFile(base::FileSystem& fs,
                                                              const std::string& path,
                                                              uint64_t bytes, uint64_t free_bytes) {
  ETCDD_ASSIGN_OR_RETURN(auto file, fs.Open(path, base::OpenMode::kTruncate));
  ETCDD_RETURN_IF_ERROR(LockSegment(*file, path));
  ETCDD_RETURN_IF_ERROR(ReserveSegment(*file, 0, bytes, free_bytes));
  return file;
}

}  // namespace etcdd::wal
