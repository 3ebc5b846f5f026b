// A member whose WAL or storage is slow, or does not answer at all.

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/apply/etcd_log.h"
#include "server/member/etcd_server_limits.h"
#include "tests/server/member/follower_fixture.h"

namespace etcdd::server {
namespace {

using ::testing::HasSubstr;
using ::testing::Optional;

class CrampedBackend final : public mvcc::MemBackend {
 public:
  bool HasRoom() override { return has_room; }
  absl::Status Write(mvcc::Batch& batch) override {
    EXPECT_TRUE(has_room);
    if (fills_up) has_room = false;
    return MemBackend::Write(batch);
  }
  absl::Duration DiskWait() const override { return disk_wait; }

  bool has_room = true;
  bool fills_up = false;  // with every write
  absl::Duration disk_wait;
};

etcdserverpb::TxnRequest KeepValue() {
  etcdserverpb::TxnRequest txn;
  auto* const put = txn.add_success()->mutable_request_put();
  put->set_key("k");
  put->set_ignore_value(true);
  return txn;
}

// The WAL's present job ends; the next one is held.
void EndOneJob(MemberFixture& member) {
  member.wal.Release();
  member.wal.held = true;
  member.Run();
}

TEST(SlowDiskTest, SnapshotsGoOnThoughWritesWaitAfterEverySync) {
  MemberFixture member;
  member.options.snapshot_count = 10;
  int snapshots = 0;
  member.save_snapshot = [&snapshots](const SnapshotPoint&) {
    ++snapshots;
    return absl::OkStatus();
  };
  ASSERT_TRUE(member.Start().ok());
  member.wal.held = true;
  for (int i = 0; i < 110; ++i) {
    member.PutLater("k", absl::StrCat(i));
    member.Run();
    EndOneJob(member);
  }
  EXPECT_GE(snapshots, 9);
  member.Crash();
  member.wal.held = false;
  ASSERT_TRUE(member.Start().ok());
  EXPECT_EQ(member.Get("k"), "108");
}

TEST(SlowDiskTest, AStalledWalIsReportedWhileItHangsAndNoLonger) {
  MemberFixture member;
  ASSERT_TRUE(member.Start().ok());
  ASSERT_TRUE(member.Put("k", "old").ok());
  member.wal.held = true;
  const OutcomePointer put = member.PutLater("k", "new");
  member.clock.AdvanceBy(absl::Milliseconds(900));
  EXPECT_EQ(member.server->disk().Stall(), std::nullopt);
  EXPECT_THAT(member.registry->TextPage(), HasSubstr("etcdd_disk_slow_total{part=\"wal\"} 1\n"));
  member.clock.AdvanceBy(absl::Milliseconds(1100));
  EXPECT_THAT(member.server->disk().Stall(), Optional(HasSubstr("wal")));
  const std::string page = member.registry->TextPage();
  EXPECT_THAT(page, HasSubstr("etcdd_disk_stalled{part=\"wal\"} 1\n"));
  EXPECT_THAT(page, HasSubstr("etcdd_disk_stalled{part=\"storage\"} 0\n"));
  EXPECT_THAT(page, HasSubstr("etcdd_disk_wait_seconds{part=\"wal\"} 2\n"));
  EXPECT_THAT(page, HasSubstr("etcdd_disk_slow_total{part=\"wal\"} 1\n"));
  EXPECT_EQ(member.Get("k"), "old");
  EXPECT_FALSE(put->done);
  EndOneJob(member);
  EXPECT_TRUE(put->ok());
  EXPECT_EQ(member.server->disk().Stall(), std::nullopt);
}

TEST(SlowDiskTest, TheLimitFollowsTheElectionTimeout) {
  MemberFixture member;
  member.options.tick_interval = absl::Seconds(1);
  ASSERT_TRUE(member.Start().ok());
  member.wal.held = true;
  member.PutLater("k", "v");
  member.clock.AdvanceBy(absl::Seconds(9));
  EXPECT_EQ(member.server->disk().Stall(), std::nullopt);
  member.clock.AdvanceBy(absl::Seconds(2));
  EXPECT_NE(member.server->disk().Stall(), std::nullopt);
}

TEST(SlowDiskTest, NothingIsWrittenToAStorageWithoutRoom) {
  MemberFixture member;
  const auto backend = std::make_shared<CrampedBackend>();
  member.backend = backend;
  member.options.store.compaction_step_revisions_max = 2;
  member.options.compaction_pause = absl::Milliseconds(10);
  ASSERT_TRUE(member.Start().ok());
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(member.Put("k", "old").ok());
  const int64_t revision = member.server->store().revision();
  ASSERT_TRUE(member.Compact(revision).ok());
  backend->has_room = false;
  const OutcomePointer put = member.PutLater("k", "new");
  member.clock.AdvanceBy(absl::Seconds(4));
  EXPECT_FALSE(put->done);
  EXPECT_EQ(member.Get("k", /*serializable=*/true), "old");
  EXPECT_THAT(member.server->disk().Stall(), Optional(HasSubstr("storage")));
  backend->has_room = true;
  member.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_TRUE(put->ok());
  EXPECT_EQ(member.server->store().finished_compact_revision(), revision);
  EXPECT_EQ(member.server->disk().Stall(), std::nullopt);
}

TEST(SlowDiskTest, ManyWritesThatWaitForRoomDoNotLockOutTheNext) {
  MemberFixture member;
  const auto backend = std::make_shared<CrampedBackend>();
  member.backend = backend;
  ASSERT_TRUE(member.Start().ok());
  backend->has_room = false;
  std::vector<OutcomePointer> puts;
  for (uint64_t i = 0; i < kUnappliedEntriesMax + 200; ++i) {
    puts.push_back(member.PutLater("k", "v"));
    if (i % 100 == 0) member.Run();
  }
  EXPECT_FALSE(puts.front()->done);
  backend->has_room = true;
  member.clock.AdvanceBy(absl::Seconds(1));
  for (const OutcomePointer& put : puts) ASSERT_TRUE(put->ok()) << put->status;
}

TEST(SlowDiskTest, EveryStepOfACompactionAndOfTheIndexWaitsForRoom) {
  MemberFixture member;
  const auto backend = std::make_shared<CrampedBackend>();
  member.backend = backend;
  member.options.store.compaction_step_revisions_max = 2;
  member.options.store.full_scan_bytes_max = 0;
  member.options.store.index_changes_max = 1;
  ASSERT_TRUE(member.Start().ok());
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(member.Put("k", "v").ok());
  const int64_t revision = member.server->store().revision();
  backend->fills_up = true;
  ASSERT_TRUE(member.Compact(revision).ok());
  for (int flush = 0; flush < 50; ++flush) {
    member.clock.AdvanceBy(absl::Milliseconds(100));
    backend->has_room = true;
  }
  EXPECT_EQ(member.server->store().finished_compact_revision(), revision);
}

TEST(SlowDiskTest, TheWorkerWritesASuspendedEntryThatFindsNoRoom) {
  MemberFixture member;
  const auto backend = std::make_shared<CrampedBackend>();
  member.backend = backend;
  member.options.store.resident_bytes_max = 0;
  ASSERT_TRUE(member.Start().ok());
  ASSERT_TRUE(member.Put("k", std::string(200, 'v')).ok());
  member.reader.held = true;
  const OutcomePointer kept = member.TxnLater(KeepValue());
  member.Run();
  backend->has_room = false;
  member.reader.Release();
  member.reader.held = true;
  member.Run();
  EXPECT_FALSE(kept->done);
  // A leader hands over by this figure.
  backend->disk_wait = absl::Seconds(1);
  EXPECT_EQ(member.server->apply_loop().HeldByStorage(), backend->disk_wait);
  backend->has_room = true;
  member.reader.Release();
  member.Run();
  EXPECT_TRUE(kept->ok());
}

TEST(SlowDiskTest, AKeptValueIsReadFromDiskByAnotherThread) {
  MemberFixture member;
  member.options.store.resident_bytes_max = 0;
  ASSERT_TRUE(member.Start().ok());
  const std::string value(200, 'v');
  ASSERT_TRUE(member.Put("k", value).ok());
  member.reader.held = true;
  const OutcomePointer kept = member.TxnLater(KeepValue());
  member.Run();
  EXPECT_FALSE(kept->done);
  member.reader.Release();
  member.Run();
  EXPECT_TRUE(kept->ok());
  EXPECT_EQ(member.Get("k"), value);
}

class StalledFollowerTest : public FollowerTest {
 protected:
  static constexpr uint64_t kUnsavedBytes = 100'000;

  void SetUp() override {
    member_.bootstrap.log.unsaved_bytes = kUnsavedBytes;
    member_.options.snapshot_count = 5;
    FollowerTest::SetUp();
    AppendPut("saved");
    member_.wal.held = true;
    AppendPut("first");
    member_.clock.AdvanceBy(member_.options.tick_interval);
    transport_.sent.clear();
  }

  void AppendPut(const std::string& value) {
    etcdserverpb::PutRequest put;
    put.set_key("k");
    put.set_value(value);
    Append(apply::EncodeForLog(membership::kOwnLevel, {.id = last_}, apply::RequestKind::kPut,
                               put.SerializeAsString())
               .value());
    member_.Run();
  }
  std::optional<std::string> Value() { return member_.Get("k", /*serializable=*/true); }
  bool HasAcknowledged() const {
    return std::ranges::any_of(transport_.sent, [](const raft::Message& message) {
      return message.type == raft::MessageType::kAppResp;
    });
  }
  // The process dies; the storage keeps all that it may.
  void KillAndRestart() {
    member_.Stop();
    member_.backend->Crash(member_.backend->unflushed_batches());
    member_.wal.held = false;
    const absl::Status started = member_.Start();
    ASSERT_TRUE(started.ok()) << started;
  }
};

TEST_F(StalledFollowerTest, NeitherAppliesNorAcknowledgesWhatItsWalLacks) {
  for (int i = 0; i < 20; ++i) AppendPut(absl::StrCat(i));
  EXPECT_EQ(Value(), "saved");
  EXPECT_FALSE(HasAcknowledged());
  ASSERT_TRUE(member_.backend->Flush().ok());
  KillAndRestart();
  EXPECT_EQ(Value(), "saved");
}

TEST_F(StalledFollowerTest, TakesItsSnapshotOnceTheWalHasTheEntries) {
  for (int i = 0; i < 20; ++i) AppendPut(absl::StrCat(i));
  member_.wal.Release();
  member_.Run();
  EXPECT_TRUE(HasAcknowledged());
  EXPECT_EQ(member_.backend->unflushed_batches(), 0u);
  member_.Crash();
  ASSERT_TRUE(member_.Start().ok());
  EXPECT_EQ(Value(), "19");
}

TEST_F(StalledFollowerTest, StaysWithinItsMemoryAndKeepsItsLeader) {
  for (int i = 0; i < 1000; ++i) {
    AppendPut(std::string(1000, 'v'));
    member_.clock.AdvanceBy(absl::Milliseconds(10));
  }
  for (const MemoryPart& part : member_.server->memory().Parts()) {
    if (part.name != "raft_entries") continue;
    EXPECT_GT(part.bytes, kUnsavedBytes / 2);
    EXPECT_LE(part.bytes, kUnsavedBytes);
  }
  EXPECT_EQ(member_.server->leader(), leader_);
}

}  // namespace
}  // namespace etcdd::server
