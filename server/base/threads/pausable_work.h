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

#include <ucontext.h>

#include <cstddef>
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
  void Pause() { Leave(); }
  // In the work: pauses until `task` has run. False: this object is being destroyed, and the task
  // may not have run.
  [[nodiscard]] bool Await(Task task);

 private:
  // What sanitizers have to know of a stack that is left (pausable_work.cc).
  struct Sanitized {
    void* fake_stack = nullptr;  // AddressSanitizer's
    const void* bottom = nullptr;
    size_t size = 0;
    void* fiber = nullptr;  // ThreadSanitizer's
  };

  // makecontext passes ints: these are the halves of the object's address.
  static void Begin(unsigned high, unsigned low);
  void Run();
  void Enter();
  void Leave();

  Work work_;
  Task awaited_;
  char* stack_;  // behind a page that nothing may touch
  ucontext_t owner_;
  ucontext_t own_;
  Sanitized owner_sanitized_;
  Sanitized own_sanitized_;
  bool ended_ = false;
  bool abandoned_ = false;
};

}  // namespace etcdd::base
