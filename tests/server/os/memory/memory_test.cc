// What memory there is, how it is divided, and who gives way when it runs short.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "server/os/memory/control_groups.h"
#include "server/os/memory/cpu_quota.h"
#include "server/os/memory/memory_budget.h"
#include "server/os/memory/memory_limit.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::server {
namespace {

constexpr uint64_t kMiB = uint64_t{1} << 20;
constexpr uint64_t kGiB = uint64_t{1} << 30;

// --- The limit -----------------------------------------------------------------------------------

constexpr char kV1Mounts[] =
    "31 22 0:28 / /sys/fs/cgroup rw,relatime - tmpfs tmpfs rw,mode=755\n"
    "32 31 0:29 / /sys/fs/cgroup/cpu rw,relatime shared:4 - cgroup cgroup rw,cpu\n"
    "35 31 0:32 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory\n"
    "41 31 0:38 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw\n";
constexpr char kV2Mounts[] =
    "24 1 0:22 / /proc rw,nosuid - proc proc rw\n"
    "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:9 master:2 - cgroup2 cgroup2 rw,nsdelegate\n";

class MemoryLimitTest : public ::testing::Test {
 protected:
  MemoryLimitTest() { Write("/proc/meminfo", "MemTotal:       16777216 kB\nMemFree:  1 kB\n"); }

  void Write(const std::string& path, const std::string& text) {
    ASSERT_TRUE(fs_.CreateDirs(path.substr(0, path.rfind('/'))).ok());
    auto file = fs_.Open(path, base::OpenMode::kTruncate);
    ASSERT_TRUE(file.ok()) << file.status();
    ASSERT_TRUE((*file)->WriteAt(0, text).ok());
  }
  void Process(const std::string& cgroup, const std::string& mounts) {
    Write("/proc/self/cgroup", cgroup);
    Write("/proc/self/mountinfo", mounts);
  }

  testing::FaultFileSystem fs_;
};

TEST_F(MemoryLimitTest, WithoutGroupsItIsAPartOfTheMachine) {
  const MemoryLimit limit = FindMemoryLimit(fs_);
  EXPECT_EQ(limit.bytes, 12 * kGiB);
  EXPECT_EQ(limit.source, "/proc/meminfo");
}

TEST_F(MemoryLimitTest, NothingCanBeFoundOutWithoutProc) {
  EXPECT_EQ(FindMemoryLimit(*std::make_unique<testing::FaultFileSystem>()).bytes, 0);
}

TEST_F(MemoryLimitTest, V1GroupBelowTheMount) {
  Process("5:devices:/\n4:memory:/system/etcdd\n0::/\n", kV1Mounts);
  Write("/sys/fs/cgroup/memory/system/etcdd/memory.limit_in_bytes", "536870912\n");
  Write("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
  const MemoryLimit limit = FindMemoryLimit(fs_);
  EXPECT_EQ(limit.bytes, 512 * kMiB);
  EXPECT_EQ(limit.source, "/sys/fs/cgroup/memory/system/etcdd/memory.limit_in_bytes");
}

TEST_F(MemoryLimitTest, GroupsAboveCountAsWell) {
  Process("4:memory:/pod/etcdd/inner\n", kV1Mounts);
  Write("/sys/fs/cgroup/memory/pod/etcdd/inner/memory.limit_in_bytes", "9223372036854771712\n");
  Write("/sys/fs/cgroup/memory/pod/etcdd/memory.limit_in_bytes", "2147483648\n");
  Write("/sys/fs/cgroup/memory/pod/memory.limit_in_bytes", "1073741824\n");
  EXPECT_EQ(FindMemoryLimit(fs_).bytes, kGiB);
  // Also those that only the kernel knows of.
  Write("/sys/fs/cgroup/memory/pod/etcdd/inner/memory.stat",
        "cache 12\nhierarchical_memory_limit 268435456\ntotal_cache 5\n");
  EXPECT_EQ(FindMemoryLimit(fs_).bytes, 256 * kMiB);
}

TEST_F(MemoryLimitTest, NoLimitIsNone) {
  Process("4:memory:/\n", kV1Mounts);
  Write("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
  EXPECT_EQ(FindMemoryLimit(fs_).source, "/proc/meminfo");
  Process("0::/a\n", kV2Mounts);
  Write("/sys/fs/cgroup/a/memory.max", "max\n");
  Write("/sys/fs/cgroup/a/memory.high", "max\n");
  EXPECT_EQ(FindMemoryLimit(fs_).source, "/proc/meminfo");
  Write("/sys/fs/cgroup/a/memory.max", "");
  EXPECT_EQ(FindMemoryLimit(fs_).source, "/proc/meminfo");
}

TEST_F(MemoryLimitTest, V2TakesTheLeastOfMaxAndHigh) {
  Process("0::/system.slice/etcdd.service\n", kV2Mounts);
  Write("/sys/fs/cgroup/system.slice/etcdd.service/memory.max", "1073741824\n");
  EXPECT_EQ(FindMemoryLimit(fs_).bytes, kGiB);
  Write("/sys/fs/cgroup/system.slice/etcdd.service/memory.high", "805306368\n");
  EXPECT_EQ(FindMemoryLimit(fs_).bytes, 768 * kMiB);
  Write("/sys/fs/cgroup/system.slice/memory.max", "536870912\n");
  EXPECT_EQ(FindMemoryLimit(fs_).bytes, 512 * kMiB);
}

// As containers see themselves: with a name of the host's, or none.
TEST(MemoryGroupTest, ContainersFindTheirGroupAtTheMount) {
  const std::string mount = "/sys/fs/cgroup/memory";
  const auto v1 = [&](const std::string& group, const std::string& root) {
    const auto groups = FindControlGroups(
        "memory", "4:memory:" + group + "\n",
        "35 31 0:32 " + root + " " + mount + " ro,relatime - cgroup cgroup rw,memory\n");
    return groups.size() == 1 ? groups[0].directory : std::string("none");
  };
  EXPECT_EQ(v1("/", "/"), mount);
  EXPECT_EQ(v1("/docker/abc", "/docker/abc"), mount);
  EXPECT_EQ(v1("/docker/abc/init", "/docker/abc"), mount + "/init");
  EXPECT_EQ(v1("/docker/abcd", "/docker/abc"), mount);
  EXPECT_EQ(v1("/kubepods/pod1/abc", "/other"), mount);
  EXPECT_EQ(v1("/../sibling", "/"), mount);
}

TEST(MemoryGroupTest, OddTextsGiveNoGroups) {
  EXPECT_TRUE(FindControlGroups("memory", "", "").empty());
  EXPECT_TRUE(FindControlGroups("memory", "4:memory:/a\n0::/a\n", "").empty());
  EXPECT_TRUE(FindControlGroups("memory", "4:memory\nx\n::\n", kV1Mounts).empty());
  EXPECT_TRUE(FindControlGroups("memory", "5:devices:/a\n", kV1Mounts).empty());
  // A mount point with a blank, and controllers that share a hierarchy.
  const auto groups = FindControlGroups("memory", "3:cpu,memory:/a\n",
                                        "1 2 0:3 / /a\\040b rw - cgroup cgroup rw,cpu,memory\n");
  ASSERT_EQ(groups.size(), 1);
  EXPECT_EQ(groups[0].directory, "/a b/a");
}

// --- The processors ------------------------------------------------------------------------------

using CpuQuotaTest = MemoryLimitTest;

TEST_F(CpuQuotaTest, V2TakesTheLowestOfAllGroupsAndRoundsUp) {
  EXPECT_EQ(ProcessorsWithinQuota(192, fs_), 192);
  Process("0::/pod/etcdd\n", kV2Mounts);
  Write("/sys/fs/cgroup/pod/etcdd/cpu.max", "max 100000\n");
  EXPECT_EQ(ProcessorsWithinQuota(192, fs_), 192);
  Write("/sys/fs/cgroup/pod/etcdd/cpu.max", "800000 100000\n");
  EXPECT_EQ(ProcessorsWithinQuota(192, fs_), 8);
  EXPECT_EQ(ProcessorsWithinQuota(4, fs_), 4);
  Write("/sys/fs/cgroup/pod/cpu.max", "125000 50000\n");
  EXPECT_EQ(ProcessorsWithinQuota(192, fs_), 3);
  Write("/sys/fs/cgroup/cpu.max", "10000 100000\n");
  EXPECT_EQ(ProcessorsWithinQuota(192, fs_), 1);
}

TEST_F(CpuQuotaTest, V1HasTwoFiles) {
  Process("4:memory:/other\n2:cpuset:/other\n1:cpu:/pod/etcdd\n0::/\n", kV1Mounts);
  Write("/sys/fs/cgroup/cpu/pod/etcdd/cpu.cfs_quota_us", "-1\n");
  Write("/sys/fs/cgroup/cpu/pod/etcdd/cpu.cfs_period_us", "100000\n");
  EXPECT_EQ(ProcessorsWithinQuota(192, fs_), 192);
  Write("/sys/fs/cgroup/cpu/pod/cpu.cfs_quota_us", "200000\n");
  Write("/sys/fs/cgroup/cpu/pod/cpu.cfs_period_us", "0\n");
  EXPECT_EQ(ProcessorsWithinQuota(192, fs_), 192);
  Write("/sys/fs/cgroup/cpu/pod/cpu.cfs_period_us", "100000\n");
  EXPECT_EQ(ProcessorsWithinQuota(192, fs_), 2);
}

// --- The division --------------------------------------------------------------------------------

TEST(MemoryBudgetTest, AllPartsFitWhateverTheLimit) {
  for (uint64_t limit = kMemoryLimitBytesMin; limit <= 512 * kGiB; limit += limit / 7) {
    SCOPED_TRACE(limit);
    const MemoryBudget budget = DivideMemory(limit);
    const uint64_t usable = UsableBytes(limit);
    EXPECT_LT(usable, limit);
    EXPECT_GT(budget.values_bytes_min, 0);
    EXPECT_LE(budget.values_bytes_min, budget.values_bytes_max);
    EXPECT_LT(budget.pool_bytes + StorageBytesMax(budget) + budget.raft_entries_bytes_max, usable);
    EXPECT_LE(budget.requests_bytes_max + budget.replies_bytes_max + budget.values_bytes_max,
              budget.pool_bytes);
    EXPECT_LE(budget.index_bytes_max + 2 * budget.transient_bytes_min, budget.pool_bytes);
    EXPECT_GE(budget.requests_bytes_max, 4 * kMiB);
    EXPECT_GE(budget.reply_bytes_max, budget.replies_bytes_max);
    EXPECT_GE(budget.request_bytes_max, 4 * kMiB);
    EXPECT_LE(6 * budget.request_bytes_max + EmptyMemberBytes(budget), usable);
  }
}

// What etcdd 0.2 gave to keys, leases and watches, and to one reply. 0.3 gave no more.
TEST(MemoryBudgetTest, NoLimitHoldsLessThanInAnEarlierRelease) {
  for (uint64_t limit = kMemoryLimitBytesMin; limit <= 512 * kGiB; limit += limit / 23) {
    SCOPED_TRACE(limit);
    const auto share = [limit](uint64_t part, uint64_t least, uint64_t most) {
      return std::clamp(limit / part, least * kMiB, most * kMiB);
    };
    const uint64_t left = UsableBytes(limit) - 40 * kMiB - 4 * share(64, 2, 32) - share(32, 4, 32) -
                          share(24, 4, 64) - 2 * share(64, 2, 64) - 4 * share(24, 4, 512) -
                          share(64, 2, 8);
    const uint64_t reply = share(24, 4, 512) + left / 4;
    const MemoryBudget budget = DivideMemory(limit);
    EXPECT_GE(budget.index_bytes_max, left - left / 8);
    EXPECT_GE(budget.reply_bytes_max, reply);
    EXPECT_GE(WatchResponseBytesMax(budget), reply / 2);
  }
}

TEST(MemoryBudgetTest, WithPlentyNothingIsLessThanWithoutALimit) {
  const MemoryBudget plenty;
  const MemoryBudget budget = DivideMemory(16 * kGiB);
  EXPECT_EQ(budget.values_bytes_max, plenty.values_bytes_max);
  EXPECT_EQ(budget.write_buffer_bytes, plenty.write_buffer_bytes);
  EXPECT_EQ(budget.block_cache_bytes, plenty.block_cache_bytes);
  EXPECT_EQ(budget.raft_entries_bytes_max, plenty.raft_entries_bytes_max);
  EXPECT_EQ(budget.apply_bytes_max, plenty.apply_bytes_max);
  EXPECT_EQ(budget.requests_bytes_max, plenty.requests_bytes_max);
  EXPECT_EQ(budget.replies_bytes_max, plenty.replies_bytes_max);
  EXPECT_GE(budget.watch_ring_bytes_max, plenty.watch_ring_bytes_max);
}

TEST(MemoryBudgetTest, TheRingOfEventsGrowsOnlyWithMuchMemory) {
  EXPECT_EQ(DivideMemory(256 * kMiB).watch_ring_bytes_max, 4 * kMiB);
  EXPECT_EQ(DivideMemory(2 * kGiB).watch_ring_bytes_max, 8 * kMiB);
  EXPECT_EQ(DivideMemory(64 * kGiB).watch_ring_bytes_max, 64 * kMiB);
}

TEST(MemoryBudgetTest, LessThanTheLeastIsDividedAsTheLeast) {
  const MemoryBudget least = DivideMemory(kMemoryLimitBytesMin);
  const MemoryBudget budget = DivideMemory(1);
  EXPECT_EQ(budget.limit_bytes, 1);
  EXPECT_EQ(budget.index_bytes_max, least.index_bytes_max);
}

// --- The governor --------------------------------------------------------------------------------

TEST(ValuesBytesMaxTest, ValuesGetWhatOthersLeaveOfThePool) {
  const MemoryBudget budget = DivideMemory(512 * kMiB);
  const uint64_t alone = ValuesBytesMax(budget, 0, 0, 40 * kMiB);
  EXPECT_GT(alone, 240 * kMiB);
  EXPECT_LT(alone + budget.requests_bytes_max + budget.replies_bytes_max, budget.pool_bytes);
  EXPECT_EQ(ValuesBytesMax(budget, 80 * kMiB, alone, alone + 120 * kMiB), alone - 80 * kMiB);
  EXPECT_EQ(ValuesBytesMax(budget, budget.pool_bytes, 0, 0), budget.values_bytes_min);
}

TEST(ValuesBytesMaxTest, ValuesGetTwoThirdsOfALargeLimit) {
  const MemoryBudget budget = DivideMemory(6 * kGiB, UINT64_MAX);
  EXPECT_GE(ValuesBytesMax(budget, /*other_bytes=*/200 * kMiB, 0, 400 * kMiB), 4 * kGiB);
}

TEST(ValuesBytesMaxTest, WhatOnlyTheKernelCountsTakesFromTheValues) {
  const MemoryBudget budget = DivideMemory(512 * kMiB);
  const uint64_t usable = UsableBytes(512 * kMiB);
  EXPECT_EQ(ValuesBytesMax(budget, 0, 200 * kMiB, usable + 50 * kMiB), 150 * kMiB);
  EXPECT_EQ(ValuesBytesMax(budget, 0, 150 * kMiB, usable), 150 * kMiB);
}

TEST(ValuesBytesMaxTest, WithPlentyNothingMoves) {
  EXPECT_EQ(ValuesBytesMax(DivideMemory(24 * kGiB), 2 * kGiB, 4 * kGiB, 7 * kGiB), 4 * kGiB);
}

}  // namespace
}  // namespace etcdd::server
