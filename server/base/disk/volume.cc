#include "server/base/disk/volume.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/statvfs.h>

#include <cerrno>

#include "server/base/disk/descriptor.h"
#include "server/base/seccomp.h"

namespace etcdd::base {

int LockOpenFile(int fd) {
  struct flock whole {};  // start 0 and length 0
  whole.l_type = F_WRLCK;
  if (Retry([&] { return fcntl(fd, F_OFD_SETLK, &whole); }) == 0) return 0;
  // The two kinds of lock do not exclude each other, so a transient error must not switch kinds.
  if (errno != EINVAL && errno != ENOSYS && errno != ENOTSUP && errno != EPERM) return -1;
  return Retry([&] { return flock(fd, LOCK_EX | LOCK_NB); });
}

std::optional<uint64_t> VolumeFreeBytes(int fd, bool for_root) {
  struct statvfs disk {};
  if (!MayCall(SYS_fstatfs) || fstatvfs(fd, &disk) != 0 || disk.f_blocks == 0) return std::nullopt;
  return uint64_t{disk.f_frsize} * (for_root ? disk.f_bfree : disk.f_bavail);
}

std::optional<uint64_t> VolumeFreeBytes(const char* path) {
  struct statvfs disk {};
  if (!MayCall(SYS_statfs) || statvfs(path, &disk) != 0 || disk.f_blocks == 0) return std::nullopt;
  return uint64_t{disk.f_frsize} * disk.f_bavail;
}

}  // namespace etcdd::base
