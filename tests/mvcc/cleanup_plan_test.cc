#include "mvcc/backend/cleanup_plan.h"

#include <cstdint>
#include <sstream>
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace etcdd::mvcc {
namespace {

constexpr uint64_t kMiB = 1 << 20;

// Recorded from a member whose values of 3 KB were overwritten at its disk's limit. Columns: level,
// file number, files, first record, last key, has deletions; then the KiB of bytes, merge_bytes,
// garbage_bytes and unmerged_garbage_bytes.
constexpr char kWhileLoading[] = R"(
6   9 1 0000002.000 0000343.031 0 32478 32478     0     0
0  11 1 0000344.000 0000679.031 0 31927 31927     0     0)";
constexpr char kAfterTheFirstCompaction[] = R"(
6   9 1 0000002.000 0000343.031 0 32478 28111     0  4367
6  11 1 0000344.000 0000679.031 0 31927 27572     0  4354
6  13 1 0000680.000 0001015.031 0 31927 27613     0  4313
6  15 1 0001016.000 0001360.031 0 32782 28388     0  4393
6  17 1 0001361.000 0001398.031 0  3611  3134     0   477
6  19 1 0001399.000 0001744.031 0 32877 28516     0  4360
6  21 1 0001745.000 0001765.031 0  1960  1675     0   284
0  24 1 0001766.000 0002109.031 0 32686 31238     0  1447
0  26 1 0002110.000 0002373.031 1 25152 25152     0    54)";
constexpr char kFallingBehind[] = R"(
6   9 1 0000002.000 0000343.031 0 32478  5642 23298  3538
6  11 1 0000344.000 0000679.031 0 31927  5626 22843  3457
6  13 1 0000680.000 0001015.031 0 31927  5614 22733  3578
6  15 1 0001016.000 0001360.031 0 32782  5746 23311  3723
6  17 1 0001361.000 0001398.031 0  3611   646  2553   412
6  19 1 0001399.000 0001744.031 0 32877  5936 23338  3602
6  21 1 0001745.000 0001765.031 0  1960   329  1388   243
6  35 1 0001766.000 0002109.030 0 22962  6467 12608  3886
5  50 1           - 0002373.029 1   336   336   336     0
6  38 1 0002110.000 0002373.031 0 20783  5914 11414  3453
6  51 1 0002374.002 0002786.031 0 17922 11190     0  6731
6  52 1 0002787.000 0002797.031 0   520   351     0   169
6  55 1 0002798.002 0003132.031 0 17987 11208     0  6778
6  56 1 0003133.002 0003471.031 0 22158 13599     0  8558
6  57 1 0003472.000 0003760.031 0 22644 13953     0  8691
5  58 1 0003761.000 0004190.031 0 39844 25636     0 14208
0  48 1 0004191.000 0004272.031 0  7792  5661     0  2130
0  53 1 0004273.000 0004608.031 0 31926 26122     0  5803
0  59 1 0004609.001 0004939.031 1 30768 30768     0   175
0  61 1 0004940.000 0004980.031 0  3896  3896     0     0)";

CleanupState Recorded(const char* text) {
  CleanupState state{.quota_bytes = 320 * kMiB, .disk_bytes = 760 * kMiB};
  std::istringstream lines(text);
  TableState table;
  std::string first;
  while (lines >> table.level >> table.oldest_file >> table.files >> first >> table.last_key >>
         table.has_deletions) {
    for (uint64_t* bytes :
         {&table.bytes, &table.merge_bytes, &table.garbage_bytes, &table.unmerged_garbage_bytes}) {
      lines >> *bytes;
      *bytes <<= 10;
    }
    table.first_record = first;
    if (first == "-") table.first_record.reset();
    state.tables.push_back(table);
  }
  return state;
}

// Tables of the last level, all alike.
CleanupState Even(uint64_t tables, uint64_t live_bytes, uint64_t garbage_bytes) {
  CleanupState state{.quota_bytes = 2048 * kMiB, .disk_bytes = 5000 * kMiB};
  for (uint64_t i = 0; i < tables; ++i) {
    const std::string key = std::to_string(1000 + i);
    state.tables.push_back({.oldest_file = i + 1,
                            .first_record = key,
                            .last_key = key,
                            .bytes = live_bytes + garbage_bytes,
                            .garbage_bytes = garbage_bytes});
  }
  return state;
}

CleanupStep StepOf(const CleanupState& state) { return PlanCleanup(state).step.value(); }

TEST(CleanupPlanTest, NewRecordsMoveDownWithoutBeingWritten) {
  const CleanupStep step = StepOf(Recorded(kWhileLoading));
  EXPECT_EQ(step.kind, CleanupStep::kMergeRecords);
  EXPECT_EQ(step.last, "0000679.031");
  EXPECT_EQ(step.written_bytes, 0u);
}

TEST(CleanupPlanTest, AMergeKeepsDeletionsAwayFromOldRecords) {
  const CleanupStep step = StepOf(Recorded(kAfterTheFirstCompaction));
  EXPECT_EQ(step.kind, CleanupStep::kMergeRecords);
  EXPECT_GT(step.first, "0001765.031");
  EXPECT_LE(step.first, "0001766.000");
  EXPECT_EQ(step.cuts.front(), step.first);
  EXPECT_EQ(step.written_bytes / kMiB, 55u);
}

TEST(CleanupPlanTest, TheCheapestRewriteGoesBeforeALargeMerge) {
  CleanupState state = Recorded(kFallingBehind);
  EXPECT_EQ(StepOf(state).kind, CleanupStep::kRewrite);
  EXPECT_EQ(StepOf(state).last, "0000343.031");
  state.disk_bytes = 100 * kMiB;  // level 0 would outgrow that
  EXPECT_EQ(StepOf(state).kind, CleanupStep::kMergeRecords);
}

TEST(CleanupPlanTest, ATableStaysAsItIsOnlyIfItsGrowthWouldFillTheQuota) {
  CleanupState state = Even(3, kMiB / 8, kMiB);
  state.tables[1].growth_bytes = kMiB;
  state.defragment_up_to = 3;
  KeepGrowingTables(GrownBytesMax(2 * kMiB), /*newer_bytes=*/0, &state.tables);
  EXPECT_EQ(StepOf(state).written_bytes, kMiB + 3 * kMiB / 8);
  KeepGrowingTables(GrownBytesMax(3 * kMiB / 2), /*newer_bytes=*/0, &state.tables);
  EXPECT_EQ(StepOf(state).last, "1000");
  state.tables[0].garbage_bytes = 0;
  EXPECT_GT(StepOf(state).first, "1001");
  state.tables[2].garbage_bytes = 0;
  EXPECT_FALSE(PlanCleanup(state).step.has_value());
  EXPECT_EQ(state.tables[1].live_bytes(), kMiB / 8);
}

TEST(CleanupPlanTest, ASmallGrowthDoesNotFillTheQuotaEither) {
  CleanupState state = Even(1, 99 * kMiB, kMiB);
  state.tables[0].growth_bytes = kMiB;
  state.defragment_up_to = 1;
  KeepGrowingTables(GrownBytesMax(100 * kMiB), /*newer_bytes=*/0, &state.tables);
  EXPECT_FALSE(PlanCleanup(state).step.has_value());
}

TEST(CleanupPlanTest, WritesThatAreNotFlushedLeaveLessSpaceForGrowth) {
  CleanupState state = Even(1, kMiB, kMiB);
  state.tables[0].growth_bytes = 4 * kMiB;
  KeepGrowingTables(GrownBytesMax(8 * kMiB), /*newer_bytes=*/kMiB, &state.tables);
  EXPECT_FALSE(state.tables[0].is_kept);
  KeepGrowingTables(GrownBytesMax(8 * kMiB), /*newer_bytes=*/3 * kMiB, &state.tables);
  EXPECT_TRUE(state.tables[0].is_kept);
}

TEST(CleanupPlanTest, AStepThatDoesNotFitHoldsUpNoOther) {
  CleanupState state = Recorded(kFallingBehind);
  state.disk_bytes = 2 * kMiB;
  EXPECT_EQ(StepOf(state).last, "0001765.031");
  state.disk_bytes = 0;
  const CleanupPlan plan = PlanCleanup(state);
  EXPECT_FALSE(plan.step.has_value());
  EXPECT_TRUE(plan.awaits_disk_space);
  EXPECT_EQ(plan.pressure.PutBytesPerSecondMax(), UINT64_MAX);
}

TEST(CleanupPlanTest, PacingEndsBeforePutsAreSlowed) {
  EXPECT_EQ(PlanCleanup(Recorded(kAfterTheFirstCompaction)).pressure.PacedShare(), 1);
  GarbagePressure pressure = PlanCleanup(Recorded(kFallingBehind)).pressure;
  EXPECT_NEAR(pressure.PacedShare(), 0.35, 0.05);
  EXPECT_EQ(pressure.PutBytesPerSecondMax(), UINT64_MAX);
  pressure.used_bytes = pressure.limit_bytes - 20 * kMiB;
  EXPECT_EQ(pressure.PacedShare(), 0);
  EXPECT_EQ(pressure.PutBytesPerSecondMax(), 10 * kMiB);
  pressure.used_bytes *= 2;
  EXPECT_EQ(pressure.PutBytesPerSecondMax(), kMiB);
}

TEST(CleanupPlanTest, AFullStoreLeavesLittleGarbageAlone) {
  EXPECT_FALSE(PlanCleanup(Even(100, 20 * kMiB, 5 * kMiB)).step.has_value());
}

TEST(CleanupPlanTest, GarbageNeverRestsAtTheLimitOrAtTheSizeOfTheData) {
  EXPECT_EQ(StepOf(Even(100, 20 * kMiB, 15 * kMiB)).kind, CleanupStep::kRewrite);
  EXPECT_EQ(StepOf(Even(3, 20 * kMiB, 20 * kMiB)).kind, CleanupStep::kRewrite);
}

TEST(CleanupPlanTest, ALargeCompactionDoesNotSlowPuts) {
  EXPECT_EQ(PlanCleanup(Even(100, kMiB, 19 * kMiB)).pressure.PutBytesPerSecondMax(), UINT64_MAX);
}

TEST(CleanupPlanTest, AShortDiskMakesLessGarbageWorthARewrite) {
  for (const uint64_t percent : {2, 10}) {
    CleanupState state = Even(100, 20 * kMiB, 20 * kMiB * percent / 100);
    state.disk_bytes = 50 * kMiB;
    EXPECT_EQ(PlanCleanup(state).step.has_value(), percent == 10);
  }
}

TEST(CleanupPlanTest, WhatAViewNeedsCausesNoWork) {
  CleanupState state = Even(200, 30 * kMiB, 0);
  for (TableState& table : state.tables) table.pinned_garbage_bytes = table.bytes;
  EXPECT_FALSE(PlanCleanup(state).step.has_value());
}

TEST(CleanupPlanTest, ManySmallTablesAreJoined) {
  EXPECT_FALSE(PlanCleanup(Even(15, 1000, 0)).step.has_value());
  EXPECT_EQ(StepOf(Even(16, 1000, 0)).written_bytes, 16'000u);
}

TEST(CleanupPlanTest, ADefragmentationTakesAnyGarbageOfOlderFiles) {
  CleanupState state = Even(3, 20 * kMiB, 1);
  state.tables[0].garbage_bytes = 0;
  state.defragment_up_to = 1;
  EXPECT_FALSE(PlanCleanup(state).step.has_value());
  state.defragment_up_to = 2;
  EXPECT_EQ(StepOf(state).last, "1001");
}

TEST(CleanupPlanTest, ATableWithTooManyValuesIsSplitFirst) {
  CleanupState state = Even(1, 500 * kMiB, 500 * kMiB);
  state.tables[0].split_keys = {"05"};
  EXPECT_EQ(StepOf(state).kind, CleanupStep::kSplit);
  EXPECT_THAT(StepOf(state).cuts, ::testing::Contains("05"));
}

}  // namespace
}  // namespace etcdd::mvcc
