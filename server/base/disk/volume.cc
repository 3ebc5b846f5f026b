#include "server/base/disk/volume.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string_view>

#include "absl/strings/match.h"
#include "server/base/disk/descriptor.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/disk/files.h"
#include "server/base/disk/permissions.h"
#include "server/base/file_system.h"
#include "server/base/seccomp.h"
#include "server/base/text/kernel_files.h"

namespace etcdd::base {
namespace {

// ext4 counts up to so many bytes as free that not even root can use.
constexpr uint64_t kExt4OwnBytesMax = 16 << 20;
constexpr std::string_view kCapabilitiesField = "CapEff:\t";

// ext4 keeps its reserved blocks for the machine's root, unless a mount names another user. Then
// it takes CAP_SYS_RESOURCE. The root of a user namespace is neither, and has no such capability.
bool RootHasReservedBlocks() {
  static const bool has = [] {
    const auto fs = NewPosixFileSystem();
    // The file is missing on a kernel without user namespaces.
    const std::string users = ReadKernelFile(*fs, "/proc/self/uid_map");
    if (!users.empty() && !absl::StrContains(users, " 0 4294967295")) return false;
    if (!absl::StrContains(ReadKernelFile(*fs, "/proc/self/mounts"), ",resuid=")) return true;
    const std::string status = ReadKernelFile(*fs, "/proc/self/status");
    const size_t at = status.find(kCapabilitiesField);
    return at != std::string::npos &&
           (HexAt(status, at + kCapabilitiesField.size()) >> CAP_SYS_RESOURCE & 1) != 0;
  }();
  return has;
}

uint64_t WritableBytes(const struct statfs& disk) {
  if (disk.f_blocks == 0) return UINT64_MAX;
  const auto block_bytes = static_cast<uint64_t>(disk.f_frsize);
  const uint64_t for_users = disk.f_bavail * block_bytes;
  if (disk.f_type != EXT4_SUPER_MAGIC || geteuid() != 0 || !RootHasReservedBlocks()) {
    return for_users;
  }
  // Root goes on in ext4's reserved blocks, but such a disk still counts as almost full.
  const uint64_t for_root = std::min<uint64_t>(disk.f_bfree * block_bytes, kDiskHeadroomBytes);
  return std::max(for_users, for_root - std::min(for_root, kExt4OwnBytesMax));
}

}  // namespace

int LockOpenFile(int fd) {
  struct flock whole {};  // start 0 and length 0
  whole.l_type = F_WRLCK;
  if (Retry([&] { return fcntl(fd, F_OFD_SETLK, &whole); }) == 0) return 0;
  // The two kinds of lock do not exclude each other, so a transient error must not switch kinds.
  if (errno != EINVAL && errno != ENOSYS && errno != ENOTSUP && errno != EPERM) return -1;
  return Retry([&] { return flock(fd, LOCK_EX | LOCK_NB); });
}

uint64_t VolumeFreeBytesOf(int fd) {
  struct statfs disk {};
  return MayCall(SYS_fstatfs) && fstatfs(fd, &disk) == 0 ? WritableBytes(disk) : UINT64_MAX;
}

uint64_t VolumeFreeBytes(std::string path) {
  if (!MayCall(SYS_statfs)) return UINT64_MAX;
  struct statfs disk {};
  for (; statfs(path.c_str(), &disk) != 0; path = ParentOf(path)) {
    if (errno != ENOENT || ParentOf(path) == path) return UINT64_MAX;
  }
  return WritableBytes(disk);
}

bool KeepsPreallocation(const File& file, uint64_t bytes) {
  const auto* const real = dynamic_cast<const SystemFile*>(&file);
  if (real == nullptr) return true;
  struct statfs disk {};
  struct stat info {};
  if (!MayCall(SYS_fstatfs) || fstatfs(real->descriptor(), &disk) != 0 ||
      fstat(real->descriptor(), &info) != 0) {
    return false;
  }
  const bool writes_in_place = disk.f_type == EXT4_SUPER_MAGIC || disk.f_type == XFS_SUPER_MAGIC ||
                               disk.f_type == TMPFS_MAGIC;
  return writes_in_place && static_cast<uint64_t>(info.st_blocks) * S_BLKSIZE >= bytes;
}

}  // namespace etcdd::base
