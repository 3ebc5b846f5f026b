// Members whose disks are slow or stall.

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class SlowDiskScenario : public Scenario {
 protected:
  static void FrequentSnapshots(MemberSettings* settings) {
    settings->log = {};
    settings->flags.snapshot_count_entries = 20;
    settings->flags.snapshot_catchup_entries = 200;
  }
  static uint64_t EntryBytes(SimMember* member) {
    const auto parts = member->server().MemoryParts();
    return std::ranges::find(parts, "raft_entries", &server::EtcdServer::MemoryPart::name)->bytes;
  }
};

// More appends than a leader sends without an acknowledgement.
TEST_F(SlowDiskScenario, AStalledFollowerServesItsClients) {
  Start(3, FrequentSnapshots);
  SimMember* const stalled = Follower();
  StallDisk(stalled, absl::Seconds(20));
  PutMany(Leader(), 600);
  const Operation put = Put(stalled, "k", "v");
  EXPECT_EQ(Get(stalled, "k").revision, put.revision);
  EXPECT_TRUE(stalled->server().disk().Stall().has_value());
  Finish();
}

TEST_F(SlowDiskScenario, ALeaderWhoseDiskStallsFailsNoRequestOfItsOwnClients) {
  Start(3, FrequentSnapshots);
  SimMember* const stalled = Leader();
  StallDisk(stalled, absl::Seconds(20));
  for (int i = 0; i < 30; ++i) {
    const Operation put = Put(stalled, "k", absl::StrCat(i));
    EXPECT_EQ(Get(stalled, "k").revision, put.revision);
    RunFor(absl::Milliseconds(200));
  }
  EXPECT_TRUE(stalled->server().disk().Stall().has_value());
  Finish();
}

TEST_F(SlowDiskScenario, AMemberThatHasAppliedAheadOfItsWalStartsAgainAfterACrash) {
  Start(3, FrequentSnapshots);
  for (int round = 0; round < 8; ++round) {
    SimMember* const stalled = round % 2 == 0 ? Leader() : Follower();
    StallDisk(stalled, absl::Seconds(20));
    for (int i = 0; i < 25; ++i) Put(stalled, "k", absl::StrCat(round, " ", i));
    Crash(stalled, round % 4 < 2 ? CrashKind::kKill : CrashKind::kPowerOff);
    RunFor(absl::Seconds(20));
    Restart(stalled);
    ASSERT_TRUE(RunUntil(absl::Seconds(20), [stalled] { return stalled->ready(); }));
  }
  Finish();
}

TEST_F(SlowDiskScenario, AStalledFollowerStaysWithinItsMemoryAndCatchesUp) {
  constexpr uint64_t kUnsavedBytes = 100'000;
  Start(3, [](MemberSettings* settings) { settings->log = {.unsaved_bytes = kUnsavedBytes}; });
  SimMember* const stalled = Follower();
  StallDisk(stalled, absl::Seconds(10));
  for (int i = 0; i < 100; ++i) Put(Leader(), "k", absl::StrCat(i, std::string(10'000, 'v')));
  EXPECT_LT(EntryBytes(stalled), 2 * kUnsavedBytes);
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
