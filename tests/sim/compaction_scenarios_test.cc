// Members that compact early, because history fills the quota of one of them.

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/daemon/upkeep.h"
#include "server/lifecycle/run_parts.h"
#include "server/member/status/overview.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class AttachedCompactor : public Attachment {
 public:
  AttachedCompactor(SimMember* member, base::Strand* background)
      : member_(member),
        compactor_(server::NewAutoCompactor(
            member->settings().flags, &member->server(), &member->server().maintenance(),
            &member->server().overview().facts(), &member->disk(), background)) {
    StartWhenReady();
  }
  void SetPaused(bool /*paused*/) override {}  // it runs on the member's strand

 private:
  void StartWhenReady() {
    if (member_->ready()) return compactor_->Start();
    member_->strand().PostAfter(absl::Milliseconds(10),
                                lifetime_.Guard([this] { StartWhenReady(); }));
  }

  SimMember* const member_;
  const std::unique_ptr<server::AutoCompactor> compactor_;
  base::Lifetime lifetime_;
};

class CompactionScenario : public Scenario {
 protected:
  static constexpr int64_t kQuotaBytes = 2 << 20;
  static constexpr int64_t kValueBytes = 4000;
  static constexpr absl::Duration kRetentionMin = absl::Seconds(20);

  // Only the first member has the small quota.
  void StartCompacting() {
    Start(3, [this](MemberSettings* settings) {
      settings->flags.quota_backend_bytes = settings->index == 0 ? kQuotaBytes : 0;
      settings->flags.auto_compaction_retention_min = kRetentionMin;
      settings->adjust_parts = [this, index = settings->index](server::RunParts* parts) {
        backgrounds_[index] = parts->server.background;
      };
      settings->attach = [this](SimMember* own) {
        return std::make_unique<AttachedCompactor>(own, backgrounds_.at(own->index()));
      };
    });
  }
  // So many quotas, at a pace that fills 60 % of one in the minimum retention.
  bool WriteQuotas(double quotas) {
    return Write(static_cast<int>(quotas * kQuotaBytes / kValueBytes), 20, absl::Milliseconds(64));
  }
  void RestartAll(CrashKind kind, absl::Duration wall_jump) {
    for (int index = 0; index < 3; ++index) Crash(&member(index), kind);
    for (int index = 0; index < 3; ++index) member(index).clock().JumpWall(wall_jump);
    for (int index = 0; index < 3; ++index) Restart(&member(index));
    Leader();
  }
  void Lead(SimMember* next) {
    if (Leader() != next) {
      ASSERT_EQ(MoveLeader(Leader(), IdOf(next)), absl::OkStatus());
    }
  }
  // Returns false at the first put that fails. No young revision may be compacted.
  bool Write(int puts, int keys, absl::Duration pause) {
    for (; puts > 0; --puts) {
      const std::string key = absl::StrCat("k", ++sent_ % keys);
      const Operation put =
          sim_->Ask(Leader(), Client::Put(key, absl::StrCat(sent_, std::string(kValueBytes, 'v'))));
      if (put.result != Result::kOk) return false;
      written_at_[put.revision] = put.call;
      RunFor(pause);
      const auto oldest = written_at_.find(Leader()->server().store().compact_revision());
      if (oldest != written_at_.end()) {
        EXPECT_GE(Now() - oldest->second, kRetentionMin);
      }
    }
    return true;
  }
  bool HasAlarm() { return Leader()->server().alarms().Active(apply::kAlarmNoSpace); }

  std::map<int, base::Strand*> backgrounds_;  // by the member's index
  int sent_ = 0;
  std::map<int64_t, absl::Duration> written_at_;
};

TEST_F(CompactionScenario, TenQuotasOfHistoryFitWhoeverLeads) {
  StartCompacting();
  for (int round = 0; round < 10; ++round) {
    ASSERT_TRUE(Write(kQuotaBytes / kValueBytes, 100, absl::Milliseconds(100))) << sent_;
    EXPECT_GT(member(0).server().quota().used_bytes(), kQuotaBytes * 6 / 10);
    SimMember* const leader = Leader();
    if (round % 2 == 0) {
      ASSERT_EQ(MoveLeader(leader, IdOf(Follower(round / 2 % 2))), absl::OkStatus());
    } else {
      Crash(leader);
      Leader(leader);
      Restart(leader);
    }
  }
  EXPECT_FALSE(HasAlarm());
  Finish();
}

TEST_F(CompactionScenario, ItGoesOnWhenAllMembersRestartAndTheirClocksJump) {
  StartCompacting();
  ASSERT_TRUE(WriteQuotas(1));
  for (const CrashKind kind : {CrashKind::kKill, CrashKind::kPowerOff}) {
    for (const absl::Duration jump : {absl::Hours(24), -absl::Hours(24)}) {
      RestartAll(kind, jump);
      ASSERT_TRUE(WriteQuotas(1)) << sent_;
    }
  }
  Finish();
}

TEST_F(CompactionScenario, RestartsAndAClockThatJumpsAheadMakeNoHistoryOlder) {
  StartCompacting();
  ASSERT_TRUE(Write(kQuotaBytes / kValueBytes * 85 / 100, 20, absl::Milliseconds(5)));
  RestartAll(CrashKind::kPowerOff, absl::Hours(24));
  const absl::Duration first_put = written_at_.begin()->second;
  ASSERT_LT(Now() - first_put, kRetentionMin / 2);
  ASSERT_TRUE(RunUntil(2 * kRetentionMin,
                       [this] { return member(0).server().store().compact_revision() > 1; }));
  EXPECT_GE(Now() - first_put, kRetentionMin);
  Finish();
}

TEST_F(CompactionScenario, FollowersCompactForALeaderThatKnowsNoAges) {
  StartCompacting();
  SimMember* const returning = &member(1);
  Lead(&member(2));
  Crash(returning);
  ASSERT_TRUE(WriteQuotas(2));
  Restart(returning);
  ASSERT_TRUE(RunUntil(kRetentionMin / 4, [returning] { return returning->ready(); }));
  Lead(returning);
  EXPECT_TRUE(WriteQuotas(1)) << sent_;
  Finish();
}

TEST_F(CompactionScenario, AFastWriterRaisesTheAlarmUntilItsHistoryIsOldEnough) {
  StartCompacting();
  EXPECT_FALSE(Write(2 * kQuotaBytes / kValueBytes, 100, absl::Milliseconds(5)));
  EXPECT_TRUE(HasAlarm());
  EXPECT_LE(Leader()->server().store().compact_revision(), 0);
  EXPECT_TRUE(RunUntil(3 * kRetentionMin, [this] { return !HasAlarm(); }));
  Finish();
}

TEST_F(CompactionScenario, LiveDataStillRaisesTheAlarm) {
  StartCompacting();
  EXPECT_FALSE(Write(2 * kQuotaBytes / kValueBytes, 10'000, absl::Milliseconds(100)));
  RunFor(3 * kRetentionMin);
  EXPECT_TRUE(HasAlarm());
  EXPECT_LE(Leader()->server().store().compact_revision(), 0);
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
