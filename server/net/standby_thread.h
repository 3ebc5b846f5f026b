#pragma once

// Lets the thread of an event loop make a call that is nearly always short, but may hang: a sync.
// If the call lasts, another thread runs the loop until it returns (ADR 0002).
//
// No call wakes that thread while calls keep coming: it looks by itself at intervals, and sleeps
// after a second without any.
//
// Cover and the destructor belong to the loop's own thread.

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
  // `turn` runs one turn of the loop, and may wait for work. `wake` ends the present or the next
  // such wait from another thread.
  StandbyThread(std::function<void()> turn, std::function<void()> wake)
      : turn_(std::move(turn)), wake_(std::move(wake)) {}
  ~StandbyThread();
  StandbyThread(const StandbyThread&) = delete;
  StandbyThread& operator=(const StandbyThread&) = delete;

  // Runs and destroys `call`. On return the loop belongs to the caller again.
  // Requires: no turn is under way, and `call` touches nothing that is confined to the loop.
  void RunBlocking(base::Task call);

 private:
  void Watch();
  void TakeOver(std::unique_lock<std::mutex>& lock);

  const std::function<void()> turn_;
  const std::function<void()> wake_;

  // Not absl::Mutex, whose timed waits follow the calendar clock.
  std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_.
  uint64_t calls_ = 0;  // that have begun
  bool in_call_ = false;
  bool has_loop_ = false;
  bool asleep_ = false;
  bool ending_ = false;

  std::thread thread_;  // from the first call on
};

}  // namespace etcdd::net
