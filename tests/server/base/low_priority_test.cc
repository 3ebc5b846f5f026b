#include "server/base/threads/low_priority.h"

#include <gtest/gtest.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <thread>

namespace etcdd::base {
namespace {

int NiceOfThisThread() { return getpriority(PRIO_PROCESS, static_cast<id_t>(gettid())); }

TEST(LowPriorityTest, ChangesOneThreadAndDoesNotAddUp) {
  const int nice = NiceOfThisThread();
  std::thread([&] {
    LowerThreadPriority(3);
    LowerThreadPriority(3);
    EXPECT_EQ(NiceOfThisThread(), std::min(nice + 3, 19));
  }).join();
  EXPECT_EQ(NiceOfThisThread(), nice);
}

}  // namespace
}  // namespace etcdd::base
