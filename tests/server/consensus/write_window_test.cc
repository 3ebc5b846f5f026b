#include "server/consensus/write_window.h"

#include <algorithm>
#include <cstdint>
#include <deque>

#include "absl/time/time.h"
#include "gtest/gtest.h"
#include "tests/support/fake_clock.h"

namespace etcdd::consensus {
namespace {

// The log stores one write at a time, and applies it a round trip later.
class WriteWindowTest : public ::testing::Test, public ProposalQueue::Owner {
 protected:
  static constexpr uint64_t kBytes = 1000;
  static constexpr absl::Duration kStoreTime = absl::Milliseconds(1);

  bool IsAwaited(uint64_t id) const override { return id > applied_; }
  bool IsWanted(uint64_t id) const override { return IsAwaited(id); }
  void OnLost(uint64_t /*id*/, ProposalQueue::Loss /*loss*/) override {}
  void OnRemovalProposed() override {}

  void Send(WriterId writer, uint64_t bytes = kBytes) {
    window_.OnArrival(writer, bytes);
    window_.Add(++sent_, bytes);
  }
  void TickAfter(absl::Duration time) {
    clock_.AdvanceBy(time);
    window_.OnTick();
  }
  // Two clients send all that the window takes. Returns the mean number of writes in flight.
  uint64_t Flood(absl::Duration round_trip, uint64_t steps) {
    uint64_t in_flight = 0;
    for (uint64_t step = 0; step < steps; ++step) {
      while (window_.is_open() && applied_at_.size() < 1000) {
        Send({sent_ % 2, 0});
        busy_until_ = std::max(busy_until_, clock_.Monotonic()) + kStoreTime;
        applied_at_.push_back(busy_until_ + round_trip);
      }
      window_.EndBatch();
      in_flight += applied_at_.size();
      TickAfter(kStoreTime);
      for (; !applied_at_.empty() && applied_at_.front() <= clock_.Monotonic(); ++applied_) {
        applied_at_.pop_front();
      }
      window_.OnApplied(0);
    }
    return in_flight / steps;
  }

  etcdd::testing::FakeClock clock_;
  WriteWindow window_{&clock_, this, kBytes};
  uint64_t sent_ = 0;
  uint64_t applied_ = 0;
  std::deque<absl::Duration> applied_at_;
  absl::Duration busy_until_;
};

TEST_F(WriteWindowTest, ItKeepsTheLogBusyAndTheQueueShortAsTheRoundTripChanges) {
  for (const uint64_t round_trip_ms : {1U, 20U, 100U, 2U}) {
    SCOPED_TRACE(round_trip_ms);
    Flood(absl::Milliseconds(round_trip_ms), 30'000);
    const uint64_t before = applied_;
    EXPECT_LT(Flood(absl::Milliseconds(round_trip_ms), 10'000), 5 * round_trip_ms + 15);
    EXPECT_GT(applied_ - before, 8500U);
  }
}

TEST_F(WriteWindowTest, ALoneUserIsNotLimitedUntilAnotherConnectionWritesLess) {
  for (uint64_t connection = 0; connection < 50; ++connection) Send({1, connection});
  EXPECT_TRUE(window_.is_open());
  Send({1, 99}, 10);
  EXPECT_FALSE(window_.is_open());
}

TEST_F(WriteWindowTest, AWriteThroughAnotherMemberSetsTheLimitForAWhile) {
  Send({1, 1});
  window_.OnApplied(/*others_bytes=*/10);
  for (const bool is_open : {false, false, true}) {
    TickAfter(absl::Seconds(20));
    Send({1, 1}, 100 * kBytes);
    EXPECT_EQ(window_.is_open(), is_open);
  }
}

TEST_F(WriteWindowTest, LostProposalsLeaveTheWindowBeforeTheyTimeOut) {
  Send({1, 1});
  Send({2, 2});
  TickAfter(absl::Milliseconds(100));
  EXPECT_FALSE(window_.is_open());
  TickAfter(absl::Seconds(1));
  EXPECT_TRUE(window_.is_open());
}

TEST_F(WriteWindowTest, EachClientHasOneAllowanceInARound) {
  Send({1, 1});
  EXPECT_TRUE(window_.TakeAllowance(1, 200));
  EXPECT_FALSE(window_.TakeAllowance(1, 200));
  EXPECT_TRUE(window_.TakeAllowance(2, 200));
  applied_ = sent_;
  TickAfter(kStoreTime);
  EXPECT_TRUE(window_.TakeAllowance(1, 200));
}

}  // namespace
}  // namespace etcdd::consensus
