// The rows of server/lifecycle/joining/README.md that the simulator reaches rarely or never.

#include "server/lifecycle/joining/next_step.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace etcdd::joining {
namespace {

using ::testing::HasSubstr;

// Member a of three, which has twice seen all of them empty.
class NextStepTest : public ::testing::Test {
 protected:
  NextStepTest() {
    config_.name = "a";
    config_.initial_cluster_state = "auto";
    config_.initial_cluster_token = "shop";
    view_.self.id = 1;
    view_.peers.resize(2);
    for (size_t at = 0; at < 2; ++at) {
      view_.peers[at].name = at == 0 ? "b" : "c";
      view_.peers[at].urls = {"http://" + view_.peers[at].name + ":2380"};
      view_.peers[at].empty_id = 2 + at;
    }
    view_.is_unchanged = true;
    view_.archive = absl::OkStatus();
  }

  void RunsIn(size_t at, uint64_t cluster_id, const std::vector<membership::Member>& members) {
    view_.peers[at].empty_id = 0;
    view_.peers[at].cluster_id = cluster_id;
    view_.peers[at].members = members;
  }
  Action Next() const { return NextStep(config_, view_).action; }
  std::string Reason() const {
    const Step step = NextStep(config_, view_);
    return step.action == Action::kWait ? step.reason : "it does not wait";
  }

  server::Config config_;
  View view_;
};

TEST_F(NextStepTest, TheFirstMemberFoundsWithTheIdsOfAllDirectories) {
  const Step step = NextStep(config_, view_);
  ASSERT_EQ(step.action, Action::kFound);
  EXPECT_THAT(step.members, ::testing::ElementsAre(::testing::Field(&membership::Member::id, 1),
                                                   ::testing::Field(&membership::Member::id, 2),
                                                   ::testing::Field(&membership::Member::id, 3)));
  config_.name = "d";
  EXPECT_THAT(Reason(), HasSubstr("it waits for b to found"));
}

TEST_F(NextStepTest, AStandbyIsNoFounderEvenIfItsNameComesFirst) {
  config_.standby = true;
  EXPECT_EQ(NextStep(config_, view_).consent, Consent::kWithoutIt);
  config_.standby = false;
  config_.name = "bb";
  view_.peers[0].consent = Consent::kWithoutIt;
  EXPECT_EQ(NextStep(config_, view_).members.size(), 2);
}

TEST_F(NextStepTest, ItJoinsNeitherAForcedClusterNorItsOriginWhileBothAnswer) {
  RunsIn(0, 0xaa, {{2, "b", {"http://b:2380"}, {}}});
  RunsIn(1, 0xaa, {{3, "c", {"http://c:2380"}, {}}});
  view_.peers[0].bootstrap_id = 7;
  EXPECT_EQ(Next(), Action::kAsk);
  view_.peers[1].bootstrap_id = 8;
  EXPECT_THAT(Reason(), HasSubstr("one was forced"));
}

TEST_F(NextStepTest, OneRoundIsNoProof) {
  view_.is_unchanged = false;
  EXPECT_THAT(Reason(), HasSubstr("checks again"));
}

TEST_F(NextStepTest, AListOfOneFoundsNothingWhileAFormerPeerDials) {
  view_.peers.clear();
  EXPECT_EQ(Next(), Action::kFound);
  view_.dialled_by = 0xabc;
  EXPECT_THAT(Reason(), HasSubstr("cluster abc dials"));
}

TEST_F(NextStepTest, AnArchiveThatCannotBeReadIsNotEmpty) {
  config_.backup.restores_if_empty = true;
  view_.archive = absl::UnavailableError("no route");
  EXPECT_THAT(Reason(), HasSubstr("no route"));
}

TEST_F(NextStepTest, TheDefaultTokenNeedsTwoMatchingMembersOrTheOnlyVoter) {
  config_.initial_cluster_token = server::Config().initial_cluster_token;
  config_.initial_cluster = *server::ParseInitialCluster("b=http://b:2380,c=http://c:2380");
  const membership::Member b{2, "b", {"http://b:2380"}, {}};
  const membership::Member d{4, "d", {"http://d:2380"}, {}};
  RunsIn(0, 0xaa, {b});
  EXPECT_EQ(Next(), Action::kAsk);
  RunsIn(0, 0xaa, {b, {3, "x", {"http://c:2380"}, {}}, d});
  EXPECT_THAT(Reason(), HasSubstr("does not name its members"));
  RunsIn(0, 0xaa, {b, {3, "c", {"http://c:2380"}, {}}, d});
  EXPECT_EQ(Next(), Action::kAsk);
}

TEST_F(NextStepTest, WithTheDefaultTokenNeitherASecretNorARepairLeadsToAStranger) {
  config_.initial_cluster_token = server::Config().initial_cluster_token;
  config_.initial_cluster = *server::ParseInitialCluster("b=http://b:2380,c=http://c:2380");
  config_.join_secret = "the secret of two clusters";
  view_.self.former_id = 9;
  view_.self.former_cluster_id = 0xbb;
  RunsIn(0, 0xaa, {{2, "b", {"http://b:2380"}, {}, true}, {4, "d", {"http://d:2380"}, {}}});
  EXPECT_THAT(Reason(), HasSubstr("does not name its members"));
  view_.self.former_cluster_id = 0xaa;
  EXPECT_EQ(Next(), Action::kAsk);
}

TEST_F(NextStepTest, ItRestoresNothingBesideAFailoverEvenOfAnUnlistedPeer) {
  config_.backup.restores_if_empty = true;
  view_.archive = absl::AlreadyExistsError("a backup");
  Peer& unlisted = view_.peers.emplace_back();
  EXPECT_EQ(Next(), Action::kRestore);
  for (const auto activity :
       {membership::Activity::kPlansFailover, membership::Activity::kClaimsFailover}) {
    unlisted.identity.activity = activity;
    EXPECT_THAT(Reason(), HasSubstr("is failing over"));
    EXPECT_EQ(NextStep(config_, view_).consent, Consent::kNothing);
  }
}

TEST_F(NextStepTest, AFirstInstallWithTheFlagToRestoreIsToldHowToProceed) {
  config_.backup.restores_if_empty = true;
  EXPECT_THAT(Reason(), HasSubstr("On a first install"));
  view_.archive = absl::UnavailableError("no such directory");
  EXPECT_THAT(Reason(), HasSubstr("On a first install"));
}

TEST_F(NextStepTest, AMemberWithOldFilesFoundsNothing) {
  view_.self.files = OldFiles::kRemoved;
  EXPECT_THAT(Reason(), HasSubstr("no member of its cluster answers"));
}

TEST_F(NextStepTest, ItAsksNeitherOfTwoClusters) {
  RunsIn(0, 0xaa, {{2, "b", {}, {}}});
  EXPECT_EQ(Next(), Action::kAsk);
  RunsIn(1, 0xbb, {{3, "c", {}, {}}});
  EXPECT_THAT(Reason(), HasSubstr("aa and bb"));
}

TEST_F(NextStepTest, OnlyTheWholeListOfFoundersMakesAFirstLog) {
  const uint64_t founded = membership::MakeClusterId({1, 2, 3});
  const std::vector<membership::Member> all = {
      {1, "a", {}, {}}, {2, "b", {}, {}}, {3, "c", {}, {}}};
  RunsIn(0, founded, {all[0], all[1]});
  EXPECT_THAT(Reason(), HasSubstr("has not applied"));
  RunsIn(0, founded, all);
  EXPECT_EQ(Next(), Action::kFound);
  RunsIn(0, membership::RestoredClusterId(founded), all);
  EXPECT_EQ(Next(), Action::kJoin);
}

TEST_F(NextStepTest, APeerThatMayLagDoesNotProveThatAnAddedIdIsUnused) {
  RunsIn(0, 0xaa, {{2, "b", {}, {}}, {3, "c", {}, {}}, {9, "", {}, {}}});
  view_.peers[0].unused_id = 9;
  view_.has_asked = true;
  EXPECT_THAT(Reason(), HasSubstr("has not added it"));
  view_.peers[0].is_current = true;
  EXPECT_EQ(Next(), Action::kJoinAsAdded);
  view_.peers[0].refusal = absl::PermissionDeniedError("another token");
  EXPECT_THAT(Reason(), HasSubstr("another token"));
}

TEST_F(NextStepTest, TheSecondOfTwoVotersJoinsWithoutAQuorum) {
  RunsIn(0, 0xaa, {{2, "b", {}, {}}, {9, "", {}, {}}});
  view_.peers[0].unused_id = 9;
  view_.has_asked = true;
  EXPECT_EQ(Next(), Action::kJoinAsAdded);
}

TEST_F(NextStepTest, AnEmptyLogIsKeptOnlyWhileTheClusterListsItsId) {
  view_.self.empty_log_id = 9;
  RunsIn(0, 0xaa, {{2, "b", {}, {}}, {9, "a", {}, {}}});
  EXPECT_EQ(Next(), Action::kKeepEmptyLog);
  RunsIn(0, 0xaa, {{2, "b", {}, {}}});
  EXPECT_EQ(Next(), Action::kAsk);
}

TEST_F(NextStepTest, AnIdThatHasServedStartsNoSecondLog) {
  RunsIn(0, 0xaa, {{1, "a", {}, {"http://a:2379"}}});
  EXPECT_EQ(Next(), Action::kTakeNewId);
  config_.initial_cluster_state = "new";
  EXPECT_EQ(Next(), Action::kStop);
}

}  // namespace
}  // namespace etcdd::joining
