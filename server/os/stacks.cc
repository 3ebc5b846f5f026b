#include "server/os/stacks.h"

#include <pthread.h>
#include <sys/resource.h>

#include <algorithm>
#include <cstddef>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"

namespace etcdd::os {

absl::Status EnsureLargeStacks() {
  constexpr size_t kLeastBytes = 8 << 20;
  rlimit limit{};
  ETCDD_CHECK(getrlimit(RLIMIT_STACK, &limit) == 0);
  if (limit.rlim_cur < kLeastBytes) {
    limit.rlim_cur = kLeastBytes;
    if (setrlimit(RLIMIT_STACK, &limit) != 0) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the hard limit of the stack is ", limit.rlim_max,
          " bytes, and deep transactions need 8 MiB: raise it (ulimit -s 8192, or LimitSTACK=8M of "
          "the service)"));
    }
  }
  // glibc takes the limit that the process began with, and 2 MiB if there is none.
  pthread_attr_t threads;
  size_t bytes = 0;
  ETCDD_CHECK(pthread_getattr_default_np(&threads) == 0);
  ETCDD_CHECK(pthread_attr_getstacksize(&threads, &bytes) == 0);
  ETCDD_CHECK(pthread_attr_setstacksize(&threads, std::max(bytes, kLeastBytes)) == 0);
  ETCDD_CHECK(pthread_setattr_default_np(&threads) == 0);
  pthread_attr_destroy(&threads);
  return absl::OkStatus();
}

}  // namespace etcdd::os
