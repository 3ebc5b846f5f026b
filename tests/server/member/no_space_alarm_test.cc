// Which NOSPACE alarms end by themselves, and when (MAINT-011).

#include "server/member/admission/no_space_alarm.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "mvcc/store/hash_kv.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

using etcdserverpb::AlarmRequest;

class NoSpaceAlarmTest : public ::testing::Test {
 protected:
  static constexpr int64_t kQuotaBytes = 100'000;
  static constexpr size_t kValueBytes = 4000;

  void SetUp() override {
    member_.options.quota_bytes = kQuotaBytes;
    ASSERT_TRUE(member_.Start().ok());
    id_ = member_.server->identity().member_id;
  }

  void Restart() {
    ASSERT_TRUE(member_.backend->Flush().ok());
    member_.Crash();
    ASSERT_TRUE(member_.Start().ok());
  }
  void Fill() {
    while (member_.Put(absl::StrCat("k", keys_), std::string(kValueBytes, 'v')).ok()) ++keys_;
    ASSERT_TRUE(IsRaised());
  }
  void Free(int keys) {
    for (; keys > 0; --keys) ASSERT_TRUE(member_.Delete(absl::StrCat("k", --keys_)).ok());
    ASSERT_TRUE(member_.Compact(member_.server->store().revision()).ok());
  }
  void Propose(AlarmRequest::AlarmAction action, uint64_t id, Proposer proposer) {
    AlarmRequest request;
    request.set_action(action);
    request.set_memberid(id);
    request.set_alarm(etcdserverpb::NOSPACE);
    MemberCore& core = *member_.server;
    core.Propose(
        apply::RequestKind::kAlarm, request.SerializeAsString(),
        [](const absl::Status& status, const base::Reply&) { EXPECT_TRUE(status.ok()); }, proposer);
    member_.Run();
  }
  // The member ends an alarm by itself, so a late entry of it may follow.
  void EndOnce(uint64_t id) {
    Propose(AlarmRequest::ACTIVATE, id, Proposer::kMemberItself);
    ASSERT_FALSE(StaysFor());
  }
  void EndAClientsAlarm(uint64_t id) {
    Propose(AlarmRequest::ACTIVATE, id, Proposer::kMemberItself);
    Propose(AlarmRequest::ACTIVATE, id, Proposer::kAnyone);
    Propose(AlarmRequest::DEACTIVATE, id, Proposer::kMemberItself);
    ASSERT_FALSE(IsRaised());  // as on members of other releases
  }
  bool IsRaised() const { return member_.server->alarms().Active(apply::kAlarmNoSpace); }
  bool StaysFor(absl::Duration time = 3 * kRoomLastsMin) {
    member_.clock.AdvanceBy(time);
    return IsRaised();
  }

  MemberFixture member_;
  uint64_t id_ = 0;
  int keys_ = 0;
};

TEST_F(NoSpaceAlarmTest, EndsOnlyWithAMargin) {
  Fill();
  Free(2);
  EXPECT_TRUE(StaysFor(2 * kRefusalRemembered));
  Free(10);
  EXPECT_TRUE(StaysFor(kRoomLastsMin / 2));
  EXPECT_FALSE(StaysFor());
  EXPECT_TRUE(member_.Put("k", "v").ok());
}

TEST_F(NoSpaceAlarmTest, EndsAfterARestartWithAHigherQuotaOrNone) {
  for (const int64_t quota : {2 * kQuotaBytes, int64_t{-1}}) {
    Fill();
    Restart();
    EXPECT_TRUE(StaysFor());
    member_.options.quota_bytes = quota;
    Restart();
    EXPECT_FALSE(StaysFor());
  }
}

TEST_F(NoSpaceAlarmTest, ARequestThatNeverFitsDoesNotMakeItFlap) {
  const std::string value(kQuotaBytes, 'v');
  for (int i = 0; i < 5; ++i) {
    EXPECT_FALSE(member_.Put("k", value).ok());
    EXPECT_TRUE(StaysFor(kRefusalRemembered / 2));
  }
  EXPECT_FALSE(StaysFor(kRefusalRemembered));
}

TEST_F(NoSpaceAlarmTest, EndsWhenKeysHaveMemoryAgain) {
  ASSERT_TRUE(member_.Put("k", "v").ok());
  const MemoryBudget enough = member_.server->memory().budget();
  MemoryBudget little = enough;
  little.index_bytes_max = 1;
  member_.server->memory().SetBudget(little);
  EXPECT_TRUE(StaysFor());
  const uint64_t index = member_.server->applied_index();
  EXPECT_TRUE(StaysFor());
  EXPECT_EQ(member_.server->applied_index(), index);
  member_.server->memory().SetBudget(enough);
  EXPECT_FALSE(StaysFor());
}

TEST_F(NoSpaceAlarmTest, TheFlagKeepsEveryAlarm) {
  member_.options.auto_disarm_nospace = false;
  Restart();
  Fill();
  Propose(AlarmRequest::ACTIVATE, id_ + 1, Proposer::kMemberItself);
  Free(keys_);
  EXPECT_TRUE(StaysFor());
  EXPECT_EQ(member_.server->alarms().List(apply::kAlarmNoSpace).size(), 2u);
}

TEST_F(NoSpaceAlarmTest, ThatOfAMemberThatHasLeftEndsUnlessAClientRaisedIt) {
  Propose(AlarmRequest::ACTIVATE, id_ + 1, Proposer::kMemberItself);
  EXPECT_FALSE(StaysFor());
  Propose(AlarmRequest::ACTIVATE, id_ + 1, Proposer::kAnyone);
  EXPECT_TRUE(StaysFor());
}

TEST_F(NoSpaceAlarmTest, AClientsAlarmStaysBelowOrAboveTheMembersOwn) {
  for (const bool client_first : {false, true}) {
    Propose(AlarmRequest::ACTIVATE, id_,
            client_first ? Proposer::kAnyone : Proposer::kMemberItself);
    Propose(AlarmRequest::ACTIVATE, id_,
            client_first ? Proposer::kMemberItself : Proposer::kAnyone);
    EXPECT_TRUE(StaysFor());
    Restart();
    EXPECT_TRUE(StaysFor());
    Propose(AlarmRequest::DEACTIVATE, id_, Proposer::kAnyone);
    EXPECT_FALSE(StaysFor());
  }
}

TEST_F(NoSpaceAlarmTest, AClientsAlarmThatALateEntryHasEndedComesBack) {
  EndOnce(id_);
  EndAClientsAlarm(id_);
  EXPECT_TRUE(StaysFor());
  Propose(AlarmRequest::DEACTIVATE, id_, Proposer::kAnyone);

  EndAClientsAlarm(id_);
  Propose(AlarmRequest::DEACTIVATE, id_, Proposer::kAnyone);
  EXPECT_FALSE(StaysFor());
}

// etcdd 0.2 stores a member's alarm as it stores a client's.
TEST_F(NoSpaceAlarmTest, OneOfAnUnknownSenderDoesNotComeBack) {
  Propose(AlarmRequest::ACTIVATE, id_ + 1, Proposer::kAnyone);
  Restart();
  Propose(AlarmRequest::DEACTIVATE, id_ + 1, Proposer::kMemberItself);
  EXPECT_TRUE(member_.server->alarms().lost().empty());
  EXPECT_FALSE(StaysFor());
}

TEST_F(NoSpaceAlarmTest, AnOldOneDoesNotComeBack) {
  EndOnce(id_ + 1);
  EXPECT_FALSE(StaysFor(kEndRemembered));
  EndAClientsAlarm(id_ + 1);
  EXPECT_FALSE(StaysFor());
  EndOnce(id_ + 1);
  EXPECT_FALSE(StaysFor());
}

TEST_F(NoSpaceAlarmTest, AReplayOfTheLogBringsNoneBack) {
  EndOnce(id_);
  EndAClientsAlarm(id_);
  member_.Crash();
  ASSERT_TRUE(member_.Start().ok());
  EXPECT_FALSE(StaysFor());
}

TEST_F(NoSpaceAlarmTest, WhoRaisedItIsNoPartOfTheHash) {
  Propose(AlarmRequest::ACTIVATE, id_, Proposer::kMemberItself);
  const auto hash = mvcc::HashBackend(*member_.backend->NewView());
  Propose(AlarmRequest::ACTIVATE, id_, Proposer::kAnyone);
  EXPECT_EQ(mvcc::HashBackend(*member_.backend->NewView()), hash);
}

}  // namespace
}  // namespace etcdd::server
