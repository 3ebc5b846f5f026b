// Members back up into a store in memory that fails, while they fail themselves. The archive must
// hold the committed log and nothing else, and every proof is a true replay.

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/str_join.h"
#include "gtest/gtest.h"
#include "server/backup/archive/chain_reader.h"
#include "tests/server/backup/objects/memory_store.h"
#include "tests/sim/backup/sim_archiver.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

// What outlives the members.
struct BackupWorld {
  Scheduler* scheduler = nullptr;
  objects::MemoryBucket bucket;
  archive::Options options;
  std::map<uint64_t, raft::Entry> committed;
  std::map<uint64_t, int64_t> revisions;  // behind the entries at which a batch has ended
  int proofs = 0;
};

SimArchiver::Setup SetupOf(BackupWorld* world) {
  const auto on_test = [world](const absl::StatusOr<replay::Verified>& verified) {
    EXPECT_FALSE(absl::IsDataLoss(verified.status())) << verified.status();
    world->proofs += verified.ok() && verified->compared_at.has_value() ? 1 : 0;
  };
  return {world->options, world->bucket.Open(), /*fingerprint=*/1, on_test};
}

// Also reads the log, for the checks.
class SimBackup final : public SimArchiver {
 public:
  SimBackup(BackupWorld* world, SimMember* member)
      : SimArchiver(world->scheduler, member, SetupOf(world)),
        world_(*world),
        server_(member->server()) {
    reader_.emplace(&server_.apply_loop(), "checker", server_.applied_index() + 1,
                    [this] { Record(); });
  }

 private:
  void Record() {
    world_.revisions[server_.applied_index()] = server_.store().revision();
    while (true) {
      const auto entries = reader_->Next(1 << 20);
      if (!entries.ok()) return reader_->MoveTo(server_.applied_index() + 1);
      if (entries->empty()) return;
      for (const raft::Entry& entry : *entries) world_.committed[entry.index] = entry;
    }
  }

  BackupWorld& world_;
  server::EtcdServer& server_;
  std::optional<server::AppliedStream> reader_;
};

class Backups : public Scenario {
 protected:
  Backups() {
    world_.options.base_interval = absl::Seconds(15);
    world_.options.proof_interval = absl::Seconds(10);
    world_.options.chores_interval = world_.options.merge_grace = absl::Seconds(2);
    world_.options.merge_files = 4;
    world_.options.file_bytes = 64 << 10;
  }
  ~Backups() override { sim_.reset(); }

  void Attach(MemberSettings* settings) {
    settings->attach = [this](SimMember* member) {
      world_.scheduler = &sim_->scheduler();
      return std::make_unique<SimBackup>(&world_, member);
    };
  }
  void StartWithSmallLogs(int members) {
    Start(members, [this](MemberSettings* settings) {
      settings->flags.snapshot_count_entries = 20;
      settings->flags.snapshot_catchup_entries = 2;
      settings->segment_bytes = 16 << 10;
      Attach(settings);
    });
  }
  // In each 12 s the store is dead for 2, and loses a fifth of its calls or answers for 4.
  void BreakTheStore() {
    world_.bucket.SetFaults([this](objects::Operation, std::string_view) {
      const int64_t second = absl::ToInt64Seconds(Now()) % 12;
      const uint64_t draw = sim_->scheduler().random().Uniform(10);
      if (second >= 6 || (second >= 2 && draw >= 2)) return objects::Fault::kNone;
      return draw == 0 ? objects::Fault::kLoseAnswer : objects::Fault::kUnavailable;
    });
  }

  void CheckChain(const archive::Timeline& timeline, const archive::Chain& chain) {
    const auto store = world_.bucket.Open();
    archive::ChainReader reader(store.get(), timeline, chain);
    while (reader.index() < chain.end.index) {
      const auto entries = reader.Next();
      ASSERT_TRUE(entries.ok()) << entries.status();
      for (const archive::ArchivedEntry& one : *entries) {
        ASSERT_TRUE(one.entry == world_.committed[one.entry.index]) << one.entry.index;
      }
    }
    EXPECT_EQ(chain.base.end.revision, world_.revisions[chain.base.end.index]);
    EXPECT_LE(chain.end.revision, world_.revisions.lower_bound(chain.end.index)->second);
  }
  // With a store that works, the archive must reach the cluster's last entry.
  archive::Catalog CheckArchive() {
    world_.bucket.SetFaults(nullptr);
    RunFor(absl::Seconds(40));
    archive::Catalog catalog = archive::ReadCatalog(*world_.bucket.Open()).value();
    const server::EtcdServer& server = Leader()->server();
    bool reaches_the_end = false;
    for (const archive::Timeline& timeline : catalog.timelines) {
      for (const archive::Chain& chain : timeline.chains) {
        CheckChain(timeline, chain);
        reaches_the_end |= chain.end.index == server.applied_index() &&
                           chain.end.revision == server.store().revision();
      }
    }
    EXPECT_TRUE(reaches_the_end);
    EXPECT_GT(world_.proofs, 0);
    return catalog;
  }
  void ExpectOneWholeTimeline() {
    Finish();
    const archive::Catalog catalog = CheckArchive();
    ASSERT_EQ(catalog.timelines.size(), 1u);
    EXPECT_EQ(catalog.timelines[0].generations.size(), 1u);
    EXPECT_EQ(catalog.timelines[0].spans.size(), 1u);
  }

  BackupWorld world_;
};

TEST_F(Backups, KillsAndPausesOfLeadersMakeNoGap) {
  StartWithSmallLogs(3);
  StartClients();
  BreakTheStore();
  for (int round = 0; round < 6; ++round) {
    RunFor(absl::Seconds(5));
    SimMember* const leader = Leader();
    round % 2 == 0 ? Crash(leader) : leader->SetPaused(true);
    RunFor(absl::Seconds(2));
    round % 2 == 0 ? Restart(leader) : leader->SetPaused(false);
  }
  ExpectOneWholeTimeline();
}

TEST_F(Backups, BasesFollowCompactedLogWhoeverLeads) {
  world_.options.base_interval = absl::Hours(1);
  world_.options.base_log_bytes = 1;
  StartWithSmallLogs(3);
  const auto bases = [this] {
    return archive::ReadCatalog(*world_.bucket.Open()).value().timelines.at(0).chains.size();
  };
  RunFor(absl::Seconds(5));
  for (size_t round = 1; round <= 3; ++round) {
    for (int i = 0; i < 400; ++i) Put(Leader(), "k", std::string(1000, 'v'));
    RunFor(absl::Seconds(30));
    EXPECT_EQ(bases(), round) << "a base would hold all of that log";
    SimMember* const leader = Leader();
    Compact(leader, leader->server().store().revision());
    Crash(leader);
    Leader(leader);
    Restart(leader);
    RunFor(absl::Seconds(30));
    EXPECT_EQ(bases(), round + 1);
  }
  ExpectOneWholeTimeline();
}

TEST_F(Backups, EachLeaderKeepsTheRecordOfADamagedFileUntilItIsPutBack) {
  StartWithSmallLogs(3);
  const auto timeline = [this] {
    return archive::ReadCatalog(*world_.bucket.Open()).value().timelines.at(0);
  };
  RunFor(absl::Seconds(5));
  PutMany(Leader(), 5);
  RunFor(absl::Seconds(20));
  const std::string base = timeline().chains.at(0).base.Name();
  const std::string bytes = world_.bucket.Objects().at(base);
  world_.bucket.Set(base, bytes.substr(0, bytes.size() - 1));
  RunFor(absl::Seconds(15));
  for (int round = 0; round < 3; ++round) {
    SimMember* const leader = Leader();
    Crash(leader);
    for (int step = 0; step < 100; ++step) {
      ASSERT_EQ(timeline().faults.size(), 1u);
      RunFor(absl::Milliseconds(50));
    }
    Restart(leader);
  }
  world_.bucket.Set(base, bytes);
  ExpectOneWholeTimeline();
  EXPECT_TRUE(timeline().faults.empty());
}

TEST_F(Backups, KillOfTheOnlyMemberBehindASnapshotMakesNoGap) {
  StartWithSmallLogs(1);
  for (int round = 0; round < 3; ++round) {
    world_.bucket.SetFaults([](auto, auto) { return objects::Fault::kUnavailable; });
    PutMany(Leader(), 25);
    RunFor(absl::Seconds(1));
    Crash(&member(0));
    world_.bucket.SetFaults(nullptr);
    Restart(&member(0));
    RunFor(absl::Seconds(3));
  }
  ExpectOneWholeTimeline();
}

TEST_F(Backups, RestartsAndPurgesDuringAnOutageMakeNoGap) {
  StartWithSmallLogs(1);
  RunFor(absl::Seconds(3));
  world_.bucket.SetFaults([](auto, auto) { return objects::Fault::kUnavailable; });
  for (int round = 0; round < 3; ++round) {
    PutMany(Leader(), 2000);
    Crash(&member(0));
    Restart(&member(0));
    RunFor(absl::Seconds(3));
  }
  EXPECT_GT(member(0).disk().List(server::DataDir(kDataDir).WalDir())->size(), 5u);
  world_.bucket.SetFaults(nullptr);
  ExpectOneWholeTimeline();
}

// --gtest_repeat with --gtest_shuffle runs other seeds.
class BackupSeeds : public Backups, public ::testing::WithParamInterface<uint64_t> {};

TEST_P(BackupSeeds, ArchiveHoldsTheCommittedLog) {
  SimulationOptions options;
  const auto shuffle = static_cast<uint64_t>(::testing::UnitTest::GetInstance()->random_seed());
  options.seed = GetParam() + (::testing::GTEST_FLAG(shuffle) ? 100 * shuffle : 0);
  SCOPED_TRACE(options.seed);
  options.distance = Distance();
  options.adjust = [this](MemberSettings* settings) { Attach(settings); };
  if (options.seed % 2 == 0) world_.options.retention = absl::Seconds(20);
  sim_ = std::make_unique<Simulation>(std::move(options));
  BreakTheStore();
  sim_->Run();
  ASSERT_EQ(absl::StrJoin(sim_->failures(), "\n"), "");
  CheckArchive();
}

INSTANTIATE_TEST_SUITE_P(Chaos, BackupSeeds, ::testing::Range<uint64_t>(1, 21));

}  // namespace
}  // namespace etcdd::sim
