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
      usage_.history.bytes += bytes;
      samples_.Add(now_ += absl::Seconds(1), usage_);
    }
  }
  // Each second creates a key that takes so much memory, and deletes it.
  void CreateAndDelete(int seconds, uint64_t index_bytes) {
    for (; seconds > 0; --seconds) {
      usage_.history.index_bytes += index_bytes;
      usage_.index_bytes += index_bytes;
      Rewrite(1, 10, 2);
    }
  }
  static MemberSize WithKeyMemory(uint64_t id, uint64_t bytes) { return {id, 1, 0, bytes}; }
  // The decision for one member that does not compress; 0: none.
  int64_t Decide() { return Decide({{1, usage_.all_bytes, kQuota}}); }
  int64_t Decide(const std::vector<MemberSize>& members) {
    limits_ = UpdateLimits(limits_, members, usage_);
    early_ = DecideEarlyCompaction(samples_, limits_, role_);
    return early_ ? early_->revision : 0;
  }

  CompactorRole role_ = CompactorRole::kLeader;
  std::vector<HistoryLimit> limits_;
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

TEST_F(HistoryPlanTest, HistoryGoesBesideLiveDataThatCompressesWell) {
  usage_.all_bytes = uint64_t{20} * 650'000;
  Rewrite(400, 400);
  EXPECT_GT(Decide({{1, 650'000 + usage_.history.bytes, kQuota}}), 0);
}

TEST_F(HistoryPlanTest, TheFullestMemberDecides) {
  Rewrite(1500, 1000);
  const MemberSize compresses{1, 500'000, kQuota};
  const MemberSize without_quota{2, 1'500'000, 0};
  EXPECT_EQ(Decide({compresses, without_quota}), 0);
  EXPECT_NEAR(static_cast<double>(Decide({compresses, {3, 500'000, 500'000}})), 450, 1);
  EXPECT_EQ(early_->limit.member_id, 3U);
}

TEST_F(HistoryPlanTest, ASizeFromBeforeACompactionDoesNotCount) {
  Rewrite(700, 1000);
  EXPECT_EQ(Decide({{1, 900'000, kQuota}}), 0);
}

TEST_F(HistoryPlanTest, HistoryWithoutSamplesIsAsOldAsTheStart) {
  usage_ = {.revision = 900, .compact_revision = 100, .all_bytes = 800'000, .history = {800'000}};
  Rewrite(300, 0, 0);
  EXPECT_EQ(Decide(), 0);
  Rewrite(1, 0, 0);
  EXPECT_NEAR(static_cast<double>(Decide()), 200, 1);
}

TEST_F(HistoryPlanTest, ItGoesOnAfterACompaction) {
  Rewrite(750, 1000);
  usage_ = {.revision = 750, .compact_revision = 50, .all_bytes = 700'000, .history = {700'000}};
  Rewrite(60, 1000);
  EXPECT_NEAR(static_cast<double>(Decide()), 110, 2);
}

TEST_F(HistoryPlanTest, FewSamplesStayWithoutCompactions) {
  Rewrite(100'000, 1);
  Rewrite(100'000, 0, 0);
  EXPECT_LE(samples_.old().size(), kOldSamplesMax);
  EXPECT_NEAR(static_cast<double>(Decide({{1, 100'000, 100'000}})), 30'000, 100);
}

TEST_F(HistoryPlanTest, LittleHistoryGoesIfEvenLessIsFree) {
  usage_.all_bytes = 990'000;
  Rewrite(900, 10);
  EXPECT_EQ(Decide(), 600);
}

TEST_F(HistoryPlanTest, AFollowerBeginsLater) {
  role_ = CompactorRole::kFollower;
  Rewrite(779, 1000);
  EXPECT_EQ(Decide(), 0);
  Rewrite(2, 1000);
  EXPECT_NEAR(static_cast<double>(Decide()), 81, 1);
}

TEST_F(HistoryPlanTest, TheSmallestMemoryForKeysDecides) {
  const std::vector<MemberSize> members = {WithKeyMemory(1, 0), WithKeyMemory(2, 1'000'000),
                                           WithKeyMemory(3, 2'000'000)};
  CreateAndDelete(749, 1000);
  EXPECT_EQ(Decide(members), 0);
  CreateAndDelete(1, 1000);
  EXPECT_NEAR(static_cast<double>(Decide(members)), 100, 2);
  EXPECT_EQ(early_->limit.kind, HistoryLimit::Kind::kKeyMemory);
  EXPECT_EQ(early_->limit.member_id, 2U);
}

TEST_F(HistoryPlanTest, LeasesLeaveLessMemoryForHistory) {
  usage_.lease_bytes = 400'000;
  CreateAndDelete(400, 1000);
  EXPECT_NEAR(static_cast<double>(Decide({WithKeyMemory(1, 1'000'000)})), 200, 2);
}

TEST_F(HistoryPlanTest, LiveKeysAloneCauseNoCompaction) {
  usage_ = {.history = {}, .index_bytes = 1'100'000};
  Rewrite(400, 0);
  EXPECT_EQ(Decide({WithKeyMemory(1, 1'000'000)}), 0);
}

TEST_F(HistoryPlanTest, HistoryStaysIfItTakesLittleMemoryBesideLiveKeys) {
  usage_.index_bytes = 800'000;
  CreateAndDelete(1000, 10);
  EXPECT_EQ(Decide({WithKeyMemory(1, 1'000'000)}), 0);
}

TEST_F(HistoryPlanTest, OneCompactionFreesADeleteForAMemberThatRefusesKeys) {
  Rewrite(1, 0);
  usage_.index_bytes = usage_.history.index_bytes = 1'010'000;
  Rewrite(1, 0, /*revisions=*/1000);
  Rewrite(300, 0, 0);
  EXPECT_EQ(Decide({WithKeyMemory(1, 1'000'000)}), usage_.revision);
}

TEST_F(HistoryPlanTest, ItCompactsAfterAnOldDeleteSinceTheRevisionOfACompactionStays) {
  Rewrite(1, 0);
  usage_.index_bytes = usage_.history.index_bytes = 400'000;
  Rewrite(1, 0);
  const int64_t deletion = usage_.revision;
  Rewrite(1, 0);
  Rewrite(300, 0, 0);
  for (const uint64_t bytes : {800'000, 1'010'000}) {
    usage_.index_bytes = bytes;
    Rewrite(1, 0);
    EXPECT_EQ(Decide({WithKeyMemory(1, 1'000'000)}), deletion + 1);
  }
}

TEST_F(HistoryPlanTest, TheLimitsOfAMemberThatIsDownCountUntilItIsRemoved) {
  CreateAndDelete(100, 1000);
  EXPECT_EQ(Decide({{1, usage_.all_bytes, kQuota, 200'000}}), 0);
  CreateAndDelete(400, 1000);
  const MemberSize down{1};
  EXPECT_EQ(Decide({down}), 400);
  EXPECT_EQ(limits_.size(), 2U);
  EXPECT_EQ(Decide({WithKeyMemory(2, 0)}), 0);
}

// The checks of a cluster from `init` are so far apart that most of them follow a compaction.
TEST_F(HistoryPlanTest, ItKeepsUpWhenEachCheckFollowsACompaction) {
  constexpr uint64_t kBytes = 2000;
  for (int check = 0; check < 1000; ++check) {
    usage_.revision += 5;
    usage_.all_bytes = kBytes * static_cast<uint64_t>(usage_.revision - usage_.compact_revision);
    usage_.history.bytes = usage_.all_bytes;
    ASSERT_LT(usage_.all_bytes, kQuota * 8 / 10) << check;
    samples_.Add(now_ += absl::Seconds(5), usage_);
    if (check % 2 == 0 && Decide() > 0) usage_.compact_revision = early_->revision;
  }
  EXPECT_GT(usage_.all_bytes, kQuota * 69 / 100);
}

}  // namespace
}  // namespace etcdd::server
