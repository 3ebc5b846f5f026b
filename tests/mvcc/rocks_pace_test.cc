#include "mvcc/backend/rocks_pace.h"

#include "gtest/gtest.h"

namespace etcdd::mvcc {
namespace {

constexpr double kMiB = 1 << 20;

class RocksPaceTest : public ::testing::Test {
 protected:
  // The MiB a second that `job` may write, while the store takes `taken_mib` a second.
  double RateOf(RocksPace::Job job, double taken_mib) {
    constexpr int kSeconds = 100;
    double written = 0;
    absl::Duration resumes = now_;
    for (int ms = 0; ms < kSeconds * 1000; ++ms, now_ += absl::Milliseconds(1)) {
      pace_.OnWrite(static_cast<uint64_t>(taken_mib * kMiB / 1000), now_);
      if (now_ < resumes) continue;
      written += static_cast<double>(pace_.StepBytes());
      resumes = now_ + pace_.PauseAfter(job, pace_.StepBytes(), now_);
    }
    return written / kMiB / kSeconds;
  }
  bool Pauses() {
    return pace_.PauseAfter(RocksPace::kFlush, 1 << 20, now_) > absl::ZeroDuration();
  }

  RocksPace pace_;
  absl::Duration now_;
};

TEST_F(RocksPaceTest, FollowsWhatTheStoreTakes) {
  EXPECT_NEAR(RateOf(RocksPace::kFlush, 2), 8, 0.5);
  EXPECT_NEAR(RateOf(RocksPace::kFlush, 200), 400, 20);
}

TEST_F(RocksPaceTest, ALateCleanupSpeedsUp) {
  for (const double rate : {8, 16, 32}) {
    pace_.OnHint();
    EXPECT_NEAR(RateOf(RocksPace::kCompaction, 1), rate, 1);
  }
  pace_.OnHintsDone();
  EXPECT_NEAR(RateOf(RocksPace::kCompaction, 1), 8, 1);
}

TEST_F(RocksPaceTest, NothingWaitsInHasteOrWithoutWrites) {
  EXPECT_FALSE(Pauses());
  pace_.OnWrite(1, now_);
  pace_.SetHaste(RocksPace::kMemtablesFill, true);
  pace_.SetHaste(RocksPace::kLevel0Fills, false);
  EXPECT_FALSE(Pauses());
  pace_.SetHaste(RocksPace::kMemtablesFill, false);
  EXPECT_TRUE(Pauses());
  now_ += absl::Seconds(1);
  EXPECT_FALSE(Pauses());
}

}  // namespace
}  // namespace etcdd::mvcc
