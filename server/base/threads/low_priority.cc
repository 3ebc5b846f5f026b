#include "server/base/threads/low_priority.h"

#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>

#include "server/base/seccomp.h"

namespace etcdd::base {
namespace {

// A waking thread preempts one with a longer slice. The usual slice has 3 ms at most.
constexpr uint64_t kLowPrioritySliceNanoseconds = 8'000'000;

// sched_attr of sched_setattr(2). Debian 12's C library has neither.
struct SchedulerAttributes {
  uint32_t size = sizeof(SchedulerAttributes);
  uint32_t policy = 0;
  uint64_t flags = 0;
  int32_t nice = 0;
  uint32_t priority = 0;
  uint64_t runtime = 0;
  uint64_t deadline = 0;
  uint64_t period = 0;
};

}  // namespace

void LowerThreadPriority(int nice) {
  if (MayCall(SYS_getpriority) && MayCall(SYS_setpriority)) {
    errno = 0;  // -1 is also a priority
    const int of_process = getpriority(PRIO_PROCESS, static_cast<id_t>(getpid()));
    if (errno == 0) (void)setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), of_process + nice);
  }
  if (!MayCall(SYS_sched_getattr) || !MayCall(SYS_sched_setattr)) return;
  SchedulerAttributes attributes;
  if (syscall(SYS_sched_getattr, 0, &attributes, sizeof(attributes), 0) != 0) return;
  // With other policies, the field means something else.
  if (attributes.policy != SCHED_OTHER) return;
  attributes.runtime = kLowPrioritySliceNanoseconds;
  (void)syscall(SYS_sched_setattr, 0, &attributes, 0);
}

}  // namespace etcdd::base
