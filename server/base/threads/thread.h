#pragma once

// Threads as this project starts them: named, and deaf to signals. Signals are for the thread that
// waits for them; one that came elsewhere would end the process by its default action, whatever
// that thread had in mind. Only the signals of a crash stay open: blocked, they skip their handler.

#include <pthread.h>
#include <signal.h>

#include <cerrno>
#include <thread>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "server/base/check.h"
#include "server/base/threads/arenas.h"

namespace etcdd::base {

inline constexpr int kCrashSignals[] = {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV};

// Linux takes at most 15 letters; a longer name is a mistake in the caller's code.
template <typename Function>
std::thread StartThread(const char* name, Function run) {
  sigset_t all, before;
  sigfillset(&all);
  for (const int number : kCrashSignals) sigdelset(&all, number);
  ETCDD_CHECK(pthread_sigmask(SIG_SETMASK, &all, &before) == 0);
  const absl::Cleanup restore = [&before] {
    ETCDD_CHECK(pthread_sigmask(SIG_SETMASK, &before, nullptr) == 0);
  };
  // The thread names itself: from here it could have ended already.
  return std::thread([name, run = std::move(run)]() mutable {
    ETCDD_CHECK(pthread_setname_np(pthread_self(), name) != ERANGE);
    JoinArena();
    run();
  });
}

}  // namespace etcdd::base
