#include "server/upkeep/history_plan.h"

#include <cstdint>
#include <optional>
#include <vector>

#include "gtest/gtest.h"

namespace etcdd::server {
namespace {

class HistoryPlanTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kQuota = 1'000'000;

  // Each second replaces so many pairs, with so many bytes in all.
  void Rewrite(int seconds, uint64_t bytes, int64_t revisions = 1) {
    for (; seconds > 0; --seconds) {
      usage_.revision += revisions;
      usage_.all_bytes += bytes;
      usage_.history_bytes += bytes;
      samples_.Add(now_ += absl::Seconds(1), usage_);
    }
  }
  // The decision for one member that does not compress; 0: none.
  int64_t Decide() { return Decide({{1, usage_.all_bytes, kQuota}}); }
  int64_t Decide(const std::vector<MemberSize>& members) {
    early_ = DecideEarlyCompaction(samples_, members);
    return early_ ? early_->revision : 0;
  }

  absl::Duration now_;
  HistoryUsage usage_;
  HistorySamples samples_{absl::Seconds(300)};
  std::optional<EarlyCompaction> early_;
};

TEST_F(HistoryPlanTest, ItKeepsAsMuchAsFits) {
  Rewrite(749, 1000);
  EXPECT_EQ(Decide(), 0);
  Rewrite(1, 1000);
  EXPECT_NEAR(static_cast<double>(Decide()), 50, 1);
  EXPECT_LE(early_->kept, absl::Seconds(700));
  EXPECT_GE(early_->kept, absl::Seconds(695));
}

TEST_F(HistoryPlanTest, ItKeepsTheMinimumAlsoWhenThatDoesNotFit) {
  Rewrite(300, 3000);
  EXPECT_EQ(Decide(), 0);
  Rewrite(10, 3000);
  EXPECT_EQ(Decide(), 10);
  EXPECT_EQ(early_->kept, absl::Seconds(300));
}

TEST_F(HistoryPlanTest, ItCountsBytesAndNotRevisions) {
  Rewrite(100, 1000);
  Rewrite(660, 1000, /*revisions=*/500);
  EXPECT_NEAR(static_cast<double>(Decide()), 60, 1);
}

TEST_F(HistoryPlanTest, ItLeavesLittleHistoryBesideMuchLiveData) {
  usage_.all_bytes = 900'000;
  Rewrite(1000, 10);
  EXPECT_EQ(Decide(), 0);
  Rewrite(2000, 10);
  EXPECT_EQ(Decide(), 2700);
}

TEST_F(HistoryPlanTest, TheFullestMemberDecides) {
  Rewrite(1500, 1000);
  const MemberSize compresses{1, 500'000, kQuota};
  const MemberSize without_quota{2, 1'500'000, 0};
  EXPECT_EQ(Decide({compresses, without_quota}), 0);
  EXPECT_NEAR(static_cast<double>(Decide({compresses, {3, 500'000, 500'000}})), 450, 1);
  EXPECT_EQ(early_->member.member_id, 3U);
}

TEST_F(HistoryPlanTest, ASizeFromBeforeACompactionDoesNotCount) {
  Rewrite(700, 1000);
  EXPECT_EQ(Decide({{1, 900'000, kQuota}}), 0);
}

TEST_F(HistoryPlanTest, HistoryFromBeforeTheStartIsAsOldAsTheStart) {
  usage_ = {
      .revision = 900, .compact_revision = 100, .all_bytes = 800'000, .history_bytes = 800'000};
  Rewrite(300, 0, 0);
  EXPECT_EQ(Decide(), 0);
  Rewrite(1, 0, 0);
  EXPECT_NEAR(static_cast<double>(Decide()), 200, 1);
}

TEST_F(HistoryPlanTest, ItGoesOnAfterACompaction) {
  Rewrite(750, 1000);
  usage_ = {
      .revision = 750, .compact_revision = 50, .all_bytes = 700'000, .history_bytes = 700'000};
  Rewrite(60, 1000);
  EXPECT_NEAR(static_cast<double>(Decide()), 110, 2);
}

TEST_F(HistoryPlanTest, FewSamplesStayWithoutCompactions) {
  Rewrite(100'000, 1);
  Rewrite(100'000, 0, 0);
  EXPECT_LT(samples_.old().size(), 3000U);
}

}  // namespace
}  // namespace etcdd::server
