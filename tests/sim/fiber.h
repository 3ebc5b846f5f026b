#pragma once

// A stack of its own for code that blocks, such as a member's start. It runs on the simulator's
// thread, between Resume and its next Yield, so a run stays deterministic.

#include <ucontext.h>

#include <functional>
#include <memory>

namespace etcdd::sim {

class Fiber {
 public:
  Fiber() = default;
  // Requires: not active.
  ~Fiber();
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  // Runs `body` until it yields or returns. Requires: not active.
  void Start(std::function<void()> body);
  // The same from where it has yielded. Requires: active, and called from outside of it.
  void Resume();
  // From inside: goes back to whoever called Start or Resume.
  void Yield();
  // A body has started and not returned.
  bool active() const { return body_ != nullptr; }

 private:
  static void Enter();

  std::function<void()> body_;
  std::unique_ptr<char[]> stack_;
  ucontext_t inside_{};
  ucontext_t outside_{};
  bool runs_ = false;
};

}  // namespace etcdd::sim
