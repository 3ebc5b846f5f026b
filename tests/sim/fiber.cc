#include "tests/sim/fiber.h"

#include <cstddef>
#include <utility>

#include "server/base/check.h"

namespace etcdd::sim {
namespace {

constexpr size_t kStackBytes = size_t{1} << 20;

// makecontext passes no pointer to its function.
Fiber* starting = nullptr;

}  // namespace

Fiber::~Fiber() { ETCDD_CHECK(!active()); }

void Fiber::Start(std::function<void()> body) {
  ETCDD_CHECK(!active());
  body_ = std::move(body);
  if (stack_ == nullptr) stack_ = std::make_unique_for_overwrite<char[]>(kStackBytes);
  ETCDD_CHECK(getcontext(&inside_) == 0);
  inside_.uc_stack.ss_sp = stack_.get();
  inside_.uc_stack.ss_size = kStackBytes;
  inside_.uc_link = &outside_;
  makecontext(&inside_, &Fiber::Enter, 0);
  starting = this;
  Resume();
}

void Fiber::Enter() {
  Fiber* const self = std::exchange(starting, nullptr);
  self->body_();
  self->body_ = nullptr;
}

void Fiber::Resume() {
  ETCDD_CHECK(active() && !runs_);
  runs_ = true;
  ETCDD_CHECK(swapcontext(&outside_, &inside_) == 0);
  runs_ = false;
}

void Fiber::Yield() {
  ETCDD_CHECK(runs_);
  ETCDD_CHECK(swapcontext(&inside_, &outside_) == 0);
}

}  // namespace etcdd::sim
