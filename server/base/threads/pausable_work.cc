#include "server/base/threads/pausable_work.h"

#include <boost/context/fiber.hpp>
#include <boost/context/protected_fixedsize_stack.hpp>
#include <cstddef>
#include <memory>
#include <utility>

#include "absl/base/config.h"

#if defined(ABSL_HAVE_ADDRESS_SANITIZER)
#include <sanitizer/asan_interface.h>
#elif defined(ABSL_HAVE_THREAD_SANITIZER)
#include <sanitizer/tsan_interface.h>
#endif

namespace etcdd::base {

struct PausableWork::Fiber {
  // As much as a thread has. Only what is used of it takes memory.
  boost::context::protected_fixedsize_stack allocator{size_t{8} << 20};
  boost::context::stack_context stack = allocator.allocate();  // the work's end frees it
  boost::context::fiber work;                                  // empty while the work runs
  boost::context::fiber owner;                                 // empty while the owner runs

  // Debian's Boost.Context does not tell sanitizers of a change of stacks, so the owner calls
  // Announce before and after each turn. It is inlined: a call must end on the stack it began on.
#if defined(ABSL_HAVE_ADDRESS_SANITIZER)
  [[gnu::always_inline]] void Announce(bool ended) {
    void* const resumed = std::exchange(other_frames, nullptr);
    __sanitizer_start_switch_fiber(ended ? nullptr : &other_frames, other_bottom, other_size);
    __sanitizer_finish_switch_fiber(resumed, &other_bottom, &other_size);
  }
  void* other_frames = nullptr;
  const void* other_bottom = static_cast<char*>(stack.sp) - stack.size;
  size_t other_size = stack.size;
#elif defined(ABSL_HAVE_THREAD_SANITIZER)
  [[gnu::always_inline]] void Announce(bool ended) {
    __tsan_switch_to_fiber(std::exchange(other, __tsan_get_current_fiber()), 0);
    if (ended) __tsan_destroy_fiber(other);
  }
  void* other = __tsan_create_fiber(0);
#else
  void Announce(bool /*ended*/) {}
#endif
};

PausableWork::PausableWork(Work work) : work_(std::move(work)), fiber_(std::make_unique<Fiber>()) {}

PausableWork::~PausableWork() {
  abandoned_ = true;
  while (!Continue()) {
  }
}

bool PausableWork::Continue() {
  if (fiber_ == nullptr) return true;
  Fiber& fiber = *fiber_;
  fiber.Announce(false);
  if (!fiber.work) {
    const boost::context::preallocated place(fiber.stack.sp, fiber.stack.size, fiber.stack);
    fiber.work = {std::allocator_arg, place, fiber.allocator, [this](boost::context::fiber owner) {
                    fiber_->owner = std::move(owner);
                    std::exchange(work_, nullptr)(*this);
#if defined(ABSL_HAVE_ADDRESS_SANITIZER)
                    __asan_handle_no_return();  // Boost's first frame stays on the stack
#endif
                    return std::move(fiber_->owner);
                  }};
  }
  fiber.work = std::move(fiber.work).resume();
  fiber.Announce(!fiber.work);
  if (!fiber.work) fiber_ = nullptr;
  return fiber_ == nullptr;
}

void PausableWork::Pause() { fiber_->owner = std::move(fiber_->owner).resume(); }

bool PausableWork::Await(Task task) {
  awaited_ = std::move(task);
  Pause();
  return !abandoned_;
}

}  // namespace etcdd::base
