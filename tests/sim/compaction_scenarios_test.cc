// Leaders that compact early, because history fills the quota of a member.

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/daemon/upkeep.h"
#include "server/member/status/overview.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class AttachedCompactor : public Attachment {
 public:
  explicit AttachedCompactor(SimMember* member)
      : compactor_(server::NewAutoCompactor(member->settings().flags, &member->server(),
                                            &member->server().maintenance(),
                                            &member->server().overview().facts())) {
    compactor_->Start();
  }
  void SetPaused(bool /*paused*/) override {}  // it runs on the member's strand

 private:
  const std::unique_ptr<server::AutoCompactor> compactor_;
};

class CompactionScenario : public Scenario {
 protected:
  static constexpr int64_t kQuotaBytes = 2 << 20;
  static constexpr int64_t kValueBytes = 4000;
  static constexpr absl::Duration kRetentionMin = absl::Seconds(20);

  // Only the first member has the small quota.
  void StartCompacting() {
    Start(3, [](MemberSettings* settings) {
      settings->flags.quota_backend_bytes = settings->index == 0 ? kQuotaBytes : 0;
      settings->flags.auto_compaction_retention_min = kRetentionMin;
      settings->attach = [](SimMember* own) { return std::make_unique<AttachedCompactor>(own); };
    });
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
