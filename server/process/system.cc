#include "server/process/system.h"

#include <linux/capability.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdint>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/seccomp.h"
#include "server/net/front_door.h"

namespace etcdd::server {
namespace {

// File descriptors that clients cannot take: a member that finds none for its WAL or its storage
// has to stop. etcd's figure; and on top of it, while there is room, what storage and log keep.
constexpr uint64_t kReservedDescriptorsMin = 150;
constexpr uint64_t kReservedDescriptorsMax = kReservedDescriptorsMin + 512 + 128;

std::atomic<bool> memory_is_locked = false;

rlimit RaiseLimit(int resource) {
  rlimit limit{};
  ETCDD_CHECK(getrlimit(resource, &limit) == 0);
  const rlimit raised{limit.rlim_max, limit.rlim_max};
  return limit.rlim_cur < limit.rlim_max && setrlimit(resource, &raised) == 0 ? raised : limit;
}

// Whether the process may lock more memory than its limit says.
bool MayLockAnything() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct data[_LINUX_CAPABILITY_U32S_3] = {};
  if (!base::MayCall(SYS_capget) || ::syscall(SYS_capget, &header, data) != 0) return false;
  return (data[0].effective & (1u << CAP_IPC_LOCK)) != 0;
}

}  // namespace

uint64_t RaiseDescriptorLimit() { return RaiseLimit(RLIMIT_NOFILE).rlim_cur; }

absl::StatusOr<size_t> MakeRoomForConnections() {
  const uint64_t descriptors = RaiseDescriptorLimit();
  if (descriptors <= kReservedDescriptorsMin) {
    return absl::FailedPreconditionError(absl::StrCat(
        "file descriptor limit of etcd process is too low; please set higher: it is ", descriptors,
        ", and ", kReservedDescriptorsMin, " are kept for the server itself"));
  }
  const uint64_t reserved =
      std::clamp(descriptors / 2, kReservedDescriptorsMin, kReservedDescriptorsMax);
  return std::min<uint64_t>(net::kConnectionsMaxDefault, descriptors - reserved);
}

absl::Status LockMemory() {
  const rlimit limit = RaiseLimit(RLIMIT_MEMLOCK);
  if (limit.rlim_cur != RLIM_INFINITY && !MayLockAnything()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "--memory-mlock needs an unlimited RLIMIT_MEMLOCK (ulimit -l, or LimitMEMLOCK=infinity of "
        "the service); it is ",
        limit.rlim_cur, " bytes"));
  }
  memory_is_locked = true;
  // On first use, or the stacks of all threads would be filled with pages nobody touches.
  if (::mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) != 0) {
    return absl::FailedPreconditionError(
        absl::StrCat("--memory-mlock: mlockall: ", std::strerror(errno)));
  }
  return absl::OkStatus();
}

}  // namespace etcdd::server

// jemalloc gives freed pages back with MADV_DONTNEED, which the kernel refuses for locked ones. It
// calls this function through the dynamic linker, which takes the program's own definition first;
// unlike its hooks that covers arenas that are made later. It holds locks meanwhile, so nothing
// here may allocate. MADV_DONTNEED_LOCKED would need Linux 5.18.
extern "C" int madvise(void* address, size_t bytes, int advice) noexcept {
  const bool unlocks = advice == MADV_DONTNEED && etcdd::server::memory_is_locked;
  if (unlocks) ::syscall(SYS_munlock, address, bytes);
  const auto result = static_cast<int>(::syscall(SYS_madvise, address, bytes, advice));
  const int error = errno;
  if (unlocks) ::syscall(SYS_mlock2, address, bytes, MLOCK_ONFAULT);
  errno = error;
  return result;
}
