// What a damaged member relies on: the note about it, and its log behind another member's state.

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "proto/wal_metadata.pb.h"
#include "raft/conf_change.h"
#include "server/base/disk/error_number.h"
#include "server/base/random.h"
#include "server/consensus/raft_loop.h"
#include "server/datadir/damage_note.h"
#include "server/datadir/member_log.h"
#include "server/datadir/owner.h"
#include "server/lifecycle/repair/damage_watch.h"
#include "server/membership/member.h"
#include "server/start/damage.h"
#include "snap/membership_json.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/support/fake_clock.h"
#include "tests/support/fault_file_system.h"
#include "wal/wal.h"

namespace etcdd::repair {
namespace {

using server::DamagedPart;
using server::DamageOf;
using server::PartDamagedBy;

TEST(DamageTest, AnErrorSaysWhatIsDamaged) {
  EXPECT_EQ(PartDamagedBy(absl::OkStatus()), std::nullopt);
  EXPECT_EQ(PartDamagedBy(absl::UnavailableError("later")), std::nullopt);
  EXPECT_EQ(PartDamagedBy(absl::DataLossError("a block")), DamagedPart::kStorage);
  EXPECT_EQ(PartDamagedBy(DamageOf(DamagedPart::kLog, absl::DataLossError("a record"))),
            DamagedPart::kLog);
  EXPECT_EQ(PartDamagedBy(DamageOf(DamagedPart::kStorage, absl::NotFoundError("a file"))),
            DamagedPart::kStorage);
}

TEST(DamageTest, AnIoErrorIsNoDamageOfTheLog) {
  const absl::Status failed = base::WithErrno(EIO, absl::DataLossError("read 0-0.wal"));
  EXPECT_EQ(PartDamagedBy(server::LogDamage(failed)), std::nullopt);
  EXPECT_NE(server::LogDamage(failed).message().find("replace the member"), std::string::npos);
}

class RepairTest : public ::testing::Test {
 protected:
  RepairTest() {
    EXPECT_TRUE(fs_.CreateDirs(dir_.SnapDir()).ok());
    fs_.SyncAll();
  }

  testing::FakeClock clock_;
  testing::FaultFileSystem fs_;
  const server::DataDir dir_{"/data"};
};

TEST_F(RepairTest, TheNoteSurvivesACrash) {
  ASSERT_FALSE(server::ReadDamageNote(fs_, dir_)->has_value());
  server::Damage damage;
  damage.found = "000012.sst: \"block\" checksum mismatch \xff";
  damage.others = {{"http://a:1", "http://a:2"}, {"http://b:1"}};
  ASSERT_TRUE(server::WriteDamageNote(fs_, dir_, damage).ok());
  fs_.Crash();
  auto read = *server::ReadDamageNote(fs_, dir_);
  ASSERT_TRUE(read.has_value());
  EXPECT_EQ(read->part, DamagedPart::kStorage);
  EXPECT_EQ(read->others, damage.others);
  EXPECT_EQ(read->new_id, 0u);
  damage.part = DamagedPart::kLog;
  damage.member_id = 3;
  damage.cluster_id = 4;
  damage.applied_index = 5;
  damage.stays_learner = false;
  damage.new_id = 0xabc;
  damage.cleared = true;
  ASSERT_TRUE(server::WriteDamageNote(fs_, dir_, damage).ok());
  fs_.Crash();
  read = *server::ReadDamageNote(fs_, dir_);
  EXPECT_EQ(read->part, DamagedPart::kLog);
  EXPECT_EQ(read->member_id, 3u);
  EXPECT_EQ(read->cluster_id, 4u);
  EXPECT_EQ(read->applied_index, 5u);
  EXPECT_EQ(read->stays_learner, false);
  EXPECT_EQ(read->new_id, 0xabcu);
  EXPECT_TRUE(read->cleared);
  ASSERT_TRUE(server::RemoveDamageNote(fs_, dir_).ok());
  fs_.Crash();
  EXPECT_FALSE(server::ReadDamageNote(fs_, dir_)->has_value());
}

TEST_F(RepairTest, ANoteOfTheFormerReleaseIsUnderstood) {
  ASSERT_TRUE(WriteDurably(fs_, server::DamageNotePath(dir_),
                           R"({"part":"log","found":"x","others":[["http://a:1"]],
      "former-member-id":"3","own-peer-urls":["http://b:1"],"asked-to-join":true,
      "new-member-id":"abc"})")
                  .ok());
  const server::Damage note = server::ReadDamageNote(fs_, dir_).value().value_or(server::Damage());
  EXPECT_EQ(note.member_id, 3u);
  EXPECT_EQ(note.stays_learner, false);
  EXPECT_EQ(note.new_id, 0xabcu);
}

// Taken for the storage's, it could bring a member back that has forgotten its votes.
TEST_F(RepairTest, ANoteThatCannotBeReadIsAboutTheLog) {
  for (const char* const text : {"", "{", "[]", "{\"part\":7}", "{\"others\":[1,[2],\"x\"]}"}) {
    auto file = fs_.Open(server::DamageNotePath(dir_), base::OpenMode::kTruncate);
    ASSERT_TRUE(file.ok());
    ASSERT_TRUE((*file)->WriteAt(0, std::string_view(text)).ok());
    const auto note = server::ReadDamageNote(fs_, dir_);
    ASSERT_TRUE(note.ok() && note->has_value()) << text;
    EXPECT_EQ((*note)->part, DamagedPart::kLog) << text;
    EXPECT_FALSE((*note)->cleared);
  }
}

TEST(DamageWatchTest, TellsOfDamageAndPassesAllElseOn) {
  std::vector<std::string> told;
  auto memory = std::make_unique<mvcc::MemBackend>();
  mvcc::MemBackend* const inside = memory.get();
  const auto backend = WatchForDamage(
      std::move(memory), [&](const absl::Status& status) { told.emplace_back(status.message()); });
  const auto batch = backend->NewBatch();
  batch->Put(mvcc::Bucket::kKey, "key", "value");
  ASSERT_TRUE(backend->Write(*batch).ok());
  EXPECT_EQ(*backend->Get(mvcc::Bucket::kKey, "key"), "value");
  EXPECT_EQ(*backend->NewView()->Get(mvcc::Bucket::kKey, "key"), "value");
  EXPECT_TRUE(absl::IsNotFound(backend->Get(mvcc::Bucket::kKey, "other").status()));
  EXPECT_TRUE(told.empty());
  inside->FailWrite(1);
  EXPECT_FALSE(backend->Write(*batch).ok());
  EXPECT_EQ(told.size(), 1u);
}

// --- The log -------------------------------------------------------------------------------------

constexpr uint64_t kSelf = 7;
constexpr uint64_t kClusterId = 42;

class MemberLogTest : public RepairTest {
 protected:
  // Entries 1 to `last` of term 2, the first ten of them before a snapshot; 12 are committed. The
  // member voted for itself.
  void MakeLog(uint64_t last) {
    etcdserverpb::Metadata metadata;
    metadata.set_nodeid(kSelf);
    metadata.set_clusterid(kClusterId);
    auto wal = wal::Wal::Create(fs_, Options(), dir_.WalDir(), metadata.SerializeAsString());
    ASSERT_TRUE(wal.ok()) << wal.status();
    for (uint64_t index = 1; index <= last; ++index) {
      const wal::EntryView entry{0, 2, index, "x"};
      ASSERT_TRUE((*wal)->Save({2, kSelf, std::min<uint64_t>(index, 12)}, {&entry, 1}).ok());
      if (index != 10) continue;
      ASSERT_TRUE((*wal)->SaveSnapshot({10, 2, "conf"}).ok());
    }
    ASSERT_TRUE((*wal)->Close().ok());
  }

  static raft::Snapshot StateAt(uint64_t index, uint64_t term) {
    raft::Snapshot state;
    state.index = index;
    state.term = term;
    state.conf_state.voters = {1, 2, kSelf};
    snap::Membership document;
    document.members = {{1, {"http://a:1"}, false, "a", {}},
                        {2, {"http://b:1", "http://b:2"}, false, "b", {"http://b:3"}},
                        {kSelf, {"http://self:1"}, false, "self", {}}};
    state.data = base::Bytes::Copy(snap::MembershipJson(document));
    return state;
  }

  wal::Options Options() const {
    wal::Options options;
    options.clock = &clock_;
    options.segment_bytes = 4096;
    return options;
  }

  // As a start reads it.
  wal::Summary Read() {
    const auto start = wal::NewestSnapshotRecord(fs_, dir_.WalDir());
    EXPECT_TRUE(start.ok()) << start.status();
    auto summary = wal::ReadLog(fs_, dir_.WalDir(), *start, wal::IgnoreEntries);
    EXPECT_TRUE(summary.ok()) << summary.status();
    return *std::move(summary);
  }
};

TEST_F(MemberLogTest, EntriesBehindTheStateStay) {
  MakeLog(20);
  ASSERT_TRUE(server::ContinueLogBehind(fs_, clock_, dir_, StateAt(15, 2)).ok());
  const wal::Summary log = Read();
  EXPECT_EQ(log.snapshot.index, 15u);
  EXPECT_EQ(log.last_index, 20u) << "they were acknowledged";
  EXPECT_EQ(log.hard_state, (wal::HardState{2, kSelf, 15}));
}

TEST_F(MemberLogTest, AStateBeforeTheCommitIndexDoes) {
  MakeLog(20);
  ASSERT_TRUE(server::ContinueLogBehind(fs_, clock_, dir_, StateAt(11, 2)).ok());
  const wal::Summary log = Read();
  EXPECT_EQ(log.snapshot.index, 11u);
  EXPECT_EQ(log.last_index, 20u);
  EXPECT_EQ(log.hard_state, (wal::HardState{2, kSelf, 12}));
}

TEST_F(MemberLogTest, EntriesThatContradictTheStateGo) {
  MakeLog(20);
  ASSERT_TRUE(server::ContinueLogBehind(fs_, clock_, dir_, StateAt(15, 3)).ok());
  const wal::Summary log = Read();
  EXPECT_EQ(log.last_index, 15u) << "a later leader overwrote them";
  EXPECT_EQ(log.hard_state, (wal::HardState{3, 0, 15})) << "it never voted in that term";
}

TEST_F(MemberLogTest, AStateBeyondTheLogIsItsNewEnd) {
  MakeLog(20);
  ASSERT_TRUE(server::ContinueLogBehind(fs_, clock_, dir_, StateAt(500, 2)).ok());
  const wal::Summary log = Read();
  EXPECT_EQ(log.last_index, 500u);
  EXPECT_EQ(log.hard_state, (wal::HardState{2, kSelf, 500}));
}

TEST_F(MemberLogTest, AStateFromBeforeTheLogIsRefused) {
  MakeLog(20);
  EXPECT_TRUE(
      absl::IsFailedPrecondition(server::ContinueLogBehind(fs_, clock_, dir_, StateAt(9, 2))));
  EXPECT_TRUE(server::ContinueLogBehind(fs_, clock_, dir_, StateAt(10, 2)).ok());
  EXPECT_EQ(Read().last_index, 20u);
}

// The power goes after each write: the log is the old one or the new one, and nothing of what was
// acknowledged is missing.
TEST_F(MemberLogTest, EveryCrashLeavesTheOldLogOrTheNewOne) {
  const auto random = base::NewSeededRandom(1);
  int done = 0;
  for (uint64_t writes = 0; done == 0; ++writes) {
    fs_.RemoveTree("/data").IgnoreError();
    ASSERT_TRUE(fs_.CreateDirs(dir_.SnapDir()).ok());
    MakeLog(20);
    fs_.SyncAll();
    fs_.PowerOffAfter(writes);
    done += server::ContinueLogBehind(fs_, clock_, dir_, StateAt(15, 2)).ok() ? 1 : 0;
    fs_.CrashAtRandom(*random);
    const wal::Summary log = Read();
    EXPECT_TRUE(log.snapshot.index == 10 || log.snapshot.index == 15) << writes;
    EXPECT_EQ(log.last_index, 20u) << writes;
    EXPECT_EQ(log.hard_state.term, 2u);
    EXPECT_EQ(log.hard_state.vote, kSelf);
    EXPECT_TRUE(done == 0 || log.snapshot.index == 15u);
    ASSERT_TRUE(server::ContinueLogBehind(fs_, clock_, dir_, StateAt(16, 2)).ok())
        << "the next try";
    EXPECT_EQ(Read().last_index, 20u) << writes;
  }
}

TEST_F(MemberLogTest, TheLogKnowsTheMembers) {
  MakeLog(20);
  EXPECT_TRUE(server::ReadLogFacts(fs_, dir_)->others.empty()) << "its snapshot file is not there";
  ASSERT_TRUE(server::ContinueLogBehind(fs_, clock_, dir_, StateAt(15, 2)).ok());
  const auto facts = server::ReadLogFacts(fs_, dir_);
  ASSERT_TRUE(facts.ok()) << facts.status();
  EXPECT_EQ(facts->member_id, kSelf);
  EXPECT_EQ(facts->cluster_id, kClusterId);
  EXPECT_EQ(facts->begin_index, 15u);
  const server::PeerUrls others = {{"http://a:1"}, {"http://b:1", "http://b:2"}};
  EXPECT_EQ(facts->others, others);
  EXPECT_EQ(server::MembersInDamagedFiles(fs_, dir_, {}, {}), others);
  const server::KnownMembers alone{{{kSelf, {"http://self:1"}}}, 16};
  EXPECT_EQ(server::MembersInDamagedFiles(fs_, dir_, {}, alone), server::PeerUrls())
      << "the storage is newer";
}

TEST_F(MemberLogTest, ALogCutAmongTheFoundersDoesNotProveTheMemberAlone) {
  etcdserverpb::Metadata metadata;
  metadata.set_nodeid(kSelf);
  auto wal = wal::Wal::Create(fs_, Options(), dir_.WalDir(), metadata.SerializeAsString());
  ASSERT_TRUE(wal.ok()) << wal.status();
  const std::string self = membership::MemberToJson({kSelf, "self", {"http://self:1"}, {}, false});
  const base::Bytes change = raft::Encode(
      raft::ConfChange{0, raft::ConfChangeType::kAddNode, kSelf, base::Bytes::Copy(self)});
  const wal::EntryView entry{static_cast<int32_t>(raft::EntryType::kConfChange), 1, 1,
                             change.view()};
  ASSERT_TRUE((*wal)->Save({}, {&entry, 1}).ok());
  ASSERT_TRUE((*wal)->Sync().ok());
  EXPECT_EQ(server::MembersInDamagedFiles(fs_, dir_, {}, {}), std::nullopt);

  ASSERT_TRUE((*wal)->Save({1, 0, 1}, {}).ok());
  ASSERT_TRUE((*wal)->Close().ok());
  EXPECT_EQ(server::MembersInDamagedFiles(fs_, dir_, {}, {}), server::PeerUrls())
      << "the list is whole";
}

TEST_F(MemberLogTest, ALogIsWholeAgainOnceItHasWhatWasAcknowledged) {
  MakeLog(20);
  server::Damage damage;
  damage.found = "tocommit(20) is out of range [lastIndex(15)].";
  EXPECT_TRUE(server::CheckLogAgain(fs_, dir_, damage).ok());
  damage.applied_index = 21;
  EXPECT_EQ(PartDamagedBy(server::CheckLogAgain(fs_, dir_, damage)), DamagedPart::kLog);
  damage.applied_index = 0;
  damage.found = "tocommit(21) is out of range [lastIndex(20)].";
  EXPECT_EQ(PartDamagedBy(server::CheckLogAgain(fs_, dir_, damage)), DamagedPart::kLog);
}

TEST_F(MemberLogTest, TheLogAndTheStorageMustHaveOneOwner) {
  const auto found = [this] {
    return server::FindOwner(fs_, dir_).value().value_or(server::Owner());
  };
  EXPECT_EQ(found().member_id, 0u);
  MakeLog(20);
  EXPECT_EQ(found().member_id, kSelf);
  const server::FileLocation place{"/a \xff\n", "/w", true};
  ASSERT_TRUE(server::RecordOwner(fs_, dir_, {kSelf, kClusterId, place, {"http://self:1"}}).ok());
  EXPECT_EQ(found().place.data_dir, "/a \xff\n");
  EXPECT_EQ(found().place.wal_dir, "/w");
  EXPECT_TRUE(found().place.wal_has_device);
  for (const server::Owner& other :
       {server::Owner{kSelf + 1, kClusterId, {}, {}}, server::Owner{kSelf, 1, {}, {}}}) {
    ASSERT_TRUE(server::RecordOwner(fs_, dir_, other).ok());
    EXPECT_TRUE(absl::IsFailedPrecondition(server::FindOwner(fs_, dir_).status()));
  }
  fs_.Corrupt(server::OwnerPath(dir_), 23, 1);
  EXPECT_EQ(found().cluster_id, kClusterId) << "a damaged file says nothing";
}

TEST_F(MemberLogTest, AnOldSegmentThatCannotBeOpenedHidesNoOwner) {
  MakeLog(20);
  const std::string old = base::JoinPath(dir_.WalDir(), "0000000000000000-0000000000000000.wal");
  const std::string last = base::JoinPath(dir_.WalDir(), "0000000000000001-0000000000000001.wal");
  ASSERT_TRUE(fs_.Rename(old, last).ok());
  ASSERT_TRUE(fs_.CreateDirs(old).ok());
  const auto owner = server::FindOwner(fs_, dir_);
  ASSERT_TRUE(owner.ok()) << owner.status();
  EXPECT_EQ(owner->value_or(server::Owner()).member_id, kSelf);
}

TEST_F(MemberLogTest, ADamagedLogSaysSo) {
  MakeLog(20);
  const auto names = fs_.List(dir_.WalDir());
  auto file = fs_.Open(base::JoinPath(dir_.WalDir(), names->front()), base::OpenMode::kReadWrite);
  ASSERT_TRUE((*file)->WriteAt(200, std::string_view("damage")).ok());
  const auto facts = server::ReadLogFacts(fs_, dir_);
  EXPECT_EQ(PartDamagedBy(facts.status()), DamagedPart::kLog) << facts.status();
}

}  // namespace
}  // namespace etcdd::repair
