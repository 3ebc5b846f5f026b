#pragma once

// A serial queue of work: functions posted to one strand never run at the same time and run in the
// order they were posted. State confined to a strand needs no lock. Which thread runs a strand is
// the daemon's choice (several strands may share one event loop); in the simulator all strands
// share one thread and a virtual clock.
//
// Thread-safe: all methods. A posted function is never run inside Post.

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"

namespace etcdd::base {

using Task = absl::AnyInvocable<void()>;

// 0 is no timer.
using TimerId = uint64_t;

// Runs tasks elsewhere, in no order and beside each other.
class Executor {
 public:
  virtual ~Executor() = default;
  virtual void Post(Task task) = 0;
};

class Strand : public Executor {
 public:
  // Runs `task` once after `delay` unless cancelled before.
  virtual TimerId PostAfter(absl::Duration delay, Task task) = 0;
  // After Cancel returns on the strand itself the task will not run. Unknown ids are ignored.
  virtual void Cancel(TimerId id) = 0;
};

// A strand on a thread of its own, for work that blocks: disk syncs, long scans, hashing.
// The destructor runs what was posted (not timers) and joins the thread.
std::unique_ptr<Strand> NewThreadStrand(const char* thread_name);

// Runs `work` on `worker`, and then `then` with its result on `home`. What `work` holds is
// destroyed on the worker, what `then` holds at home.
template <typename Work, typename Then>
void Offload(Executor* worker, Work work, Executor* home, Then then) {
  worker->Post([work = std::move(work), home, then = std::move(then)]() mutable {
    auto result = work();
    home->Post([then = std::move(then), result = std::move(result)]() mutable {
      then(std::move(result));
    });
  });
}

}  // namespace etcdd::base
