#pragma once

// One file of the log: its name SEQ-INDEX.wal (two 16-digit hex numbers), finding the files that
// matter, opening and locking them.
//
// SEQ counts from 0 without gaps; INDEX is the first entry the file may hold. A file is locked as
// long as its member may still need it; the lock keeps other processes and the purge away.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "wal/types.h"

namespace etcdd::wal {

// Marks a purged segment that this process still reads. If it were deleted, the kernel would free
// it when the process is killed, and would close the sockets only after that.
inline constexpr char kKeptSuffix[] = ".kept";

std::string FormatSegmentName(const SegmentName& name);
std::optional<SegmentName> ParseSegmentName(std::string_view file_name);

struct Segment {
  SegmentName name;
  std::string path;
  std::unique_ptr<base::File> file;
};

// The segments in `dir` in order; other names are ignored. NotFound when the directory is absent.
absl::StatusOr<std::vector<SegmentName>> ListSegments(base::FileSystem& fs, const std::string& dir);

// The segments needed to read on from `index`: the last one whose INDEX is not beyond it, and all
// after that. NotFound when there is none, DataLoss when SEQ has a gap.
absl::StatusOr<std::vector<SegmentName>> SelectSegments(const std::string& dir,
                                                        std::vector<SegmentName> all,
                                                        uint64_t index);

// DataLoss when SEQ has a gap.
absl::Status CheckConsecutive(const std::string& dir, const std::vector<SegmentName>& names);

enum class SegmentAccess {
  kRead,    // without a lock
  kAppend,  // locked; FailedPrecondition when another open file holds the lock
};
absl::StatusOr<std::vector<Segment>> OpenSegments(base::FileSystem& fs, const std::string& dir,
                                                  const std::vector<SegmentName>& names,
                                                  SegmentAccess access);

// How much of a file of `bytes` is preallocated if its data ends at `end`. It gets at most an
// eighth of the disk's free space, which the database needs too.
uint64_t PreallocatedEnd(uint64_t end, uint64_t bytes, uint64_t free_bytes);

// A grant below the whole file is renewed in steps of a quarter, so that few appends cost a call.
bool IsWorthPreallocating(uint64_t used, uint64_t preallocated, uint64_t wanted, uint64_t bytes);

// Extends a file of `end` bytes to `bytes`. After PreallocatedEnd, it is sparse.
absl::Status ReserveSegment(base::File& file, uint64_t end, uint64_t bytes, uint64_t free_bytes);

// Makes (or empties) the file `path`, locked, with `bytes` reserved.
absl::StatusOr<std::unique_ptr<base::File>> CreateSegmentFile(base::FileSystem& fs,
                                                              const std::string& path,
                                                              uint64_t bytes,
                                                              uint64_t free_bytes = UINT64_MAX);

}  // namespace etcdd::wal
