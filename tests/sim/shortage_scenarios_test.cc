// What three members promise together, whichever of their disks other files fill. A seed draws each
// member's free space, memtables and separate WAL disk, and the puts that are under way.

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/member/status/serving.h"
#include "tests/sim/diagnosis_checker.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

constexpr uint64_t kMiB = 1 << 20;
constexpr int kMembers = 3;
constexpr absl::Duration kRequestTimeout = absl::Seconds(7);

class ShortageScenario : public Scenario, public ::testing::WithParamInterface<int> {
 protected:
  using Shortages = std::array<std::optional<Shortage>, kMembers>;

  void StartMembers() {
    Start(kMembers, [](MemberSettings* settings) {
      settings->log = {};
      settings->flags.snapshot_count_entries = 10'000;
      settings->segment_bytes = 16 * kMiB;
    });
  }

  Shortages DrawShortages() {
    Shortages shortages;
    for (std::optional<Shortage>& each : shortages) {
      if (random_->Uniform(6) == 0) continue;
      const uint64_t memtable = (1 + random_->Uniform(2)) * kMiB;
      each = Shortage{.memtable_bytes_max = memtable,
                      .memtables_bytes = random_->Uniform(memtable),
                      .database_free_bytes = random_->Uniform(2) * random_->Uniform(8 * kMiB)};
      const uint64_t disks = random_->Uniform(8);
      if (disks < 3) each->wal_free_bytes = disks == 0 ? 0 : UINT64_MAX;
      if (disks == 0) each->database_free_bytes = 1024 * kMiB;
    }
    return shortages;
  }

  void Fill(const Shortages& shortages) {
    for (int i = 0; i < kMembers; ++i) {
      if (shortages[i].has_value()) member(i).disk().Fill(*shortages[i]);
    }
  }

  Operation NextPut(uint64_t bytes) {
    return Client::Put("k", absl::StrCat(++sent_, std::string(bytes, 'v')));
  }

  std::string DescribeMembers() {
    std::string text;
    for (SimMember* const each : sim_->cluster().Active()) {
      if (!each->running()) return "a member has stopped";
      const server::EtcdServer& server = each->server();
      absl::StrAppend(&text, "\n", server.is_leader() ? "leader" : "follower", ": applied ",
                      server.applied_index(), " of ", server.RaftStatus().last_index, ", obstacle ",
                      static_cast<int>(server.serving().obstacle()), ", memtables ",
                      each->server().backend().Memtables().all_bytes);
    }
    return text;
  }

  // The others send their clients to these, and only a full disk is a reason for that.
  std::vector<SimMember*> ServingMembers() {
    std::vector<SimMember*> serving;
    for (SimMember* const each : sim_->cluster().Active()) {
      if (!each->running()) {
        ADD_FAILURE() << "a member has stopped";
      } else if (each->server().serving().obstacle() == server::Obstacle::kNone) {
        serving.push_back(each);
      } else {
        EXPECT_THAT(ConditionsOfFaults(*each),
                    ::testing::Contains(absl::StrCat("disk_full ", IdOf(each))));
      }
    }
    return serving;
  }

  Operation Ask(SimMember* through, const Operation& operation) {
    const absl::Duration began = Now();
    Operation answer = sim_->Ask(through, operation);
    EXPECT_LT(Now() - began, kRequestTimeout) << answer.Describe();
    return answer;
  }

  static bool IsNoSpace(const Operation& put) {
    return absl::StrContains(put.error, "database space exceeded");
  }

  void ExpectTheWayOut(SimMember* through, int64_t lease) {
    const Operation put = Ask(through, NextPut(1));
    EXPECT_TRUE(put.result == Result::kOk || IsNoSpace(put)) << put.error;
    Operation revoke;
    revoke.kind = OperationKind::kLeaseRevoke;
    revoke.lease = lease;
    EXPECT_EQ(Ask(through, revoke).result, Result::kOk);
    Operation remove;
    remove.request.add_success()->mutable_request_delete_range()->set_key(absl::StrCat(lease));
    remove = Ask(through, remove);
    ASSERT_EQ(remove.result, Result::kOk);
    Operation compact;
    compact.kind = OperationKind::kCompact;
    compact.compact_revision = remove.revision;
    EXPECT_EQ(Ask(through, compact).result, Result::kOk);
  }

  // How many of so many puts the cluster takes before the first NOSPACE.
  int CountPuts(const Shortages& shortages, int count, uint64_t bytes) {
    StartMembers();
    Fill(shortages);
    int taken = 0;
    for (int tries = 0; taken < count && tries < 10 * count; ++tries) {
      SimMember* const leader = Leader();
      if (leader == nullptr) break;
      const Operation put = sim_->Ask(leader, NextPut(bytes));
      if (IsNoSpace(put)) break;
      taken += put.result == Result::kOk ? 1 : 0;
    }
    return taken;
  }

  const std::unique_ptr<base::Random> random_ = base::NewSeededRandom(GetParam());
  int sent_ = 0;
};

TEST_P(ShortageScenario, TheClusterGoesOnOrRaisesTheAlarmAndTakesDeletes) {
  StartMembers();
  for (int lease = 1; lease <= kMembers; ++lease) {
    Grant(Leader(), lease, /*ttl_seconds=*/600);
    Put(Leader(), absl::StrCat(lease), "v");
  }
  Fill(DrawShortages());
  RunFor(absl::Milliseconds(200 + random_->Uniform(5000)));
  const uint64_t bytes = 20'000 + random_->Uniform(250'000);
  const uint64_t clients = 10 + random_->Uniform(6 * kMiB / bytes);
  for (int round = 0; round < 4; ++round) {
    for (uint64_t client = 0; client < clients; ++client) {
      sim_->Send(&member(static_cast<int>(random_->Uniform(kMembers))), NextPut(bytes), nullptr);
    }
    RunFor(absl::Milliseconds(random_->Uniform(3000)));
  }
  RunFor(2 * kRequestTimeout);
  SCOPED_TRACE(DescribeMembers());
  int64_t lease = 0;
  for (SimMember* const each : ServingMembers()) ExpectTheWayOut(each, ++lease);
  EXPECT_GT(lease, 0);
  for (SimMember* const each : sim_->cluster().Active()) each->disk().Repair();
  RunFor(kRequestTimeout);
  while (lease < kMembers) ExpectTheWayOut(Leader(), ++lease);
  Finish();
}

TEST_P(ShortageScenario, EachMemberHasItsAllowanceAndMoreSpaceOrMemoryTakesNoFewerPuts) {
  constexpr int kPuts = 40;
  constexpr uint64_t kPutBytes = 200'000;
  Shortages shortages = DrawShortages();
  const int with_less = CountPuts(shortages, kPuts, kPutBytes);
  EXPECT_GE(with_less, kMiB / kPutBytes);
  for (std::optional<Shortage>& each : shortages) {
    if (!each.has_value()) continue;
    each->database_free_bytes += random_->Uniform(2) * random_->Uniform(8 * kMiB);
    each->memtable_bytes_max *= 1 + random_->Uniform(2);
  }
  EXPECT_GE(CountPuts(shortages, kPuts, kPutBytes), with_less);
  Finish();
}

TEST_P(ShortageScenario, ALeaderThatCannotApplyHandsOverToTheMemberThatCan) {
  StartMembers();
  SimMember* const stuck = Leader();
  Put(stuck, "k", "v");
  SimMember* serving = stuck;
  while (serving == stuck) serving = &member(static_cast<int>(random_->Uniform(kMembers)));
  // The leader's disk fills last, so that it finds no voter with space.
  for (SimMember* const each : sim_->cluster().Active()) {
    if (each != stuck) each->disk().Fill({.memtable_bytes_max = kMiB, .memtables_bytes = 2 * kMiB});
  }
  RunFor(kRequestTimeout);
  stuck->disk().Fill({.memtable_bytes_max = kMiB, .memtables_bytes = 2 * kMiB});
  EXPECT_TRUE(IsNoSpace(sim_->Ask(serving, NextPut(1))));
  RunFor(kRequestTimeout);
  ASSERT_TRUE(stuck->server().is_leader());
  for (SimMember* const each : sim_->cluster().Active()) {
    if (each != serving) each->disk().shortage()->memtables_bytes = 3 * kMiB;
  }
  Operation remove;
  remove.request.add_success()->mutable_request_delete_range()->set_key("k");
  for (int i = 0; i < 3; ++i) sim_->Ask(serving, remove);
  // Only the leader lets leases expire.
  EXPECT_TRUE(RunUntil(6 * kRequestTimeout, [&] { return serving->server().is_leader(); }))
      << DescribeMembers();
  for (SimMember* const each : sim_->cluster().Active()) each->disk().Repair();
  Finish();
}

INSTANTIATE_TEST_SUITE_P(Seeds, ShortageScenario, ::testing::Range(0, 30));

}  // namespace
}  // namespace etcdd::sim
