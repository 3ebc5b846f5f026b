#pragma once

// Keeps an event loop running while its thread is blocked in a call that is usually short, such as
// fsync. If the call takes long, a standby thread runs the loop until the call returns (ADR 0002).
//
// The standby thread polls, so frequent calls do not pay for waking it. It sleeps after one
// interval without a call, and the next call wakes it.
//
// Only the loop's own thread may call RunBlocking and the destructor.

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>

#include "server/base/strand.h"

namespace etcdd::net {

class StandbyThread {
 public:
  // `turn` runs one iteration of the loop and may wait for work. `wake` interrupts the current or
  // the next such wait from another thread.
  StandbyThread(std::function<void()> turn, std::function<void()> wake)
      : turn_(std::move(turn)), wake_(std::move(wake)) {}
  ~StandbyThread();
  StandbyThread(const StandbyThread&) = delete;
  StandbyThread& operator=(const StandbyThread&) = delete;

  // Runs and destroys `call`. On return the calling thread owns the loop again.
  // Requires: no iteration is running, and `call` touches nothing that is confined to the loop.
  void RunBlocking(base::Task call);

 private:
  void Watch();
  void TakeOver(std::unique_lock<std::mutex>& lock);

  const std::function<void()> turn_;
  const std::function<void()> wake_;

  // Not absl::Mutex, because its timed waits use the wall clock.
  std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_.
  uint64_t calls_ = 0;  // number of calls started
  bool in_call_ = false;
  bool has_loop_ = false;
  bool asleep_ = false;
  bool ending_ = false;

  std::thread thread_;  // started by the first call
};

}  // namespace etcdd::net
