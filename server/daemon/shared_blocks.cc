#include "server/daemon/shared_blocks.h"

#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/disk/files.h"
#include "server/base/disk/permissions.h"
#include "server/base/disk/volume.h"
#include "server/base/file_system.h"
#include "server/base/seccomp.h"
#include "wal/segment.h"
#include "wal/synced_end.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kSharedBlocksInterval = absl::Seconds(1);
// The WAL's writes wait for each step.
constexpr uint64_t kUnshareStepBytes = 1 << 20;

bool IsOnXfs(const std::string& path) {
  struct statfs disk {};
  return base::MayCall(SYS_statfs) && statfs(path.c_str(), &disk) == 0 &&
         disk.f_type == XFS_SUPER_MAGIC;
}

// The first extent that ends after `offset`.
std::optional<fiemap_extent> NextExtent(int fd, uint64_t offset) {
  alignas(fiemap) std::array<std::byte, sizeof(fiemap) + sizeof(fiemap_extent)> buffer{};
  auto* const map = reinterpret_cast<fiemap*>(buffer.data());
  map->fm_start = offset;
  map->fm_length = FIEMAP_MAX_OFFSET;
  map->fm_extent_count = 1;
  if (ioctl(fd, FS_IOC_FIEMAP, map) != 0 || map->fm_mapped_extents == 0) return std::nullopt;
  return map->fm_extents[0];
}

// Returns false if shared blocks are left behind `offset`. A file that is gone has none.
bool Unshare(const std::string& path, uint64_t offset) {
  if (!IsOnXfs(path)) return true;
  const auto opened = base::NewPosixFileSystem()->Open(path, base::OpenMode::kReadWrite);
  const auto* const file = opened.ok() ? dynamic_cast<base::SystemFile*>(opened->get()) : nullptr;
  if (file == nullptr) return true;
  const int fd = file->descriptor();
  while (const auto extent = NextExtent(fd, offset)) {
    const uint64_t begin = std::max<uint64_t>(offset, extent->fe_logical);
    offset = extent->fe_logical + extent->fe_length;
    if ((extent->fe_flags & FIEMAP_EXTENT_SHARED) == 0) continue;
    const uint64_t bytes = std::min(offset - begin, kUnshareStepBytes);
    offset = begin + bytes;
    if (bytes > base::DivideDisk(base::VolumeFreeBytesOf(fd)).copy_bytes ||
        fallocate(fd, FALLOC_FL_UNSHARE_RANGE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(begin),
                  static_cast<off_t>(bytes)) != 0) {
      return false;
    }
  }
  return true;
}

bool UnshareAll(const DataDir& dir) {
  if (!IsOnXfs(dir.WalDir()) && !IsOnXfs(dir.SnapDir())) return true;
  if (!base::MayCall(SYS_ioctl) || !base::MayCall(SYS_fallocate)) return true;
  const auto end =
      wal::ReadSyncedEnd(*base::NewPosixFileSystem(), dir.WalEndFile()).value_or(std::nullopt);
  const auto in_wal = [&dir](const std::string& name) {
    return base::JoinPath(dir.WalDir(), name);
  };
  // Records are not written again, so they can stay shared.
  return Unshare(dir.WalEndFile(), 0) &&
         (!end || Unshare(in_wal(wal::FormatSegmentName(end->place.segment)), end->place.offset)) &&
         Unshare(in_wal("0.tmp"), 0) && Unshare(in_wal("1.tmp"), 0);
}

}  // namespace

SharedBlocks::SharedBlocks(base::Strand* loop, const DataDir& dir)
    : loop_(loop), reading_([any = any_, dir] { *any = !UnshareAll(dir); }) {}

void SharedBlocks::Start() {
  reading_.Start();
  timer_ = loop_->PostAfter(kSharedBlocksInterval, [this] { Start(); });
}

}  // namespace etcdd::server
