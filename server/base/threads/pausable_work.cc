#include "server/base/threads/pausable_work.h"

#include <sys/mman.h>
#include <unistd.h>

#include <bit>
#include <cstdint>
#include <utility>

#include "server/base/check.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/common_interface_defs.h>
#endif
#ifdef __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>
#endif

namespace etcdd::base {
namespace {

// As much as a thread has. Only what is used of it takes memory.
constexpr size_t kStackBytes = 8 << 20;

size_t GuardBytes() { return static_cast<size_t>(getpagesize()); }

}  // namespace

PausableWork::PausableWork(Work work) : work_(std::move(work)) {
  void* const memory = mmap(nullptr, GuardBytes() + kStackBytes, PROT_READ | PROT_WRITE,
                            MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
  ETCDD_CHECK(memory != MAP_FAILED && mprotect(memory, GuardBytes(), PROT_NONE) == 0);
  stack_ = static_cast<char*>(memory) + GuardBytes();
  ETCDD_CHECK(getcontext(&own_) == 0);
  own_.uc_stack.ss_sp = stack_;
  own_.uc_stack.ss_size = kStackBytes;
  own_.uc_link = nullptr;  // it never returns
  const auto address = std::bit_cast<uint64_t>(this);
  makecontext(&own_, reinterpret_cast<void (*)()>(&PausableWork::Begin), 2,
              static_cast<unsigned>(address >> 32), static_cast<unsigned>(address));
  own_sanitized_.bottom = stack_;
  own_sanitized_.size = kStackBytes;
#ifdef __SANITIZE_THREAD__
  own_sanitized_.fiber = __tsan_create_fiber(0);
#endif
}

PausableWork::~PausableWork() {
  abandoned_ = true;
  while (!Continue()) {
  }
#ifdef __SANITIZE_THREAD__
  __tsan_destroy_fiber(own_sanitized_.fiber);
#endif
  ETCDD_CHECK(munmap(stack_ - GuardBytes(), GuardBytes() + kStackBytes) == 0);
}

void PausableWork::Begin(unsigned high, unsigned low) {
  auto* const self = std::bit_cast<PausableWork*>(uint64_t{high} << 32 | low);
#ifdef __SANITIZE_ADDRESS__
  Sanitized& owner = self->owner_sanitized_;
  __sanitizer_finish_switch_fiber(nullptr, &owner.bottom, &owner.size);
#endif
  self->Run();
}

void PausableWork::Run() {
  work_(*this);
  work_ = nullptr;
  ended_ = true;
  Leave();
}

// The two sides of a turn: each returns when the other one is called.
void PausableWork::Enter() {
#ifdef __SANITIZE_ADDRESS__
  __sanitizer_start_switch_fiber(&owner_sanitized_.fake_stack, own_sanitized_.bottom,
                                 own_sanitized_.size);
#endif
#ifdef __SANITIZE_THREAD__
  owner_sanitized_.fiber = __tsan_get_current_fiber();
  __tsan_switch_to_fiber(own_sanitized_.fiber, 0);
#endif
  ETCDD_CHECK(swapcontext(&owner_, &own_) == 0);
#ifdef __SANITIZE_ADDRESS__
  __sanitizer_finish_switch_fiber(owner_sanitized_.fake_stack, nullptr, nullptr);
#endif
}

void PausableWork::Leave() {
#ifdef __SANITIZE_ADDRESS__
  // Without a place to keep it the sanitizer's own stack is freed.
  __sanitizer_start_switch_fiber(ended_ ? nullptr : &own_sanitized_.fake_stack,
                                 owner_sanitized_.bottom, owner_sanitized_.size);
#endif
#ifdef __SANITIZE_THREAD__
  __tsan_switch_to_fiber(owner_sanitized_.fiber, 0);
#endif
  ETCDD_CHECK(swapcontext(&own_, &owner_) == 0);
#ifdef __SANITIZE_ADDRESS__
  // Another thread may go on with it.
  __sanitizer_finish_switch_fiber(own_sanitized_.fake_stack, &owner_sanitized_.bottom,
                                  &owner_sanitized_.size);
#endif
}

bool PausableWork::Continue() {
  if (!ended_) Enter();
  return ended_;
}

bool PausableWork::Await(Task task) {
  awaited_ = std::move(task);
  Leave();
  return !abandoned_;
}

}  // namespace etcdd::base
