// A write of etcd's Go client takes effect at most once, although that client repeats calls.

#include <optional>
#include <utility>

#include "gtest/gtest.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class RetryScenario : public Scenario {
 protected:
  // The leader has the put in its log, and no quorum for longer than the request timeout.
  void PutDuringOutage(absl::Duration deadline) {
    SimMember* const leader = Leader();
    SimMember* const first = Follower(0);
    SimMember* const second = Follower(1);
    Crash(first);
    Crash(second);
    Operation put = Client::Put("k", "once");
    put.from_go_client = true;
    put.patience = deadline;
    put.tells_deadline = deadline != absl::InfiniteDuration();
    sim_->Call(leader, std::move(put), [this](const Operation& ended) { last_ = ended; });
    RunFor(absl::Seconds(10));
    Restart(first);  // with this one alone, the next leader has the entry
    ASSERT_EQ(Leader(), leader);
    ASSERT_TRUE(RunUntil(absl::Seconds(30), [this] { return last_.has_value(); }));

    EXPECT_EQ(last_->call_id, last_->id) << "it was repeated: " << last_->Describe();
    EXPECT_EQ(last_->retry, Retry::kNone) << last_->Describe();
    const Operation get = Get(leader, "k");
    const auto& pairs = get.response.responses(0).response_range().kvs();
    ASSERT_EQ(pairs.size(), 1);
    EXPECT_EQ(pairs[0].version(), 1);
    Finish();
  }

  std::optional<Operation> last_;
};

TEST_F(RetryScenario, WriteThatOutlastsItsLeaderIsNotRepeated) {
  Start(3);
  PutDuringOutage(absl::Seconds(34));
}

TEST_F(RetryScenario, WriteWithoutADeadlineThatOutlastsItsLeaderIsNotRepeated) {
  Start(3);
  PutDuringOutage(absl::InfiniteDuration());
}

// The deadline passes at the member 13 ms before it does at the client.
TEST_F(RetryScenario, WriteThatTimesOutOnAFastClockIsNotRepeated) {
  Start(3, [](MemberSettings* settings) { settings->drift_ppm = kClockDriftPpmMax; });
  PutDuringOutage(absl::Milliseconds(6500));
}

}  // namespace
}  // namespace etcdd::sim
