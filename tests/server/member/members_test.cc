// Changes of the members, from the request to the transport, without raft.

#include "server/member/cluster/members.h"

#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "proto/membership.pb.h"
#include "server/base/api_error.h"
#include "server/membership/replaced_etcd.h"
#include "tests/server/member/part_fixture.h"

namespace etcdd::server {
namespace {

using base::ErrorId;
using ::testing::ElementsAre;

class MembersTest : public PartTest {
 protected:
  MembersTest() { members_.Connect({}); }

  // What was proposed is committed, and applied here.
  absl::Status Commit() {
    FakeCore::MemberChange proposed = std::move(core_.member_changes.at(0));
    core_.member_changes.erase(core_.member_changes.begin());
    absl::Status status = members_.Apply(proposed.change, *batch_);
    proposed.done(status, {});
    return status;
  }
  Members::AddDone RecordId() {
    added_ = absl::UnknownError("not answered");
    return [this](absl::StatusOr<uint64_t> id) { added_ = std::move(id); };
  }
  uint64_t AddLearner(uint64_t host) {
    members_.Add(Url(host), /*is_learner=*/true, RecordId());
    EXPECT_TRUE(Commit().ok());
    return added_.value_or(0);
  }

  Members members_{{&strand_, &clock_, &cluster_, &network_, &metrics_, &core_},
                   {.name = "m1",
                    .client_urls = {"http://h1:2379"},
                    .tick_interval = absl::Milliseconds(100),
                    .request_timeout = absl::Seconds(7)}};
  absl::StatusOr<uint64_t> added_;
};

TEST_F(MembersTest, TheTransportKnowsAllOthers) {
  EXPECT_EQ(transport_.peers.size(), 2u);
  const uint64_t id = AddLearner(4);
  EXPECT_EQ(transport_.peers[id], Url(4));
  members_.Update(id, Url(5), Record());
  EXPECT_TRUE(Commit().ok());
  EXPECT_EQ(transport_.peers[id], Url(5));
  EXPECT_EQ(cluster_.member(id)->peer_urls, Url(5));
  members_.Remove(id, Record());
  EXPECT_TRUE(Commit().ok());
  EXPECT_EQ(transport_.peers.count(id), 0u);
  EXPECT_TRUE(cluster_.IsRemoved(id));
}

TEST_F(MembersTest, AnAdditionThatWouldCostTheQuorumIsNotProposed) {
  transport_.active_since = std::nullopt;
  members_.Add(Url(4), /*is_learner=*/false, RecordId());
  EXPECT_TRUE(base::IsApiError(added_.status(), ErrorId::kUnhealthy)) << added_.status();
  EXPECT_TRUE(core_.member_changes.empty());
}

TEST_F(MembersTest, AChangeThatDoesNotFitAnyMoreHasNoEffect) {
  members_.Remove(2, [](const absl::Status&, const base::Reply&) {});
  members_.Remove(2, Record());
  EXPECT_TRUE(Commit().ok());
  EXPECT_TRUE(base::IsApiError(Commit(), ErrorId::kMemberNotFound));
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kMemberNotFound)) << answer_;
}

TEST_F(MembersTest, ALearnerIsPromotedOnceItHasTheLog) {
  const uint64_t id = AddLearner(4);
  core_.log_part = 0.5;
  members_.Promote(id, Record());
  clock_.AdvanceBy(absl::Milliseconds(500));
  EXPECT_TRUE(core_.member_changes.empty());
  core_.log_part = 0.95;
  clock_.AdvanceBy(absl::Milliseconds(10));
  EXPECT_TRUE(Commit().ok());
  EXPECT_TRUE(answer_.ok()) << answer_;
  EXPECT_FALSE(cluster_.member(id)->is_learner);

  core_.log_part = 0.5;
  const uint64_t second = AddLearner(5);
  members_.Promote(second, Record());
  clock_.AdvanceBy(absl::Milliseconds(1100));
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kLearnerNotReady)) << answer_;
}

TEST_F(MembersTest, TheLimitOfLearnersIsTheProposers) {
  Members generous({&strand_, &clock_, &cluster_, &network_, &metrics_, &core_},
                   {.name = "m1",
                    .client_urls = {},
                    .tick_interval = {},
                    .request_timeout = {},
                    .learners_max = 2});
  for (const uint64_t host : {4u, 5u, 6u}) generous.Add(Url(host), /*is_learner=*/true, RecordId());
  EXPECT_TRUE(Commit().ok());
  EXPECT_TRUE(Commit().ok()) << "the member that applies it has a limit of one";
  EXPECT_TRUE(base::IsApiError(Commit(), ErrorId::kTooManyLearners));
  EXPECT_EQ(cluster_.Learners().size(), 2u);

  generous.Add(Url(7), /*is_learner=*/true, RecordId());
  EXPECT_TRUE(base::IsApiError(added_.status(), ErrorId::kTooManyLearners)) << added_.status();
  EXPECT_TRUE(core_.member_changes.empty());
}

TEST_F(MembersTest, ALearnerThatOnlyOthersTookInGetsItsVoteHereToo) {
  const auto apply = [this](raft::ConfChangeType type, uint64_t id, const std::string& context) {
    raft::ConfChange change;
    change.type = type;
    change.node_id = id;
    change.context = base::Bytes::Copy(context);
    return members_.Apply(change, *batch_);
  };
  const auto as_etcd = [&](raft::ConfChangeType type, uint64_t id, uint64_t host) {
    membership::Member member;
    member.id = id;
    member.peer_urls = Url(host);
    return apply(type, id, membership::MemberToJson(member));
  };
  const auto promote = [&](uint64_t id) {
    return apply(raft::ConfChangeType::kAddNode, id, membership::PromotionToJson(id));
  };
  EXPECT_TRUE(as_etcd(raft::ConfChangeType::kAddLearnerNode, 4, 4).ok());
  for (const uint64_t id : {5u, 6u}) {
    EXPECT_TRUE(base::IsApiError(as_etcd(raft::ConfChangeType::kAddLearnerNode, id, id),
                                 ErrorId::kTooManyLearners));
  }
  EXPECT_FALSE(as_etcd(raft::ConfChangeType::kUpdateNode, 5, 55).ok());
  EXPECT_FALSE(apply(raft::ConfChangeType::kRemoveNode, 6, "").ok());
  EXPECT_THAT(cluster_.Learners(), ElementsAre(4));

  ASSERT_TRUE(backend_.Write(*batch_).ok());
  ASSERT_TRUE(cluster_.Restore(*backend_.NewView()).ok());
  EXPECT_TRUE(promote(5).ok());
  EXPECT_TRUE(base::IsApiError(promote(6), ErrorId::kMemberNotFound));
  EXPECT_THAT(cluster_.Voters(), ElementsAre(1, 2, 3, 5));
  EXPECT_EQ(transport_.peers[5], Url(55));
}

TEST_F(MembersTest, AFollowerPassesAPromotionOn) {
  core_.leads = false;
  core_.leader_says = PeerReply{412, "can only promote a learner member", {}};
  members_.Promote(2, Record(), "token");
  ASSERT_EQ(core_.asked_of_leader.size(), 1u);
  EXPECT_EQ(core_.asked_of_leader[0].path, "/members/promote/2");
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kMemberNotLearner)) << answer_;
  core_.leader_says = PeerReply{200, "[]", {}};
  members_.Promote(2, Record());
  EXPECT_TRUE(answer_.ok()) << answer_;
}

TEST_F(MembersTest, OnlyTheRemovalOfARepairLeavesAVacancy) {
  members_.Remove(2, Record());
  members_.RemoveForRepair(2, [](const absl::Status&, const base::Reply&) {});
  EXPECT_TRUE(Commit().ok());
  EXPECT_FALSE(Commit().ok());
  EXPECT_EQ(members_.Vacancy(2), nullptr);
  members_.RemoveForRepair(3, Record());
  EXPECT_TRUE(Commit().ok());
  ASSERT_NE(members_.Vacancy(3), nullptr);
  EXPECT_EQ(members_.Vacancy(3)->peer_urls, Url(3));
}

TEST_F(MembersTest, AVacancyEndsWhenItsUrlsAreTaken) {
  members_.RemoveForRepair(3, Record());
  EXPECT_TRUE(Commit().ok());
  AddLearner(3);
  EXPECT_EQ(members_.Vacancy(3), nullptr);
}

TEST_F(MembersTest, AVacancyEndsWithAnOperatorsRemovalOfItOrAForcedOne) {
  const auto remove = [this](uint64_t request_id, uint64_t member_id) {
    members_.Apply({request_id, raft::ConfChangeType::kRemoveNode, member_id, {}}, *batch_)
        .IgnoreError();
  };
  for (const uint64_t id : {2, 3}) {
    members_.RemoveForRepair(id, Record());
    EXPECT_TRUE(Commit().ok());
  }
  remove(7, 2);
  EXPECT_EQ(members_.Vacancy(2), nullptr);
  EXPECT_NE(members_.Vacancy(3), nullptr);
  remove(0, 9);
  EXPECT_EQ(members_.Vacancy(3), nullptr);
}

TEST_F(MembersTest, ItSaysOnceInTheLogThatEtcdIsThere) {
  members_.Publish([] {});
  core_.Take().done(absl::OkStatus(), {});
  members_.NoteEtcd(/*beside_etcd=*/false);
  EXPECT_TRUE(core_.proposals.empty());
  members_.NoteEtcd(/*beside_etcd=*/true);
  members_.NoteEtcd(/*beside_etcd=*/true);
  ASSERT_EQ(core_.proposals.size(), 1u);
  EXPECT_TRUE(core_.proposals[0].body.ends_with(membership::kMetEtcd));
  cluster_.SetMetEtcd(*batch_);
  core_.Take().done(absl::OkStatus(), {});
  members_.NoteEtcd(/*beside_etcd=*/true);
  EXPECT_TRUE(core_.proposals.empty());
}

TEST_F(MembersTest, ItNamesTheReplacedEtcdUntilThatIsRecorded) {
  const membership::ReplacedEtcdClaim claim = {membership::ParseRecord("3.5.16 seen").value()};
  Members members({&strand_, &clock_, &cluster_, &network_, &metrics_, &core_},
                  {.name = "m1",
                   .client_urls = {},
                   .tick_interval = absl::Milliseconds(100),
                   .request_timeout = absl::Seconds(5),
                   .joined_release = claim.replaced.release,
                   .replaced_etcd = claim.replaced});
  members.Publish([] {});
  EXPECT_EQ(membership::ReplacedEtcdIn(core_.proposals.at(0).body), claim);
  core_.Take().done(absl::OkStatus(), {});
  members.NoteEtcd(/*beside_etcd=*/true);  // as after a snapshot from etcd
  EXPECT_EQ(membership::ReplacedEtcdIn(core_.proposals.at(0).body), claim);
  cluster_.SetReplacedEtcd("3.5.16 seen", *batch_);
  core_.Take().done(absl::OkStatus(), {});
  members.NoteEtcd(/*beside_etcd=*/true);
  EXPECT_TRUE(core_.proposals.empty());
}

TEST_F(MembersTest, ItPublishesItselfUntilThatIsCommitted) {
  int published = 0;
  const auto publish = [&] { members_.Publish([&published] { ++published; }); };
  publish();
  ASSERT_EQ(core_.proposals.size(), 1u);
  core_.Take().done(absl::DeadlineExceededError("no leader"), {});
  clock_.AdvanceBy(absl::Seconds(1));
  ASSERT_EQ(core_.proposals.size(), 1u);
  FakeCore::Proposal proposal = core_.Take();
  membershippb::ClusterMemberAttrSetRequest request;
  ASSERT_TRUE(request.ParseFromString(proposal.body));
  EXPECT_EQ(request.member_id(), kSelf);
  EXPECT_THAT(request.member_attributes().client_urls(), ElementsAre("http://h1:2379"));
  EXPECT_EQ(published, 0);
  proposal.done(absl::OkStatus(), {});
  publish();
  EXPECT_EQ(published, 1);
  EXPECT_TRUE(core_.proposals.empty());
}

TEST_F(MembersTest, ItPublishesItselfAgainWhenItReachesTheLeaderButAFoundingIdOnlyOnce) {
  const auto lose_messages_for_a_second = [this] {
    for (int tick = 0; tick < 10; ++tick) {
      members_.OnLeaderUnreachable();
      clock_.AdvanceBy(absl::Milliseconds(100));
    }
  };
  members_.Publish([] {}, /*founding_id=*/7);
  lose_messages_for_a_second();
  clock_.AdvanceBy(absl::Seconds(1));
  EXPECT_EQ(core_.proposals.size(), 1u);
  members_.Publish([] {});
  lose_messages_for_a_second();
  EXPECT_EQ(core_.proposals.size(), 2u);
  clock_.AdvanceBy(absl::Seconds(1));
  EXPECT_EQ(core_.proposals.size(), 3u);
}

TEST_F(MembersTest, ItPublishesItselfAgainWithoutWaitingForALostProposal) {
  int published = 0;
  for (int i = 0; i < 3; ++i) members_.Publish([&published] { ++published; });
  core_.Take().done(absl::DeadlineExceededError("lost"), {});
  clock_.AdvanceBy(absl::Seconds(1));
  ASSERT_EQ(core_.proposals.size(), 2u) << "only the newest proposal is repeated";
  core_.Take().done(absl::OkStatus(), {});
  core_.Take().done(absl::OkStatus(), {});
  EXPECT_EQ(published, 1);
}

}  // namespace
}  // namespace etcdd::server
