#include "server/base/disk/write_again.h"

#include <algorithm>
#include <string>

#include "server/base/status_macros.h"

namespace etcdd::base {

absl::Status WriteAgain(File& file, uint64_t begin, uint64_t end) {
  constexpr uint64_t kChunkBytes = 4 << 20;  // a multiple of the large pages in the cache
  if (begin >= end) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(file.Sync());  // the kernel drops only clean pages
  std::string bytes;
  for (uint64_t chunk = begin - begin % kChunkBytes; chunk < end; chunk += kChunkBytes) {
    const uint64_t from = std::max(begin, chunk);
    ETCDD_RETURN_IF_ERROR(file.ReadAt(from, std::min(end, chunk + kChunkBytes) - from, &bytes));
    file.DropCache(chunk, kChunkBytes);
    ETCDD_RETURN_IF_ERROR(file.WriteAt(from, bytes));
  }
  return absl::OkStatus();
}

}  // namespace etcdd::base
