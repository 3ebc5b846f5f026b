#include "server/lifecycle/failover/rivals.h"

#include <gtest/gtest.h>

#include <set>

#include "server/lifecycle/failover/sources.h"

namespace etcdd::server {
namespace {

using membership::Activity;

// Standby 4 of the voters 1, 2 and 3, and one peer that answers.
class RivalsTest : public ::testing::Test {
 protected:
  RivalsTest() {
    own_.member_id = 4;
    own_.others.resize(3);
    own_.cluster_id = peer_.identity.cluster_id = 7;
    own_.bootstrap_id = peer_.bootstrap_id = 100;
    own_.log_term = peer_.identity.log_term = 2;
    own_.log_index = peer_.identity.log_index = 50;
    peer_.name = "peer";
    peer_.identity.member_id = 1;
    peer_.kind = SurveyedPeer::Kind::kOwnCluster;
  }
  bool MayFailOver() const { return CheckMayFailOver(own_, {1, 2, 3}, {peer_}).ok(); }
  absl::StatusCode Claim() const { return CheckMayServe(own_, {peer_}).code(); }

  FailoverRecord own_;
  SurveyedPeer peer_;
};

TEST_F(RivalsTest, OnlyVotersOrALinearizableReadProveAQuorum) {
  EXPECT_TRUE(MayFailOver());
  own_.member_id = 2;
  EXPECT_FALSE(MayFailOver());
  peer_.identity.member_id = 5;
  EXPECT_TRUE(MayFailOver());
  peer_.has_quorum = true;
  EXPECT_FALSE(MayFailOver());
  EXPECT_EQ(Claim(), absl::StatusCode::kFailedPrecondition);
  peer_.identity.cluster_id = 8;
  EXPECT_TRUE(MayFailOver());
}

TEST_F(RivalsTest, AVoterOnNewOrRestoredFilesCompletesNoQuorum) {
  own_.member_id = 2;
  peer_.bootstrap_id = 0;
  peer_.identity.bootstrap = {.state = membership::BootstrapId::State::kFounding, .value = 100};
  EXPECT_FALSE(MayFailOver());  // the founder of this cluster
  peer_.identity.bootstrap.value = 200;
  EXPECT_TRUE(MayFailOver());
}

TEST_F(RivalsTest, OnlyANewerHistoryCountsWithoutAQuorum) {
  peer_.bootstrap_id = 101;
  EXPECT_FALSE(MayFailOver());
  EXPECT_EQ(Claim(), absl::StatusCode::kFailedPrecondition);
  own_.removed_ids = {peer_.identity.member_id};
  EXPECT_TRUE(MayFailOver());
  EXPECT_EQ(Claim(), absl::StatusCode::kOk);
}

TEST_F(RivalsTest, APlanGivesWayToALongerLogAndToAnyClaim) {
  peer_.identity.activity = Activity::kPlansFailover;
  EXPECT_TRUE(MayFailOver());
  ++peer_.identity.log_index;
  EXPECT_FALSE(MayFailOver());
  --peer_.identity.log_term;
  EXPECT_TRUE(MayFailOver());
  peer_.identity.activity = Activity::kClaimsFailover;
  EXPECT_FALSE(MayFailOver());
}

TEST_F(RivalsTest, AClaimNeverSucceedsBesideAnother) {
  peer_.bootstrap_id = 101;
  peer_.identity.activity = Activity::kClaimsFailover;
  EXPECT_EQ(Claim(), absl::StatusCode::kUnavailable);
  ++peer_.identity.log_index;
  EXPECT_EQ(Claim(), absl::StatusCode::kFailedPrecondition);
  peer_.identity.activity = Activity::kWaitsWithData;
  EXPECT_EQ(Claim(), absl::StatusCode::kOk);
}

TEST_F(RivalsTest, AStartAcceptsOnlyWhatThePlanHasSeen) {
  ArchivedHistory archive;
  archive.own = {.name = "own", .index = 60, .revision = 9, .term = 3};
  NoteSources({peer_}, archive, &own_);
  EXPECT_EQ(own_.raft_term, 3);
  peer_.identity.log_index = 500;  // of a deposed leader
  EXPECT_TRUE(CheckNothingNew(own_, {peer_}, archive).ok());
  ++archive.own->index;
  EXPECT_FALSE(CheckNothingNew(own_, {}, archive).ok());
  peer_.identity.log_term = 3;
  EXPECT_FALSE(CheckNothingNew(own_, {peer_}, {}).ok());
}

TEST_F(RivalsTest, ARecordOfRelease12KeepsItsBump) {
  const auto record = ParseFailoverRecord("1 1000 1 4 7 100 2 2 50 9 0\n");
  ASSERT_TRUE(record.has_value());
  EXPECT_EQ(record->bump_step, 1000);
  EXPECT_TRUE(CheckNothingNew(*record, {peer_}, {}).ok());
}

TEST_F(RivalsTest, ARecordCountsFromTheAppendToTheFirstElection) {
  own_.raft_term = 2;
  own_.others = {{"http://a:1", "http://b:1"}};
  own_.removed_ids = {8, 9};
  EXPECT_EQ(ParseFailoverRecord(EncodeFailoverRecord(own_)), own_);
  LogFacts log;
  log.member_id = own_.member_id;
  log.raft_term = 2;
  log.others = own_.others;
  EXPECT_FALSE(own_.IsInEffect(log));
  log.others.clear();
  EXPECT_TRUE(own_.IsInEffect(log));
  ++log.raft_term;
  EXPECT_FALSE(own_.IsInEffect(log));
}

}  // namespace

}  // namespace etcdd::server
