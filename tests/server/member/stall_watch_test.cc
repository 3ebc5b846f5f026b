#include "server/member/cluster/stall_watch.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>

#include "gtest/gtest.h"
#include "server/base/random.h"

namespace etcdd::server {
namespace {

struct Disk {
  int sync_ms = 1;
  int first_sync_at_ms = 0;

  // An entry is appended each millisecond, and a sync covers all that are there when it begins.
  uint64_t SyncedAt(int now_ms) const {
    const int syncs = (now_ms - first_sync_at_ms) / sync_ms;
    return syncs < 1 ? 0 : static_cast<uint64_t>(first_sync_at_ms + (syncs - 1) * sync_ms);
  }
};

std::optional<int> FirstStallMs(const Disk& own, const Disk& others) {
  StallWatch watch(absl::Milliseconds(500));
  for (int now = 100; now < 600'000; now += 100) {
    const StallWatch::Log log{static_cast<uint64_t>(now), others.SyncedAt(now), own.SyncedAt(now)};
    if (watch.Check(log, absl::Milliseconds(now)).has_value()) return now;
  }
  return std::nullopt;
}

TEST(StallWatchTest, FindsAStallWithinAnElectionTimeout) {
  EXPECT_EQ(FirstStallMs({.sync_ms = 60'000}, {.sync_ms = 1}), 600);
  EXPECT_EQ(FirstStallMs({.sync_ms = 60'000}, {.sync_ms = 80}), 600);
}

TEST(StallWatchTest, EqualDisksAreNoStallHoweverSlow) {
  for (const int sync_ms : {1, 130, 300, 700, 3'000, 60'000}) {
    for (int tenth = 0; tenth < 10; ++tenth) {
      const Disk shifted{sync_ms, sync_ms * tenth / 10};
      EXPECT_EQ(FirstStallMs({sync_ms, 0}, shifted), std::nullopt) << sync_ms << " " << tenth;
      EXPECT_EQ(FirstStallMs(shifted, {sync_ms, 0}), std::nullopt) << sync_ms << " " << tenth;
    }
  }
}

TEST(StallWatchTest, EqualJitterIsNoStallAndHidesNone) {
  constexpr std::array<uint64_t, 5> kSyncMs = {5, 50, 100, 200, 400};
  constexpr uint64_t kStallsAt = 600'000;
  struct {
    uint64_t synced = 0;
    uint64_t began_at = 0;
    uint64_t ends_at = 0;
  } disks[3];
  StallWatch watch(absl::Milliseconds(500));
  uint64_t now = 0;
  for (uint64_t draws = 0; now < 2 * kStallsAt; ++now) {
    for (auto& disk : disks) {
      if (now < disk.ends_at || (&disk == disks && now > kStallsAt)) continue;
      disk = {disk.began_at, now, now + kSyncMs[base::MixBits(++draws) % kSyncMs.size()]};
    }
    if (now % 100 != 0) continue;
    const auto [low, high] = std::minmax(disks[1].synced, disks[2].synced);
    const StallWatch::Log log{now, std::clamp(disks[0].synced, low, high), disks[0].synced};
    if (watch.Check(log, absl::Milliseconds(now)).has_value()) break;
  }
  EXPECT_GT(now, kStallsAt);
  EXPECT_LE(now, kStallsAt + 2000);
}

TEST(StallWatchTest, FindsAStallSoonAfterTheOthersHaveAMajorityAgain) {
  StallWatch watch(absl::Milliseconds(500));
  const auto stalls = [&watch](uint64_t now, uint64_t committed) {
    return watch.Check({now, committed, 0}, absl::Milliseconds(now)).has_value();
  };
  for (uint64_t now = 100; now < 20'000; now += 100) ASSERT_FALSE(stalls(now, 0));
  EXPECT_FALSE(stalls(20'000, 19'900));
  EXPECT_TRUE(stalls(20'100, 20'000));
}

TEST(StallWatchTest, ADiskThatIsMerelySlowerIsNoStall) {
  EXPECT_EQ(FirstStallMs({.sync_ms = 200}, {.sync_ms = 1}), std::nullopt);
}

}  // namespace
}  // namespace etcdd::server
