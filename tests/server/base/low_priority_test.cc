#include "server/base/threads/low_priority.h"

#include <gtest/gtest.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <thread>

namespace etcdd::base {
namespace {

int NiceOfThisThread() { return getpriority(PRIO_PROCESS, static_cast<id_t>(gettid())); }

// 0 where the kernel has no slices for single threads.
uint64_t SliceOfThisThread() {
  std::array<uint64_t, 6> attributes{};  // sched_attr
  if (syscall(SYS_sched_getattr, 0, attributes.data(), sizeof(attributes), 0) != 0) return 0;
  return attributes[3];
}

TEST(LowPriorityTest, ChangesOneThreadAndDoesNotAddUp) {
  const int nice = NiceOfThisThread();
  const uint64_t slice = SliceOfThisThread();
  std::thread([&] {
    LowerThreadPriority(3);
    LowerThreadPriority(3);
    EXPECT_EQ(NiceOfThisThread(), std::min(nice + 3, 19));
    EXPECT_EQ(SliceOfThisThread() > slice, slice > 0);
  }).join();
  EXPECT_EQ(NiceOfThisThread(), nice);
  EXPECT_EQ(SliceOfThisThread(), slice);
}

}  // namespace
}  // namespace etcdd::base
