#pragma once

// The event loop: one thread on which connections, timers and posted work run to completion. It is
// a base::Strand, so whole parts of the server (raft loop, apply) can live on it and a hand-over
// between them is a function call (architecture.md D17).
//
// The loop works in turns:
//   1. wait for readiness (not at all while work is left), handlers of all ready descriptors run
//   2. due timers, then posted tasks, each until there are none or their time slice is over
//   3. hooks deferred to the end of the turn run once each: connections write their output here, so
//      all replies of a turn leave in one write per connection
//   4. hooks that asked to be last, in the same way; then those that hand work to other threads
//   5. a call that may block (between_turns), and after it steps 2 to 4 once more
//
// A turn without work of ours allocates nothing; Post from the loop's own thread makes no system
// call. Readiness is edge-triggered and a descriptor is registered once, so a turn costs one wait
// plus the reads and writes themselves.
//
// Thread-safe: Post, PostAfter, Cancel, Stop. Everything else: the loop's thread (or before Run).
// While step 5 hangs, "the loop's thread" is another one: keep no state of the loop thread-local.

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/strand.h"
#include "server/net/timer_queue.h"

namespace etcdd::net {

// Owner of one file descriptor.
class IoHandler {
 public:
  // `events` are epoll bits. Edge-triggered: after a full buffer was read, or a write fell short,
  // there is no second call for the same state.
  virtual void OnReady(uint32_t events) = 0;

 protected:
  ~IoHandler() = default;
};

// Something that wants to run once at a certain point of a turn, however often it asked.
class TurnHook {
 public:
  virtual void OnTurn() = 0;

 protected:
  ~TurnHook() = default;

 private:
  friend class EventLoop;
  bool queued_ = false;
};

class StandbyThread;

class EventLoop final : public base::Strand {
 public:
  // `clock` must outlive the loop.
  explicit EventLoop(const base::Clock* clock);
  ~EventLoop() override;
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  void Post(base::Task task) override;
  base::TimerId PostAfter(absl::Duration delay, base::Task task) override;
  void Cancel(base::TimerId id) override;

  // Runs turns on the calling thread until Stop.
  void Run();
  // Runs one turn; waits at most `wait_max` for something to do. For tests and embedders.
  void RunTurn(absl::Duration wait_max);
  // Ends Run after the current turn.
  void Stop();

  // Runs tasks that are short but may hang, one at a time and without waking a thread. Another
  // thread runs the loop while one lasts (standby_thread.h), so a task must treat the loop as a
  // foreign thread does. Post on the loop's thread only. Run does not return before all have run.
  base::Executor& between_turns() { return between_turns_; }

  // Time of the current turn, Clock::Monotonic read once per turn.
  absl::Duration now() const { return now_; }
  TimerQueue& timers() { return timers_; }
  const base::Clock& clock() const { return *clock_; }

  // Watches `fd` for input, output space and hang-up until Unwatch. The handler is told nothing
  // more once Unwatch returned, not even for events of the current turn.
  void Watch(int fd, IoHandler* handler);
  void Unwatch(int fd, IoHandler* handler);

  // Runs `hook` in step 3 of this turn (or of the next one when called from step 3 of such a hook
  // that already ran).
  void AtEndOfTurn(TurnHook* hook) { Defer(hook, &end_hooks_); }
  // Runs `hook` in step 4 of this turn, or of the next one when called from there.
  void Last(TurnHook* hook) { Defer(hook, &last_hooks_); }
  // Runs `hook` when the others of step 4 have run.
  void AfterLast(TurnHook* hook) { Defer(hook, &after_hooks_); }
  // Runs `hook` at the start of the next turn, which then does not wait. For work split into fair
  // pieces.
  void NextTurn(TurnHook* hook) { Defer(hook, &next_hooks_); }
  // Takes a hook back; part of destroying it.
  void Forget(TurnHook* hook);

 private:
  struct BlockingTasks final : base::Executor {
    void Post(base::Task task) override { queue.push_back(std::move(task)); }
    std::deque<base::Task> queue;
  };
  using TimerKey = std::pair<absl::Duration, base::TimerId>;

  static void Defer(TurnHook* hook, std::vector<TurnHook*>* list) {
    if (hook->queued_) return;
    hook->queued_ = true;
    list->push_back(hook);
  }
  bool OnLoopThread() const {
    return owner_.load(std::memory_order_relaxed) == std::this_thread::get_id();
  }
  void Wake();
  // Steps 1 to 4, and their part from the tasks on.
  void Turn(absl::Duration wait_max);
  void FinishTurn();
  void RunBlockingTask();
  absl::Duration TimeToNextTimer();
  void DispatchReady(int wait_ms);
  void FireTimers();
  void RunTaskRounds();
  bool RunTasks();
  static bool RunHooks(std::vector<TurnHook*>* list, std::vector<TurnHook*>* running);

  const base::Clock* const clock_;
  const int epoll_fd_;
  const int wake_fd_;  // eventfd
  std::atomic<std::thread::id> owner_;
  std::atomic<bool> stop_{false};
  std::atomic<bool> woken_{false};  // the eventfd holds a count, or the loop is awake

  // Confined to the loop's thread.
  absl::Duration now_;
  TimerQueue timers_;
  std::vector<base::Task> tasks_;
  std::vector<base::Task> running_tasks_;
  std::vector<TurnHook*> end_hooks_;
  std::vector<TurnHook*> last_hooks_;
  std::vector<TurnHook*> after_hooks_;
  std::vector<TurnHook*> next_hooks_;
  std::vector<TurnHook*> running_hooks_;
  void* ready_batch_ = nullptr;  // epoll events not yet handled, for Unwatch
  int ready_begin_ = 0;
  int ready_end_ = 0;
  BlockingTasks between_turns_;
  std::unique_ptr<StandbyThread> standby_;

  absl::Mutex mu_;
  std::vector<base::Task> foreign_tasks_ ABSL_GUARDED_BY(mu_);
  std::map<TimerKey, base::Task> delayed_ ABSL_GUARDED_BY(mu_);
  std::unordered_map<base::TimerId, absl::Duration> delayed_index_ ABSL_GUARDED_BY(mu_);
  base::TimerId next_timer_id_ ABSL_GUARDED_BY(mu_) = 1;
  // True when foreign_tasks_ or delayed_ may hold something: spares the lock in idle turns.
  std::atomic<bool> foreign_pending_{false};
  std::atomic<bool> delayed_pending_{false};
};

}  // namespace etcdd::net
