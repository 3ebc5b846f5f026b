// Tasks that the event loop runs between its turns, and the thread that stands in for it.

#include <atomic>
#include <functional>
#include <memory>
#include <thread>
#include <vector>

#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/clock.h"
#include "server/net/event_loop.h"

namespace etcdd::net {
namespace {

using ::testing::ElementsAre;

class StandbyThreadTest : public ::testing::Test {
 protected:
  // A task that hangs until the loop has run a timer. Returns the thread that ran that.
  std::thread::id Hang() {
    absl::Notification released;
    std::thread::id standby;
    loop_.between_turns().Post([&] {
      loop_.PostAfter(absl::Milliseconds(1), [&] {
        standby = std::this_thread::get_id();
        released.Notify();
      });
      released.WaitForNotification();
      loop_.Stop();
    });
    loop_.Run();
    return standby;
  }

  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  EventLoop loop_{clock_.get()};
};

TEST_F(StandbyThreadTest, ATaskRunsOnTheLoopsThreadAndWhatItPostsInTheSameTurn) {
  std::vector<int> order;
  std::thread::id thread;
  loop_.Post([&] {
    loop_.between_turns().Post([&] {
      thread = std::this_thread::get_id();
      order.push_back(2);
      loop_.Post([&] { order.push_back(3); });
    });
    loop_.Post([&] { order.push_back(1); });
  });
  loop_.RunTurn(absl::InfiniteDuration());
  EXPECT_THAT(order, ElementsAre(1, 2, 3));
  EXPECT_EQ(thread, std::this_thread::get_id());
}

TEST_F(StandbyThreadTest, TheLoopGoesOnWhileATaskHangsAndComesBack) {
  EXPECT_NE(Hang(), std::this_thread::get_id());
  std::thread::id thread;
  loop_.Post([&] { thread = std::this_thread::get_id(); });
  loop_.RunTurn(absl::ZeroDuration());
  EXPECT_EQ(thread, std::this_thread::get_id());
}

TEST_F(StandbyThreadTest, ItWakesUpAfterAQuietTime) {
  Hang();
  absl::SleepFor(absl::Milliseconds(1300));
  EXPECT_NE(Hang(), std::this_thread::get_id());
}

TEST_F(StandbyThreadTest, RunEndsOnlyWhenAllTasksHaveRun) {
  int ran = 0;
  for (int i = 0; i < 10; ++i) loop_.between_turns().Post([&ran] { ++ran; });
  loop_.Stop();
  loop_.Run();
  EXPECT_EQ(ran, 10);
}

// Tasks end at about the moment of the takeover, while another thread posts.
TEST_F(StandbyThreadTest, NoPostIsLostWhenTheLoopChangesHands) {
  constexpr int kTasks = 40;
  int tasks = 0;
  std::atomic<bool> over = false;
  std::function<void()> next = [&] {
    if (++tasks > kTasks) return over.store(true);
    loop_.between_turns().Post([&, milliseconds = tasks % 22] {
      absl::SleepFor(absl::Milliseconds(milliseconds));
      loop_.Post(next);
    });
  };
  loop_.Post(next);
  std::thread other([&] {
    while (!over) {
      absl::Notification ran;
      loop_.Post([&ran] { ran.Notify(); });
      ran.WaitForNotification();
    }
    loop_.Stop();
  });
  loop_.Run();
  other.join();
  EXPECT_EQ(tasks, kTasks + 1);
}

}  // namespace
}  // namespace etcdd::net
