// Data directories made from backups and from etcd's, through every crash.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "mvcc/revision.h"
#include "mvcc/store/record_facts.h"
#include "server/backup/interop/import_etcd.h"
#include "server/backup/interop/receive_database.h"
#include "server/backup/progress.h"
#include "server/backup/restore.h"
#include "server/base/coding.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/error_number.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/membership/cluster.h"
#include "server/start/bootstrap.h"
#include "tests/mvcc/bolt_fixture.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/server/images/backend_disks.h"
#include "tests/support/fake_clock.h"
#include "wal/wal.h"

namespace etcdd::backup {
namespace {

using mvcc::Bucket;
using server::DataDir;
using server::DataDirKind;

constexpr char kBackup[] = "/backup";
constexpr char kPeerUrl[] = "http://127.0.0.1:2380";

std::string BigEndian(uint64_t value) {
  std::string bytes;
  base::AppendBigEndian64(value, &bytes);
  return bytes;
}

class BackupTest : public ::testing::Test {
 protected:
  BackupTest() {
    offline_.fs = &fs_;
    offline_.clock = &clock_;
    offline_.open_backend = [this](const std::string& path) { return disks_.Open(path); };
    const auto batch = origin_->NewBatch();
    for (int i = 2; i < 30; ++i) {
      batch->Put(Bucket::kKey, mvcc::EncodeRevision({i, 0}), "\x0a\x01k");
    }
    batch->Put(Bucket::kMeta, server::kConsistentIndexKey, BigEndian(1));
    batch->Put(Bucket::kMembers, "77", R"({"id":119,"peerURLs":["http://other:1"]})");
    EXPECT_TRUE(origin_->Write(*batch).ok());
  }

  void WriteFile(const std::string& path, std::string_view content) {
    auto file = fs_.Open(path, base::OpenMode::kTruncate);
    ASSERT_TRUE(file.ok() && (*file)->WriteAt(0, content).ok());
  }
  void WriteBackup() {
    BackupStream stream(origin_);
    ASSERT_EQ(SaveBackup(fs_, stream, kBackup, offline_.progress), absl::OkStatus());
  }
  static server::BootstrapOptions Bootstrap(const std::string& wal_dir, const base::Clock& clock) {
    server::BootstrapOptions options;
    options.name = "default";
    options.wal_dir = wal_dir;
    options.peer_urls = {kPeerUrl};
    options.wal.clock = &clock;
    options.wal.segment_bytes = 4096;
    return options;
  }
  // As a real etcd leaves it.
  void MakeEtcdDir(const DataDir& dir) {
    ASSERT_TRUE(fs_.CreateDirs(dir.SnapDir()).ok());
    WriteFile(dir.EtcdDbFile(), bolt::FileOf(*origin_));
    ASSERT_EQ(server::CreateFirstLog(fs_, Bootstrap(dir.WalDir(), clock_)), absl::OkStatus());
    fs_.SyncAll();
  }
  RestoreOptions Options() {
    RestoreOptions options;
    options.backup_path = kBackup;
    options.name = "default";
    options.peer_urls = {kPeerUrl};
    return options;
  }

  server::InstallOptions Into(const std::string& snap_dir) {
    server::InstallOptions options;
    options.fs = &fs_;
    options.clock = &clock_;
    options.snap_dir = snap_dir;
    options.open_backend = offline_.open_backend;
    return options;
  }

  DataDirKind KindOf(const DataDir& dir) { return server::InspectDataDir(fs_, dir)->kind; }
  // The member starts, and has all keys.
  void ExpectWhole(const DataDir& dir) {
    const auto current = server::CurrentBackendDir(fs_, dir.SnapDir());
    ASSERT_TRUE(current.ok() && current->exists);
    const auto backend = disks_.Open(current->path);
    ASSERT_TRUE(backend.ok()) << backend.status();
    const auto started = server::Bootstrap(fs_, Bootstrap(dir.WalDir(), clock_), **backend);
    ASSERT_TRUE(started.ok()) << started.status();
    EXPECT_TRUE(started->restarted);
    EXPECT_EQ(mvcc::HashKvOf(*(*backend)->NewView(), 29)->hash,
              mvcc::HashKvOf(*origin_->NewView(), 29)->hash);
  }
  // Runs `work` with the power failing after 0, 1, 2... changes of the disk, and `check` after each
  // crash, until the work gets through. `prepare` makes the disk that it begins on.
  template <typename Prepare, typename Work, typename Check>
  void ThroughEveryCrash(Prepare prepare, Work work, Check check) {
    for (uint64_t changes = 0;; ++changes) {
      SCOPED_TRACE(changes);
      ASSERT_LT(changes, 1000u);
      prepare();
      fs_.SyncAll();
      fs_.PowerOffAfter(changes);
      const absl::Status status = work();
      fs_.Crash();
      disks_.Crash();
      check(status.ok());
      if (HasFatalFailure() || status.ok()) return;
    }
  }

  testing::FakeClock clock_;
  testing::FaultFileSystem fs_;
  testing::BackendDisks disks_{fs_};
  const std::shared_ptr<mvcc::MemBackend> origin_ = std::make_shared<mvcc::MemBackend>();
  Offline offline_;
};

TEST_F(BackupTest, ARestoredMemberIsAloneAndBeginsBehindASnapshot) {
  WriteBackup();
  const DataDir target("/new");
  ASSERT_EQ(Restore(offline_, Options(), target), absl::OkStatus());
  ExpectWhole(target);
  const auto backend = disks_.Open(target.BackendDir());
  membership::Cluster cluster(0, 0);
  ASSERT_TRUE(cluster.Restore(*(*backend)->NewView()).ok());
  ASSERT_EQ(cluster.members().size(), 1u);
  EXPECT_EQ(cluster.members()[0].id, membership::MakeMemberId({kPeerUrl}, ""));
  const auto marks = wal::ValidSnapshotRecords(fs_, target.WalDir());
  EXPECT_EQ(marks->back().index, 1u);
}

TEST_F(BackupTest, ARestoreIsWholeOrNotThereAfterAnyCrash) {
  const DataDir target("/new");
  ThroughEveryCrash(
      [&] {
        ASSERT_TRUE(fs_.RemoveTree("/new").ok());
        WriteBackup();
      },
      [&] { return Restore(offline_, Options(), target); },
      [&](bool done) {
        if (done || fs_.Exists(target.MemberDir())) return ExpectWhole(target);
        EXPECT_EQ(KindOf(target), DataDirKind::kEmpty);
        ASSERT_EQ(Restore(offline_, Options(), target), absl::OkStatus()) << "again";
        ExpectWhole(target);
      });
}

TEST_F(BackupTest, ARestoreIntoPreparedDirectoriesCanBeRepeatedAfterAnyCrash) {
  const DataDir target("/new");
  ThroughEveryCrash(
      [&] {
        ASSERT_TRUE(fs_.RemoveTree("/new").ok());
        ASSERT_TRUE(fs_.CreateDirs("/new/member/wal/lost+found").ok());
        WriteBackup();
      },
      [&] { return Restore(offline_, Options(), target); },
      [&](bool done) {
        const auto found = server::InspectDataDir(fs_, target);
        if (!done && (!found.ok() || found->kind == DataDirKind::kEmpty)) {
          ASSERT_EQ(Restore(offline_, Options(), target), absl::OkStatus()) << "again";
        }
        ASSERT_EQ(KindOf(target), DataDirKind::kEtcdd);
        ExpectWhole(target);
        EXPECT_TRUE(fs_.Exists("/new/member/wal/lost+found"));
      });
}

TEST_F(BackupTest, AMoveLosesNoFileInAnyCrash) {
  for (const bool across_volumes : {false, true}) {
    ThroughEveryCrash(
        [&] {
          ASSERT_TRUE(fs_.RemoveTree("/to").ok() && fs_.CreateDirs("/from/inner").ok());
          WriteFile("/from/a", "1");
          WriteFile("/from/inner/b", "2");
          if (!across_volumes) return;
          fs_.Inject({.op = testing::FileOp::kRename,
                      .for_ever = true,
                      .error = base::WithErrno(EXDEV, absl::InternalError("another device"))});
        },
        [&] { return base::MoveContents(fs_, "/from", "/to/here"); },
        [&](bool done) {
          ASSERT_TRUE(done || base::MoveContents(fs_, "/from", "/to/here").ok());
          EXPECT_EQ(base::ReadFile(fs_, "/to/here/a").value_or(""), "1");
          EXPECT_EQ(base::ReadFile(fs_, "/to/here/inner/b").value_or(""), "2");
          EXPECT_TRUE(fs_.List("/from")->empty());
        });
  }
}

TEST_F(BackupTest, AFullDiskLeavesNoMember) {
  WriteBackup();
  fs_.SetCapacity(fs_.used_bytes() + 100);
  EXPECT_TRUE(absl::IsResourceExhausted(Restore(offline_, Options(), DataDir("/new"))));
  fs_.SetCapacity(std::nullopt);
  EXPECT_FALSE(fs_.Exists("/new/member"));
  EXPECT_EQ(Restore(offline_, Options(), DataDir("/new")), absl::OkStatus());
}

TEST_F(BackupTest, ATakeOverLeavesEtcdsFilesOrOursAfterAnyCrash) {
  const DataDir dir("/data");
  const DataDir kept("/kept");
  ThroughEveryCrash(
      [&] {
        ASSERT_TRUE(fs_.RemoveTree("/data").ok());
        ASSERT_TRUE(fs_.RemoveTree("/kept").ok());
        MakeEtcdDir(dir);
      },
      [&] { return TakeOverEtcd(offline_, dir); },
      [&](bool done) {
        ASSERT_EQ(FinishTakeOver(fs_, dir), absl::OkStatus());
        if (!done && KindOf(dir) == DataDirKind::kEtcd) {
          EXPECT_FALSE(fs_.Exists(KeptMemberDir(fs_, dir)));
          ASSERT_EQ(TakeOverEtcd(offline_, dir), absl::OkStatus()) << "again";
        }
        ASSERT_EQ(KindOf(dir), DataDirKind::kEtcdd);
        ExpectWhole(dir);
        // What was kept is a data directory of etcd as before.
        ASSERT_TRUE(fs_.CreateDirs("/kept").ok());
        ASSERT_TRUE(fs_.Rename(KeptMemberDir(fs_, dir), kept.MemberDir()).ok());
        ASSERT_EQ(ImportEtcd(offline_, kept, DataDir("/kept/again")), absl::OkStatus());
        ExpectWhole(DataDir("/kept/again"));
      });
}

TEST_F(BackupTest, ALogIsNeverReplacedByItsCopy) {
  const DataDir usual("/data");
  MakeEtcdDir(usual);
  const DataDir same("/data", "/data/member/../member/wal");
  EXPECT_TRUE(absl::IsFailedPrecondition(TakeOverEtcd(offline_, DataDir("/data", "/elsewhere"))));
  EXPECT_FALSE(TakeOverEtcd(offline_, same).ok());
  EXPECT_TRUE(wal::Wal::Exists(fs_, usual.WalDir()));
  EXPECT_EQ(TakeOverEtcd(offline_, usual), absl::OkStatus());
  ExpectWhole(usual);
}

TEST_F(BackupTest, ADirectoryInUseIsRefused) {
  const DataDir dir("/data");
  MakeEtcdDir(dir);
  auto running = wal::Wal::Open(fs_, Bootstrap(dir.WalDir(), clock_).wal, dir.WalDir(), {},
                                wal::IgnoreEntries);
  ASSERT_TRUE(running.ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(TakeOverEtcd(offline_, dir)));
  EXPECT_TRUE(absl::IsFailedPrecondition(ImportEtcd(offline_, dir, DataDir("/new"))));
  running->wal.reset();
  EXPECT_EQ(ImportEtcd(offline_, dir, DataDir("/new")), absl::OkStatus());
  EXPECT_TRUE(absl::IsFailedPrecondition(ImportEtcd(offline_, dir, DataDir("/new"))));
}

TEST_F(BackupTest, WorkCanBeGivenUp) {
  const DataDir dir("/data");
  MakeEtcdDir(dir);
  offline_.progress = LogProgress(clock_, "working", [] { return true; });
  EXPECT_TRUE(absl::IsCancelled(TakeOverEtcd(offline_, dir)));
  EXPECT_EQ(KindOf(dir), DataDirKind::kEtcd);
}

TEST(Progress, TheTimeLeftFollowsTheShareThatIsDone) {
  EXPECT_EQ(TimeLeft(absl::Seconds(10), 0, 100), "unknown");
  EXPECT_EQ(TimeLeft(absl::Seconds(10), 25, 100), "about 30s");
  EXPECT_EQ(TimeLeft(absl::Seconds(10), 100, 100), "about 0s");
  EXPECT_EQ(TimeLeft(absl::Seconds(10), 110, 100), "about 0s");
}

// etcd carries the records along from a backup of etcdd.
TEST_F(BackupTest, AnEarlierMigrationDoesNotComeFromEtcdsFiles) {
  const auto batch = origin_->NewBatch();
  batch->Put(Bucket::kCluster, "clusterVersion", "3.6.0");
  batch->Put(Bucket::kCluster, membership::kMigrationFinishedKey, "true");
  batch->Put(Bucket::kCluster, membership::kReplacedEtcdKey, "3.6.4");
  ASSERT_TRUE(origin_->Write(*batch).ok());
  const auto has_it = [](const mvcc::Backend& backend) {
    return backend.Get(Bucket::kCluster, membership::kMigrationFinishedKey).ok() ||
           backend.Get(Bucket::kCluster, membership::kReplacedEtcdKey).ok();
  };
  const DataDir dir("/etcd");
  MakeEtcdDir(dir);
  ASSERT_EQ(TakeOverEtcd(offline_, dir), absl::OkStatus());
  EXPECT_FALSE(has_it(**disks_.Open(dir.BackendDir())));

  raft::Snapshot snapshot;
  snapshot.index = 1;
  const auto sink = ReceiveState(Into(dir.SnapDir()), snapshot);
  ASSERT_TRUE(sink->Append(bolt::FileOf(*origin_)).ok() && sink->Commit().ok());
  const auto copy = server::InstallImage(Into(dir.SnapDir()), 1).value();
  EXPECT_FALSE(has_it(*copy));
}

// --- From a leader of etcd -----------------------------------------------------------------------

TEST_F(BackupTest, ADatabaseOfEtcd37SaysThatEtcdIsThere) {
  const auto batch = origin_->NewBatch();
  batch->Put(Bucket::kCluster, "clusterVersion", "3.7.0");
  ASSERT_TRUE(origin_->Write(*batch).ok());
  const std::string dir = "/snap";
  ASSERT_TRUE(fs_.CreateDirs(dir).ok());
  raft::Snapshot snapshot;
  snapshot.index = 1;
  const auto sink = ReceiveState(Into(dir), snapshot);
  ASSERT_TRUE(sink->Append(bolt::FileOf(*origin_)).ok() && sink->Commit().ok());
  const auto copy = server::InstallImage(Into(dir), 1).value();
  EXPECT_TRUE(copy->Get(Bucket::kCluster, membership::kMetEtcdKey).ok());
  EXPECT_EQ(copy->Get(Bucket::kCluster, "clusterVersion").value_or(""), "3.7.0");
}

TEST_F(BackupTest, AReceivedDatabaseBecomesAnImage) {
  constexpr char kSnapDir[] = "/snap";
  ASSERT_TRUE(fs_.CreateDirs(kSnapDir).ok());
  const auto batch = origin_->NewBatch();
  batch->Put(Bucket::kCluster, "clusterVersion", "3.6.0");
  ASSERT_TRUE(origin_->Write(*batch).ok());
  const std::string database = bolt::FileOf(*origin_);
  const auto receive = [&](std::string_view bytes, uint64_t index) {
    raft::Snapshot snapshot;
    snapshot.index = index;
    const auto sink = ReceiveState(Into(kSnapDir), snapshot);
    for (size_t length = 3; !bytes.empty(); length = 1000) {
      EXPECT_TRUE(sink->Append(bytes.substr(0, length)).ok());
      bytes.remove_prefix(std::min(bytes.size(), length));
    }
    return sink->Commit();
  };
  EXPECT_TRUE(absl::IsDataLoss(receive(database, 2))) << "it holds the entries up to 1";
  EXPECT_TRUE(absl::IsDataLoss(receive(database.substr(0, 9000), 1)));
  EXPECT_TRUE(fs_.List(kSnapDir)->empty());
  ASSERT_EQ(receive(database, 1), absl::OkStatus());
  EXPECT_EQ(fs_.List(kSnapDir)->size(), 1u);

  const auto copy = server::InstallImage(Into(kSnapDir), 1).value();
  EXPECT_EQ(mvcc::HashBackend(*copy->NewView()), mvcc::HashBackend(*origin_->NewView()));
}

}  // namespace
}  // namespace etcdd::backup
