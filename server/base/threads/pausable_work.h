#pragma once

// Work that is too long for a strand but may touch what only the strand may: it runs in turns with
// the strand, never beside it.
//
//   PausableWork work([&](PausableWork& self) {
//     ... each few hundred steps self.Pause(); ...
//     self.Await([&] { ... what blocks ... });
//   });
//   strand: if (!work.Continue()) post this again, behind work.TakeAwaited() if there is that;
//
// The work has a stack of its own and runs on the thread that calls Continue. So a turn costs less
// than a microsecond, and waits for no other thread on a busy machine. The work needs no lock, may
// hold none across Pause, and leaves thread-local variables there as it found them.

#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "server/base/strand.h"

namespace etcdd::base {

class PausableWork {
 public:
  using Work = absl::AnyInvocable<void(PausableWork& self)>;
  explicit PausableWork(Work work);
  // Runs what is left, but nothing that it awaits. Requires: no awaited task runs.
  ~PausableWork();
  PausableWork(const PausableWork&) = delete;
  PausableWork& operator=(const PausableWork&) = delete;

  // Runs the work until it pauses or ends. True: it has ended.
  bool Continue();

  // After Continue: the task that the work waits for; null if it has only paused. The owner has it
  // run, on any thread, before the next Continue.
  Task TakeAwaited() { return std::exchange(awaited_, nullptr); }

  // In the work: gives the turn back.
  void Pause();
  // In the work: pauses until `task` has run. False: this object is being destroyed, and the task
  // may not have run.
  [[nodiscard]] bool Await(Task task);

 private:
  struct Fiber;

  Work work_;
  Task awaited_;
  std::unique_ptr<Fiber> fiber_;  // null once the work has ended
  bool abandoned_ = false;
};

}  // namespace etcdd::base
