#include "server/daemon/disk_space.h"

#include <linux/magic.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "absl/time/time.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/process/system.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kDiskSpaceInterval = absl::Seconds(1);
constexpr uint64_t kFreeBytesMin = 256 << 20;
// ext4 counts up to so many bytes as free that not even root can use.
constexpr uint64_t kExt4OwnBytesMax = 16 << 20;

}  // namespace

uint64_t WritableBytes(std::string path) {
  while (access(path.c_str(), F_OK) != 0 && errno == ENOENT && base::ParentOf(path) != path) {
    path = base::ParentOf(path);
  }
  const uint64_t free = DiskFreeBytes(path);
  // Root goes on in ext4's reserved blocks when the disk is full for other users. The result stays
  // low enough for the warning.
  struct statfs disk {};
  if (free >= kFreeBytesMin / 2 || geteuid() != 0 || statfs(path.c_str(), &disk) != 0 ||
      disk.f_type != EXT4_SUPER_MAGIC) {
    return free;
  }
  const uint64_t for_root = disk.f_bfree * static_cast<uint64_t>(disk.f_frsize);
  return std::clamp(for_root - std::min(for_root, kExt4OwnBytesMax), free, kFreeBytesMin / 2);
}

DiskSpace::DiskSpace(base::Strand* loop, std::string path)
    : loop_(loop),
      path_(path),
      reading_([bytes = free_bytes_, path = std::move(path)] { *bytes = WritableBytes(path); }) {}

void DiskSpace::Start() {
  // The first call comes before the loop runs, and the start needs the figure.
  if (timer_ == 0) Measure();
  reading_.Start();
  timer_ = loop_->PostAfter(kDiskSpaceInterval, [this] { Start(); });
}

void DiskSpace::Report(uint64_t spare_bytes, base::Conditions* out) const {
  const uint64_t free = free_bytes();
  if (free >= kFreeBytesMin + spare_bytes) return;
  out->push_back(
      {base::ConditionKind::kDiskAlmostFull, base::ShortSize(free) + " are free for " + path_});
}

}  // namespace etcdd::server
