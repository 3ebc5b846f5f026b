#include "server/base/disk/disk_budget.h"

#include <cstdint>

#include "gtest/gtest.h"
#include "server/base/disk/volume.h"

namespace etcdd::base {
namespace {

constexpr uint64_t Mebibytes(uint64_t count) { return count << 20; }

// DivideDisk checks its invariants in each of these calls.
void ExpectGrantsToGrow(const DiskDemands& demands) {
  DiskGrants before;
  for (uint64_t free = 0; free < UINT64_MAX / 2; free += free / 16 + 1) {
    const DiskGrants grants = DivideDisk(free, demands);
    for (const auto grant :
         {&DiskGrants::scratch_bytes, &DiskGrants::put_bytes, &DiskGrants::overdraft_bytes,
          &DiskGrants::optional_bytes, &DiskGrants::pinned_bytes, &DiskGrants::copy_bytes,
          &DiskGrants::cleanup_bytes, &DiskGrants::backlog_bytes, &DiskGrants::received_bytes}) {
      ASSERT_GE(grants.*grant, before.*grant) << free;
    }
    before = grants;
  }
}

TEST(DiskBudgetTest, MoreSpaceNeverGrantsLess) {
  for (const uint64_t some : {Mebibytes(0), Mebibytes(3), Mebibytes(5000)}) {
    for (const uint64_t other : {Mebibytes(0), Mebibytes(1), Mebibytes(700)}) {
      ExpectGrantsToGrow({some, other, some, other, some});
    }
  }
}

TEST(DiskBudgetTest, RestoreTestsStopFirstAndTheCleanupLast) {
  EXPECT_EQ(DivideDisk(Mebibytes(256)).scratch_bytes, 0);
  EXPECT_EQ(DivideDisk(Mebibytes(256)).put_bytes, Mebibytes(63));
  EXPECT_EQ(DivideDisk(Mebibytes(4)).put_bytes, 0);
  EXPECT_GT(DivideDisk(Mebibytes(4)).cleanup_bytes, Mebibytes(1));
  EXPECT_EQ(DivideDisk(kDiskBytesToStart).cleanup_bytes, 0);
  EXPECT_EQ(DivideDisk(0).overdraft_bytes, Mebibytes(2));
}

TEST(DiskBudgetTest, OnlyGrowingDataLeavesSpaceForItsDeletion) {
  DiskDemands demands{.delete_bytes = Mebibytes(20)};
  EXPECT_EQ(DivideDisk(Mebibytes(72), demands).put_bytes, Mebibytes(17));
  demands.grown_bytes = Mebibytes(100);
  EXPECT_EQ(DivideDisk(Mebibytes(72), demands).put_bytes, 0);
  EXPECT_EQ(DivideDisk(Mebibytes(76), demands).put_bytes, Mebibytes(1));
}

TEST(DiskBudgetTest, AStepOfTheCleanupKeepsItsGrantWhileItWrites) {
  DiskDemands demands{.memtable_bytes = Mebibytes(16)};
  EXPECT_EQ(DivideDisk(Mebibytes(100), demands).cleanup_bytes, Mebibytes(60));
  demands.step_written_bytes = Mebibytes(50);
  EXPECT_EQ(DivideDisk(Mebibytes(50), demands).cleanup_bytes, Mebibytes(60));
  EXPECT_LT(DivideDisk(Mebibytes(30), demands).cleanup_bytes, demands.step_written_bytes);
}

TEST(DiskBudgetTest, StalledReadersMayDoubleTheFilesIfTheDiskHasSpace) {
  const DiskDemands large{.live_bytes = Mebibytes(900)};
  EXPECT_EQ(DivideDisk(UINT64_MAX).pinned_bytes, Mebibytes(128));
  EXPECT_EQ(DivideDisk(UINT64_MAX, large).pinned_bytes, large.live_bytes);
  EXPECT_EQ(DivideDisk(Mebibytes(50), large).pinned_bytes, Mebibytes(50));
}

TEST(DiskBudgetTest, AnUnknownDiskLimitsNoWriter) {
  const DiskGrants grants = DivideDisk(UINT64_MAX, {.step_written_bytes = Mebibytes(64)});
  EXPECT_GT(grants.put_bytes, uint64_t{1} << 50);
  EXPECT_GT(grants.cleanup_bytes, uint64_t{1} << 50);
  EXPECT_EQ(VolumeFreeBytes("/proc"), UINT64_MAX);
}

TEST(DiskBudgetTest, AMissingDirectoryIsOnTheDiskOfItsParent) {
  EXPECT_NE(VolumeFreeBytes(::testing::TempDir() + "/not/there"), UINT64_MAX);
}

}  // namespace
}  // namespace etcdd::base
