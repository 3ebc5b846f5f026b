// Members whose disks are slow or stall.

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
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
  std::string Value(SimMember* member) {
    return Get(member, "k").response.responses(0).response_range().kvs(0).value();
  }
  static uint64_t EntryBytes(SimMember* member) {
    const auto parts = member->server().memory().Parts();
    return std::ranges::find(parts, "raft_entries", &server::MemoryPart::name)->bytes;
  }
};

TEST_F(SlowDiskScenario, AStalledMemberSaysWhichRequestsMayTakeEffect) {
  for (const bool leads : {false, true}) {
    Start(3, FrequentSnapshots);
    SimMember* const stalled = leads ? Leader() : Follower(0);
    SimMember* const other = Follower(1);
    std::vector<Operation> answers;
    const auto put_and_get = [&](const std::string& value) {
      const auto note = [&answers](const Operation& answer) { answers.push_back(answer); };
      sim_->Send(stalled, Client::Put("k", value), note);
      RunFor(absl::Milliseconds(50));
      sim_->Send(stalled, Client::Read("k", "", /*serializable=*/false), note);
      RunFor(absl::Milliseconds(50));
    };
    StallDisk(stalled, absl::Seconds(10));
    put_and_get("in flight");
    RunFor(absl::Milliseconds(1300));
    put_and_get("refused");
    ASSERT_EQ(answers.size(), 0U);
    RunFor(absl::Milliseconds(7200));
    ASSERT_EQ(answers.size(), 4U);
    for (size_t i = 0; i < answers.size(); ++i) {
      EXPECT_THAT(answers[i].error, ::testing::HasSubstr(i < 1 ? "timed out" : "disk is stalled"));
    }
    EXPECT_EQ(Value(other), "in flight");
    RunFor(absl::Seconds(10));
    EXPECT_EQ(Value(stalled), "in flight");
    Finish();
  }
}

// No other member could answer sooner.
TEST_F(SlowDiskScenario, RequestsWaitWhileAllDisksStall) {
  Start(3);
  for (SimMember* const each : sim_->cluster().Active()) StallDisk(each, absl::Seconds(3));
  sim_->Send(Leader(), Client::Put("k", "first"), nullptr);
  RunFor(absl::Seconds(2));
  Put(Follower(), "k", "second");
  Finish();
}

// The simulated backend fails the run if the loop writes to it while it is full.
TEST_F(SlowDiskScenario, FullMemtablesNeverBlockTheLoop) {
  for (const uint32_t sweeps_max : {0U, 4U}) {
    Start(3, [sweeps_max](MemberSettings* settings) {
      settings->changes_at_once_max = 1;
      settings->short_range_keys_max = 1;
      settings->store.sweeps_max = sweeps_max;
      settings->store.full_scan_bytes_max = 0;
      settings->store.index_changes_max = 1;
    });
    StartClients();
    for (int round = 0; round < 100; ++round) {
      Follower(round % 2)->disk().StallFlushes(absl::Milliseconds(300));
      Operation compact;
      compact.kind = OperationKind::kCompact;
      compact.compact_revision = Put(Leader(), "k", absl::StrCat("round-", round)).revision;
      sim_->Send(Leader(), compact, nullptr);
      RunFor(absl::Milliseconds(200));
    }
    Finish();
  }
}

// The member applies the changes and the compaction in one batch, and has no value in memory.
TEST_F(SlowDiskScenario, AWatchAtAStalledMemberOutlastsACompaction) {
  Start(3, [](MemberSettings* settings) {
    FrequentSnapshots(settings);
    settings->store.resident_bytes_max = 0;
  });
  SimMember* const stalled = Follower();
  const std::string value(200, 'v');
  Put(stalled, "k", value);
  etcdserverpb::WatchCreateRequest request;
  request.set_key("k");
  request.set_prev_kv(true);
  std::vector<etcdserverpb::WatchResponse> heard;
  const auto session = Watch(stalled, request, &heard);
  RunFor(absl::Seconds(1));
  StallDisk(stalled, absl::Seconds(2));
  Put(Leader(), "other", "before");
  Delete(Leader(), "k");
  Compact(Leader(), Put(Leader(), "other", "after").revision);
  RunFor(absl::Seconds(3));
  session->Cancel();
  ASSERT_EQ(heard.size(), 2U);
  ASSERT_EQ(heard[1].events_size(), 1);
  EXPECT_EQ(heard[1].events(0).prev_kv().value(), value);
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
