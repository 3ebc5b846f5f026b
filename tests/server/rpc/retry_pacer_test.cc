// For how long a member that cannot serve holds the tries of etcd's Go client.

#include "server/rpc/retry_pacer.h"

#include <cstddef>

#include "absl/time/time.h"
#include "gtest/gtest.h"

namespace etcdd::rpc {
namespace {

class RetryPacerTest : public ::testing::Test {
 protected:
  static constexpr size_t kRequest = 7;
  static constexpr absl::Duration kWaitMax = absl::Seconds(7);

  // When a client whose only endpoint is this member gives up.
  absl::Duration EndOfTries(absl::Duration deadline) {
    absl::Duration now;
    for (int i = 0; i < 100 && now < deadline; ++i) {
      const absl::Duration delay = absl::Milliseconds(i % 3 * 30);
      now += pacer_.WaitOf(kRequest, deadline + delay, now) + absl::Milliseconds(23);
    }
    return now;
  }

  RetryPacer pacer_{kWaitMax};
};

TEST_F(RetryPacerTest, TheTriesLastUntilTheDeadline) {
  for (const int seconds : {1, 5, 34, 60, 300}) {
    EXPECT_GE(EndOfTries(absl::Seconds(seconds)), absl::Seconds(seconds));
  }
}

TEST_F(RetryPacerTest, WithoutADeadlineTheyLastForMinutes) {
  EXPECT_GE(EndOfTries(absl::InfiniteDuration()), absl::Minutes(8));
}

TEST_F(RetryPacerTest, NewCallsWithTheSameRequestHardlyWait) {
  for (absl::Duration now; now < absl::Minutes(1); now += absl::Milliseconds(10)) {
    ASSERT_LE(pacer_.WaitOf(kRequest, now + absl::Seconds(34), now), absl::Milliseconds(25));
  }
}

TEST_F(RetryPacerTest, ACallThatDoesNotComeBackIsForgotten) {
  for (absl::Duration now; now < absl::Minutes(1); now += absl::Seconds(2)) {
    ASSERT_EQ(pacer_.WaitOf(kRequest, absl::InfiniteDuration(), now), absl::ZeroDuration());
  }
}

TEST_F(RetryPacerTest, TooManyCallsGetAFixedWait) {
  const auto wait_of = [this](size_t request, absl::Duration now) {
    return pacer_.WaitOf(request, absl::InfiniteDuration(), now);
  };
  for (size_t i = 0; i < RetryPacer::kCallsMax; ++i) wait_of(i, absl::ZeroDuration());
  EXPECT_EQ(wait_of(RetryPacer::kCallsMax, absl::ZeroDuration()), RetryPacer::kUnknownTryWait);
  EXPECT_EQ(wait_of(RetryPacer::kCallsMax, absl::Seconds(2)), absl::ZeroDuration());
}

}  // namespace
}  // namespace etcdd::rpc
