#include "server/base/threads/low_priority.h"

#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>

#include "server/base/seccomp.h"

namespace etcdd::base {

void LowerThreadPriority(int nice) {
  if (!MayCall(SYS_getpriority) || !MayCall(SYS_setpriority)) return;
  errno = 0;  // -1 is also a priority
  const int of_process = getpriority(PRIO_PROCESS, static_cast<id_t>(getpid()));
  if (errno == 0) (void)setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), of_process + nice);
}

}  // namespace etcdd::base
