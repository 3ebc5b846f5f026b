#include "server/os/stacks.h"

#include <pthread.h>
#include <sys/resource.h>

#include <algorithm>
#include <csignal>
#include <cstddef>
#include <thread>

#include "server/base/check.h"

namespace etcdd::os {

int RunWithLargeStacks(absl::FunctionRef<int()> run) {
  constexpr size_t kLeastBytes = 8 << 20;
  // glibc takes the limit that the process began with, and 2 MiB if there is none.
  pthread_attr_t threads;
  size_t bytes = 0;
  ETCDD_CHECK(pthread_getattr_default_np(&threads) == 0);
  ETCDD_CHECK(pthread_attr_getstacksize(&threads, &bytes) == 0);
  ETCDD_CHECK(pthread_attr_setstacksize(&threads, std::max(bytes, kLeastBytes)) == 0);
  ETCDD_CHECK(pthread_setattr_default_np(&threads) == 0);
  pthread_attr_destroy(&threads);

  rlimit limit{};
  ETCDD_CHECK(getrlimit(RLIMIT_STACK, &limit) == 0);
  const rlimit raised{kLeastBytes, limit.rlim_max};
  if (limit.rlim_cur >= kLeastBytes || setrlimit(RLIMIT_STACK, &raised) == 0) return run();

  // The new thread receives the signals in place of this one.
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  ETCDD_CHECK(pthread_sigmask(SIG_SETMASK, &all, &before) == 0);
  int result = 0;
  std::thread([&] {
    ETCDD_CHECK(pthread_sigmask(SIG_SETMASK, &before, nullptr) == 0);
    result = run();
  }).join();
  return result;
}

}  // namespace etcdd::os
