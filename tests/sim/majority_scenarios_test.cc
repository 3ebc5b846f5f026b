// What clients get from a member that cannot serve. The checkers judge each scenario too: a
// request that got `no leader`, or was sent to another member, must never take effect.

#include <memory>
#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "server/base/retry_elsewhere.h"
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
    RunFor(absl::Milliseconds(100));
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
  const Operation& PutFromGo(SimMember* member) {
    Operation put = Client::Put("k", "from Go");
    put.from_go_client = true;
    return Await(Begin(member, std::move(put)), absl::Milliseconds(400));
  }

  struct Watching {
    std::shared_ptr<SimRequest> request;
    etcdserverpb::WatchResponse last;
    absl::Status end;
  };
  void OpenWatches(SimMember* member) {
    for (Watching* const watch : {&go_watch_, &other_watch_}) {
      etcdserverpb::WatchRequest create;
      create.mutable_create_request()->set_key("idle");
      RequestOptions options;
      options.method = "/etcdserverpb.Watch/Watch";
      options.message = create.SerializeAsString();
      options.from_go_client = watch == &go_watch_;
      options.on_message = [watch](const std::string& message, const Position&) {
        EXPECT_TRUE(watch->last.ParseFromString(message));
      };
      options.on_end = [watch](const absl::Status& end, const Position&) { watch->end = end; };
      watch->request = member->requests().Start(std::move(options));
    }
    RunFor(absl::Milliseconds(100));
  }
  void ExpectWatchesGot(const std::string& value) {
    for (const Watching* const watch : {&go_watch_, &other_watch_}) {
      EXPECT_EQ(watch->end, absl::OkStatus());
      ASSERT_EQ(watch->last.events_size(), 1);
      EXPECT_EQ(watch->last.events(0).kv().value(), value);
    }
  }

  Watching go_watch_;
  Watching other_watch_;
  SimMember* gone_ = nullptr;
};

TEST_F(MajorityScenario, WithoutAMajorityOnlyLocalReadsAreServed) {
  SimMember* const left = LoseMajority();
  const Operation& waited = Begin(left, Client::Put("k", "waited"));
  EXPECT_EQ(Await(waited, absl::Seconds(6)).result, Result::kPending);
  EXPECT_EQ(Await(waited, absl::Seconds(2)).error, kNoLeader);

  constexpr absl::Duration kNoWait = absl::Milliseconds(50);
  Operation read = Client::Read("k", "", /*serializable=*/false);
  read.patience = absl::Seconds(1);
  read.tells_deadline = true;
  EXPECT_EQ(Await(Begin(left, read), read.patience).error, kNoLeader);
  EXPECT_EQ(Await(Begin(left, Client::Read("k", "", /*serializable=*/true)), kNoWait).result,
            Result::kOk);
  Finish();
}

// A watch that moved would resume at a revision that the others have compacted.
TEST_F(MajorityScenario, GoCallsLeaveAMemberThatIsCutOffAndWatchesStay) {
  Start(3);
  SimMember* const lost = Follower();
  OpenWatches(lost);
  Cut(lost, true);
  Put(Leader(), "idle", "missed");
  Compact(Leader(), Put(Leader(), "k", "last").revision);
  RunFor(absl::Seconds(5));
  EXPECT_EQ(PutFromGo(lost).error, base::kRetryElsewhereText);
  RunFor(absl::Seconds(20));
  Cut(lost, false);
  Put(lost, "k", "back");
  EXPECT_EQ(PutFromGo(lost).result, Result::kOk);
  ExpectWatchesGot("missed");
  Finish();
}

TEST_F(MajorityScenario, GoCallsLeaveAStalledMemberAndWatchesStay) {
  Start(3);
  SimMember* const stalled = Follower();
  OpenWatches(stalled);
  PutMany(stalled, 3);
  Compact(stalled, Put(stalled, "k", "last").revision);
  StallDisk(stalled, absl::Seconds(20));
  Put(Leader(), "idle", "missed");
  RunFor(absl::Seconds(4));
  EXPECT_EQ(PutFromGo(stalled).error, base::kRetryElsewhereText);
  RunFor(absl::Seconds(20));
  ExpectWatchesGot("missed");
  Finish();
}

TEST_F(MajorityScenario, WatchesStayThroughAShortStallAndAnElection) {
  Start(3);
  SimMember* const follower = Follower();
  OpenWatches(follower);
  StallDisk(follower, absl::Seconds(2));
  Put(follower, "k", "after the stall");
  Crash(Leader());
  RunFor(absl::Seconds(10));
  EXPECT_EQ(go_watch_.end, absl::OkStatus());
  EXPECT_EQ(other_watch_.end, absl::OkStatus());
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
