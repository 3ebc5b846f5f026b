// Members back up into a store in memory that fails, while they fail themselves. The archive must
// hold the committed log and nothing else, and every proof is a true replay.

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/str_join.h"
#include "gtest/gtest.h"
#include "server/backup/archive/chain_reader.h"
#include "server/backup/archive/shipping/archiver.h"
#include "server/backup/archive/shipping/member_source.h"
#include "server/backup/replay/verify.h"
#include "server/config/data_dir.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/server/backup/objects/memory_store.h"
#include "tests/sim/scenario.h"
#include "tests/support/fault_file_system.h"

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

absl::Status Replay(BackupWorld& world, objects::ObjectStore& store, const base::Clock& clock,
                    const archive::Timeline& timeline, const archive::Chain& chain) {
  testing::FaultFileSystem fs;
  replay::ReplayOptions place;
  place.store = &store;
  place.fs = &fs;
  place.clock = &clock;
  place.open_backend = [](const std::string&, const mvcc::BackendMemory&) {
    return std::make_unique<mvcc::MemBackend>();
  };
  const auto verified = replay::Verify(place, timeline, chain, "/scratch");
  world.proofs += verified.ok() && verified->compared_at.has_value() ? 1 : 0;
  return verified.status();
}

// What the daemon has for backups, and a reader of the log for the checks.
class SimBackup final : public Attachment {
 public:
  SimBackup(BackupWorld* world, SimMember* member)
      : world_(*world),
        server_(member->server()),
        random_(base::NewSeededRandom(world->scheduler->random().Next())),
        store_(world->bucket.Open()),
        threads_{{world->scheduler, &member->clock()},
                 {world->scheduler, &member->clock()},
                 {world->scheduler, &member->clock()}},
        source_(&server_, {&member->disk(), server::DataDir(kDataDir).WalDir(), &threads_[0]},
                [member](uint64_t index) { member->KeepWalFrom(index); }) {
    for (SimStrand& thread : threads_) thread.set_work_max(absl::Milliseconds(100));
    reader_.emplace(&server_.apply_loop(), "checker", source_.index() + 1, [this] { Record(); });
    archive::Options options = world->options;
    options.forced_new_cluster = member->settings().flags.force_new_cluster;
    const auto prove = [this, member](const auto& timeline, const auto& chain, const auto&) {
      absl::Status status = Replay(world_, *store_, member->clock(), timeline, chain);
      EXPECT_FALSE(absl::IsDataLoss(status)) << status;
      return status;
    };
    archiver_.emplace(archive::Context{options, &member->strand(), &threads_[0], &threads_[1],
                                       &threads_[2], &threads_[1], &member->clock(), random_.get(),
                                       store_.get(), &source_, prove});
  }

  void SetPaused(bool paused) override {
    for (SimStrand& thread : threads_) thread.SetPaused(paused);
  }

 private:
  void Record() {
    world_.revisions[source_.index()] = source_.revision();
    while (true) {
      const auto entries = reader_->Next(1 << 20);
      if (!entries.ok()) return reader_->MoveTo(source_.index() + 1);
      if (entries->empty()) return;
      for (const raft::Entry& entry : *entries) world_.committed[entry.index] = entry;
    }
  }

  BackupWorld& world_;
  server::EtcdServer& server_;
  const std::unique_ptr<base::Random> random_;
  const std::unique_ptr<objects::ObjectStore> store_;
  SimStrand threads_[3];
  archive::MemberSource source_;
  std::optional<server::AppliedStream> reader_;
  std::optional<archive::Archiver> archiver_;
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
