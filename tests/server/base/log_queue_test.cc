// The queue of a log's output, with an output that the test holds.

#include "server/base/log/log_queue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "server/base/check.h"
#include "server/base/threads/thread.h"

namespace etcdd::base {
namespace {

using ::testing::ElementsAre;

class LogQueueTest : public ::testing::Test {
 protected:
  // The output takes the first line, and holds it until `released_`.
  LogQueueTest() {
    queue_.Push(LogLevel::kInfo, "held");
    holding_.WaitForNotification();
  }

  // Three of them fill the queue.
  static std::string Long(char letter) { return std::string(1000, letter); }
  void Write(std::string_view line) {
    if (!holding_.HasBeenNotified()) holding_.Notify();
    released_.WaitForNotification();
    written_.emplace_back(line);
  }
  void Release() {
    released_.Notify();
    while (!queue_.Flush()) continue;
  }

  absl::Notification holding_;
  absl::Notification released_;
  std::vector<std::string> written_;
  LogQueue queue_{{[this](LogLevel, std::string_view line) { Write(line); },
                   [this](uint64_t count) { Write(absl::StrCat(count, " dropped")); }},
                  /*bytes_max=*/3500};
};

TEST_F(LogQueueTest, LinesBeyondTheLimitAreCountedInTheirPlace) {
  for (const char letter : {'a', 'b', 'c', 'd', 'e'}) queue_.Push(LogLevel::kWarn, Long(letter));
  queue_.Push(LogLevel::kFatal, Long('f'));
  EXPECT_EQ(queue_.dropped(), 2U);
  Release();
  EXPECT_THAT(written_,
              ElementsAre("held", Long('a'), Long('b'), Long('c'), "2 dropped", Long('f')));
}

TEST_F(LogQueueTest, ALineLongerThanTheQueueIsWritten) {
  queue_.Push(LogLevel::kInfo, std::string(5000, 'x'));
  Release();
  EXPECT_THAT(written_, ElementsAre("held", std::string(5000, 'x')));
}

TEST_F(LogQueueTest, AFlushGivesUpOnAStalledOutput) {
  EXPECT_FALSE(queue_.Flush());
  Release();
  EXPECT_THAT(written_, ElementsAre("held"));
}

void LogManyLines() {
  StartLogQueues();
  for (int i = 1; i <= 2000; ++i) ETCDD_LOG(kInfo, "line", {{"number", i}});
}

TEST(LogQueueDeathTest, AFailedCheckComesOutBehindAllLines) {
  EXPECT_DEATH(
      {
        LogManyLines();
        ETCDD_CHECK(false);
      },
      "\"number\":2000.*check failed");
}

TEST(LogQueueDeathTest, ACrashOfAnyThreadLosesNoLine) {
  const auto crash = [] {
    LogManyLines();
    raise(SIGILL);
  };
  EXPECT_EXIT(StartThread("crashes", crash).join(), ::testing::KilledBySignal(SIGILL),
              "\"number\":2000");
}

}  // namespace
}  // namespace etcdd::base
