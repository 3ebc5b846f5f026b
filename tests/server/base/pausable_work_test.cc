#include "server/base/threads/pausable_work.h"

#include <gtest/gtest.h>

#include <stdexcept>
#include <thread>
#include <vector>

namespace etcdd::base {
namespace {

TEST(PausableWork, TakesTurnsWithItsOwner) {
  std::vector<int> steps;  // no lock: one of the two runs at a time
  PausableWork work([&](PausableWork& self) {
    for (int i = 0; i < 3; ++i) {
      steps.push_back(i);
      self.Pause();
    }
    steps.push_back(3);
  });
  for (int i = 0; i < 3; ++i) {
    EXPECT_FALSE(work.Continue());
    steps.push_back(10 + i);
  }
  EXPECT_TRUE(work.Continue());
  EXPECT_EQ(steps, (std::vector<int>{0, 10, 1, 11, 2, 12, 3}));
  EXPECT_TRUE(work.Continue()) << "it stays ended";
}

TEST(PausableWork, IsDoneToItsEndWhenItsOwnerGoes) {
  int steps = 0;
  {
    PausableWork work([&](PausableWork& self) {
      for (; steps < 100; ++steps) self.Pause();
    });
    EXPECT_FALSE(work.Continue());
    EXPECT_EQ(steps, 0);
  }
  EXPECT_EQ(steps, 100);
}

TEST(PausableWork, ItsOwnerRunsWhatItAwaits) {
  int runs = 0;
  std::vector<bool> awaited;
  {
    PausableWork work([&](PausableWork& self) {
      self.Pause();
      for (int i = 0; i < 3; ++i) awaited.push_back(self.Await([&runs] { ++runs; }));
    });
    EXPECT_FALSE(work.Continue());
    EXPECT_TRUE(work.TakeAwaited() == nullptr);
    EXPECT_FALSE(work.Continue());
    work.TakeAwaited()();
    EXPECT_FALSE(work.Continue());
  }
  EXPECT_EQ(runs, 1);
  EXPECT_EQ(awaited, (std::vector<bool>{true, false, false}));
}

// The simulator runs a member, which suspends its entries, as such work.
TEST(PausableWork, PausesFromWithinOtherWork) {
  int steps = 0;
  PausableWork outer([&](PausableWork& self) {
    PausableWork inner([&](PausableWork& /*inner*/) {
      for (; steps < 3; ++steps) self.Pause();
    });
    EXPECT_TRUE(inner.Continue());
  });
  int turns = 0;
  while (!outer.Continue()) EXPECT_EQ(steps, turns++);
  EXPECT_EQ(turns, 3);
}

// The loop moves to another thread while its own hangs. Sanitizers must follow all of this.
TEST(PausableWork, GoesOnInOtherThreadsAndCatchesExceptions) {
  for (int round = 0; round < 100; ++round) {
    int caught = 0;
    PausableWork work([&](PausableWork& self) {
      for (int i = 0; i < 2; ++i) {
        try {
          self.Pause();
          throw std::invalid_argument("as a library would");
        } catch (const std::invalid_argument&) {
          ++caught;
        }
      }
    });
    EXPECT_FALSE(work.Continue());
    std::thread([&] { EXPECT_FALSE(work.Continue()); }).join();
    EXPECT_TRUE(work.Continue());
    EXPECT_EQ(caught, 2);
  }
}

}  // namespace
}  // namespace etcdd::base
