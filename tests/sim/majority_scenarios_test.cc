// What clients get from a member that has no leader. The checkers judge each scenario too: a
// request that got `no leader` must never take effect.

#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

constexpr char kNoLeader[] = "etcdserver: no leader";

class MajorityScenario : public Scenario {
 protected:
  // A member that has just noticed that the two others are gone.
  SimMember* LoseMajority() {
    Start(3);
    Put(Leader(), "k", "before");
    SimMember* const left = Follower();
    Get(left, "k");
    gone_ = Follower(1);
    Crash(Leader());
    Crash(gone_);
    EXPECT_TRUE(
        RunUntil(absl::Seconds(20), [left] { return left->server().leadership().IsCutOff(); }));
    return left;
  }
  const Operation& Begin(SimMember* member, Operation operation) {
    sim_->Send(member, std::move(operation), nullptr);
    return sim_->history().operations.back();
  }
  const Operation& Await(const Operation& operation, absl::Duration at_most) {
    RunUntil(at_most, [&operation] { return operation.result != Result::kPending; });
    return operation;
  }

  SimMember* gone_ = nullptr;
};

TEST_F(MajorityScenario, WithoutAMajorityOnlyLocalReadsAreServed) {
  SimMember* const left = LoseMajority();
  const Operation& waited = Begin(left, Client::Put("k", "waited"));
  EXPECT_EQ(Await(waited, absl::Milliseconds(500)).result, Result::kPending);
  EXPECT_EQ(Await(waited, absl::Seconds(4)).error, kNoLeader);

  constexpr absl::Duration kNoWait = absl::Milliseconds(50);
  EXPECT_EQ(Await(Begin(left, Client::Put("k", "later")), kNoWait).error, kNoLeader);
  EXPECT_EQ(Await(Begin(left, Client::Read("k", "", /*serializable=*/false)), kNoWait).error,
            kNoLeader);
  EXPECT_EQ(Await(Begin(left, Client::Read("k", "", /*serializable=*/true)), kNoWait).result,
            Result::kOk);
  Finish();
}

TEST_F(MajorityScenario, AWriteOutlastsAShortLossOfTheMajority) {
  SimMember* const left = LoseMajority();
  const Operation& put = Begin(left, Client::Put("k", "waited"));
  RunFor(absl::Milliseconds(200));
  Restart(gone_);
  EXPECT_EQ(Await(put, absl::Seconds(10)).result, Result::kOk) << put.Describe();
  Finish();
}

TEST_F(MajorityScenario, AWriteWaitsForTheElectionWhenTheMajorityIsBack) {
  SimMember* const left = LoseMajority();
  RunFor(absl::Seconds(30));
  Restart(gone_);
  ASSERT_TRUE(
      RunUntil(absl::Seconds(5), [left] { return !left->server().leadership().IsCutOff(); }));
  const Operation& put = Begin(left, Client::Put("k", "again"));
  EXPECT_EQ(Await(put, absl::Seconds(10)).result, Result::kOk) << put.Describe();
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
