#include <atomic>
#include <functional>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "server/backup/replay/check_files.h"
#include "server/backup/replay/compressed_file.h"
#include "server/backup/replay/read_chain.h"
#include "server/backup/replay/verify.h"
#include "tests/server/backup/replay/archived_member.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::replay {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

class ReplayTest : public ArchivedMemberTest {
 protected:
  void Write(const std::string& key, const std::string& value = "v") {
    ASSERT_TRUE(member_.Put(key, value).ok());
  }

  // Many of them are refused, which a replay must do as well.
  void RandomRequest(std::mt19937& random) {
    const auto below = [&](int end) {
      return static_cast<int>(random() % static_cast<uint32_t>(end));
    };
    const std::string key = absl::StrCat(below(2) == 0 ? "a" : "z", below(8));
    const std::string user = below(3) == 0 ? "alice" : "root";
    const int64_t lease = 1 + below(4);
    etcdserverpb::TxnRequest txn;
    txn.add_compare()->set_key(key);  // its version is 0
    txn.add_success()->mutable_request_put()->set_key(key);
    txn.add_failure()->mutable_request_delete_range()->set_key(key);
    etcdserverpb::PutRequest& kept = *txn.add_failure()->mutable_request_put();
    kept.set_key("a");
    kept.set_ignore_value(true);
    etcdserverpb::CompactionRequest compaction;
    compaction.set_revision(revision() - below(5));
    etcdserverpb::LeaseGrantRequest grant;
    grant.set_id(lease);
    grant.set_ttl(1000 + below(100));
    etcdserverpb::LeaseRevokeRequest revocation;
    revocation.set_id(lease);
    const std::vector<std::function<absl::Status()>> requests = {
        [&] { return Put(user, key); },
        [&] { return Put(user, key, lease); },
        [&] { return CallAs(user, "KV/Txn", txn); },
        [&] { return CallAs(user, "KV/Txn", txn); },
        [&] { return CallAs("root", "KV/Compact", compaction); },
        [&] { return CallAs(user, "Lease/LeaseGrant", grant); },
        [&] { return CallAs(user, "Lease/LeaseRevoke", revocation); },
        [&] { return UserAdd(key, "secret", user); },
        [&] { return RevokeRole("alice", "writer", "root"); },
        [&] { return GrantRole("alice", "writer", "root"); },
    };
    requests[random() % requests.size()]().IgnoreError();
    member_.clock.AdvanceBy(absl::Milliseconds(100));  // a compaction ends
    member_.Run();
  }

  void Flip(const std::string& name) {
    std::string bytes = bucket_.Objects().at(name);
    bytes[bytes.size() - 6] ^= 1;
    bucket_.Set(name, bytes);
  }

  absl::StatusOr<Verified> VerifyNewest() {
    const archive::Timeline timeline = Timeline();
    return Verify(place_, timeline, timeline.chains.back(), scratch_.Path("proof"));
  }
};

TEST_F(ReplayTest, EveryMomentOfARandomHistoryIsTheLiveState) {
  Write("a", "kept");
  ShipBase();
  AddUser("alice", {{"writer", authpb::Permission::READWRITE, "a", "b"}});
  EnableAuth();
  std::map<uint64_t, std::string> by_index;
  std::map<int64_t, std::string> by_revision;
  std::mt19937 random(31);
  for (int step = 1; step <= 150; ++step) {
    const int64_t before = revision();
    RandomRequest(random);
    by_index[index()] = Contents(live());
    if (revision() > before) by_revision[revision()] = Contents(live());
    if (step % 7 == 0) ShipLog();
    if (step % 25 == 0) ShipHash();
    if (step % 40 == 0) ShipBase();
  }
  ASSERT_GT(by_revision.size(), 40u);
  ASSERT_GT(live().compact_revision(), 20);
  for (const auto& [at, contents] : by_index) {
    ASSERT_EQ(ContentsAt(RecoveryTarget::OfTime(TimeOf(at) + absl::Milliseconds(500))), contents)
        << at;
  }
  for (const auto& [at, contents] : by_revision) {
    ASSERT_EQ(ContentsAt(RecoveryTarget::OfRevision(at)), contents) << at;
  }
  EXPECT_EQ(ContentsAt(RecoveryTarget::OfIndex(by_index.begin()->first)), by_index.begin()->second);
  EXPECT_EQ(ContentsAt({}), Contents(live()));
}

TEST_F(ReplayTest, ARevisionIsTheSameEntryWhenTheArchiveGrows) {
  ShipBase();
  Write("k");
  ShipLog();
  const std::string then = Contents(live());
  ASSERT_TRUE(member_.LeaseGrant(1, 100).ok());
  ShipBase();
  EXPECT_EQ(ContentsAt(RecoveryTarget::OfRevision(revision())), then);
  EXPECT_NE(ContentsAt({}), then);
}

TEST_F(ReplayTest, WritesThatAnAlarmRefusedStayRefused) {
  ShipBase();
  Write("before");
  const auto racing = [&] {  // proposed before the alarm is applied
    etcdserverpb::AlarmRequest alarm;
    alarm.set_action(etcdserverpb::AlarmRequest::ACTIVATE);
    alarm.set_alarm(etcdserverpb::NOSPACE);
    const auto raised = Begin("Maintenance/Alarm", alarm, {});
    return member_.Put("refused", "v");
  };
  EXPECT_FALSE(racing().ok());
  ShipLog();
  EXPECT_EQ(ContentsAt({}), Contents(live()));
}

TEST_F(ReplayTest, AMomentOutsideTheArchiveIsRefusedWithTheNearestOnes) {
  Write("k");
  ShipBase();
  Write("k");
  ShipLog();
  Write("k");
  const std::string lost = ShipLog();
  Write("k");
  ShipBase();
  Write("k");
  ShipLog();
  bucket_.Erase(lost);
  EXPECT_THAT(ContentsAt(RecoveryTarget::OfRevision(1)),
              AllOf(HasSubstr("before the oldest base"), HasSubstr("restored is revision 2 (")));
  EXPECT_THAT(
      ContentsAt(RecoveryTarget::OfRevision(4)),
      AllOf(HasSubstr("is missing"), HasSubstr("are revision 3 ("), HasSubstr("and revision 5 (")));
  EXPECT_THAT(ContentsAt(RecoveryTarget::OfRevision(7)), HasSubstr("restored is revision 6 ("));
  EXPECT_EQ(ContentsAt({}), Contents(live()));
  EXPECT_EQ(FindMissingFiles(Timeline()).size(), 1u);
}

TEST_F(ReplayTest, AMomentAfterAnUnrecordedBumpIsRefused) {
  ShipBase();
  Write("k");
  const auto before = RecoveryTarget::OfTime(TimeOf(index()));
  const auto by_revision = RecoveryTarget::OfRevision(revision());
  const std::string then = Contents(live());
  BeginTerm();
  Write("after");
  const uint64_t within = index();
  Write("later");
  ShipLog(/*is_late=*/false, /*bump=*/1000);
  EXPECT_THAT(ContentsAt({}), HasSubstr("the live cluster"));
  EXPECT_THAT(ContentsAt(RecoveryTarget::OfTime(TimeOf(within))), HasSubstr("the live cluster"));
  EXPECT_EQ(ContentsAt(before), then);
  EXPECT_EQ(ContentsAt(by_revision), then);
}

TEST_F(ReplayTest, ATimeBeforeAnEntryWhoseTimeIsNotKnownIsRefused) {
  ShipBase();
  const uint64_t known = index();
  const std::string then = Contents(live());
  Write("k");
  ShipLog(/*is_late=*/true);
  EXPECT_EQ(ContentsAt(RecoveryTarget::OfTime(TimeOf(known))), then);
  EXPECT_THAT(ContentsAt(RecoveryTarget::OfTime(TimeOf(known) + absl::Milliseconds(1))),
              HasSubstr("did not see when it was committed"));
}

TEST_F(ReplayTest, AnOlderBaseStandsInForADamagedOne) {
  const std::string older = ShipBase();
  Write("k");
  const std::string newer = ShipBase();
  Write("k");
  ShipLog();
  Flip(newer);
  const absl::StatusOr<Rebuilt> rebuilt = RebuildAt({});
  ASSERT_TRUE(rebuilt.ok()) << rebuilt.status();
  EXPECT_EQ(Contents(rebuilt->state->store()), Contents(live()));
  EXPECT_THAT(rebuilt->bypassed.at(0).ToString(), HasSubstr(newer));
  EXPECT_THAT(VerifyNewest().status().ToString(), HasSubstr(newer));
  Flip(older);
  EXPECT_THAT(ContentsAt({}), AllOf(HasSubstr("DATA_LOSS"), HasSubstr(older), HasSubstr(newer)));
}

TEST_F(ReplayTest, ADamagedLogFileEndsWhatCanBeRestored) {
  ShipBase();
  Write("k");
  ShipLog();
  const std::string then = Contents(live());
  Write("k");
  const std::string damaged = ShipLog();
  Flip(damaged);
  EXPECT_THAT(ContentsAt({}), AllOf(HasSubstr(damaged), HasSubstr("restored is revision 2 (")));
  EXPECT_EQ(ContentsAt(RecoveryTarget::OfRevision(2)), then);
  const auto found = CheckFiles(place_, Timeline()).value();
  ASSERT_EQ(found.size(), 1u);
  EXPECT_THAT(found[0].ToString(), HasSubstr(damaged));
}

TEST_F(ReplayTest, AProofNeedsTheLiveHash) {
  ShipBase();
  Write("k");
  ShipLog();
  EXPECT_FALSE(VerifyNewest().value().compared_at.has_value());
  const std::string hash = ShipHash();
  EXPECT_EQ(VerifyNewest().value().compared_at.value_or(archive::Position()).index, index());
  bucket_.Set(hash, "cut");
  EXPECT_TRUE(absl::IsDataLoss(VerifyNewest().status()));
  ShipHash(/*wrong_by=*/1);
  EXPECT_THAT(VerifyNewest().status().ToString(), HasSubstr("the live cluster had"));
  EXPECT_THAT(ContentsAt({}), HasSubstr("the live cluster had"));
  EXPECT_FALSE(fs_->Exists(scratch_.Path("proof")));
}

TEST_F(ReplayTest, ItEndsWhenItIsCancelledAtAnyStep) {
  ShipBase();
  Write("k");
  ShipHash();
  std::atomic<bool> cancelled = false;
  int steps_left = -1;
  place_.cancelled = &cancelled;
  place_.progress = [&](uint64_t, uint64_t) {
    if (--steps_left == 0) cancelled = true;
    return absl::OkStatus();
  };
  ASSERT_TRUE(VerifyNewest().ok());
  const int steps = -1 - steps_left;
  ASSERT_GT(steps, 2);
  for (int step = 1; step < steps; ++step) {
    cancelled = false;
    steps_left = step;
    EXPECT_TRUE(absl::IsCancelled(VerifyNewest().status())) << step;
    EXPECT_FALSE(fs_->Exists(scratch_.Path("proof")));
  }
}

TEST_F(ReplayTest, KeysBeyondItsMemoryEndItButCompactedOnesDoNot) {
  const auto long_key = [](int number) { return absl::StrCat(number, std::string(100'000, 'k')); };
  place_.memory_bytes = 8 << 20;
  ShipBase();
  for (int i = 0; i < 40; ++i) {
    Write(long_key(i));
    ASSERT_TRUE(member_.Delete(long_key(i)).ok());
    ASSERT_TRUE(member_.Compact(revision()).ok());
  }
  ShipLog();
  EXPECT_TRUE(VerifyNewest().ok());
  for (int i = 0; i < 40; ++i) Write(long_key(i));
  ShipLog();
  EXPECT_TRUE(IsOutOfMemory(VerifyNewest().status()));
}

TEST_F(ReplayTest, ABaseWhoseKeysExceedTheMemoryIsNotOpenedButALongHistoryIs) {
  const std::string long_key(100'000, 'k');
  place_.memory_bytes = 8 << 20;
  for (int i = 0; i < 60; ++i) Write(long_key);
  ShipBase();
  EXPECT_EQ(ContentsAt(RecoveryTarget()), Contents(live()));
  for (int i = 0; i < 60; ++i) Write(absl::StrCat(i, long_key));
  ShipBase();
  EXPECT_TRUE(IsOutOfMemory(RebuildAt(RecoveryTarget()).status()));
}

TEST_F(ReplayTest, TheCopiesOfKeysInLeasesCountForTheMemoryOfABase) {
  place_.memory_bytes = 8 << 20;
  ASSERT_TRUE(member_.LeaseGrant(1, 1000).ok());
  for (const int64_t lease : {0, 1}) {
    for (int i = 0; i < 20; ++i) {
      ASSERT_TRUE(member_.Put(absl::StrCat(i, std::string(100'000, 'k')), "", lease).ok());
    }
    ShipBase();
    EXPECT_EQ(IsOutOfMemory(VerifyNewest().status()), lease != 0);
  }
}

TEST_F(ReplayTest, EachKindOfLargeDeletionAsksForMemoryFirst) {
  place_.check_memory = [](uint64_t bytes) {
    return bytes > 0 ? OutOfMemory("none") : absl::OkStatus();
  };
  etcdserverpb::TxnRequest txn;
  etcdserverpb::DeleteRangeRequest& range = *txn.add_success()->mutable_request_delete_range();
  range.set_key("0");
  range.set_range_end("9");
  const std::vector<std::function<bool()>> deletions = {
      [&] { return member_.Txn(txn).ok(); },
      [&] { return CallAs("", "KV/DeleteRange", range).ok(); },
      [&] { return member_.LeaseRevoke(1).ok(); }};
  ASSERT_TRUE(member_.LeaseGrant(1, 1000).ok());
  for (const auto& deletion : deletions) {
    for (int i = 0; i < 4; ++i) {
      ASSERT_TRUE(member_.Put(absl::StrCat(i, std::string(100'000, 'k')), "", 1).ok());
    }
    ShipBase();
    EXPECT_TRUE(VerifyNewest().ok());
    ASSERT_TRUE(deletion());
    ShipLog();
    EXPECT_TRUE(IsOutOfMemory(VerifyNewest().status()));
  }
}

TEST_F(ReplayTest, ReadingAChainFindsEachDamagedOrMissingFileAndAnotherLog) {
  Write("k");
  const std::string base = ShipBase();
  Write("k");
  const std::string log = ShipLog();
  Write("k");
  ShipLog();
  const archive::Timeline timeline = Timeline();
  archive::Chain chain = timeline.chains.back();
  const auto read = [&] { return ReadChain(place_, timeline, chain, scratch_.Path("b")).status(); };
  for (const std::string& name : {base, log}) {
    const std::string intact = bucket_.Objects().at(name);
    Flip(name);
    EXPECT_THAT(read().ToString(), AllOf(HasSubstr("DATA_LOSS"), HasSubstr(name)));
    bucket_.Erase(name);
    EXPECT_TRUE(absl::IsDataLoss(read()));
    bucket_.Set(name, intact);
    EXPECT_EQ(read(), absl::OkStatus());
  }
  ++chain.end.digest;
  EXPECT_TRUE(absl::IsDataLoss(read()));
  EXPECT_FALSE(fs_->Exists(scratch_.Path("b")));
}

TEST(CompressedFileTest, ReadsAnyRangeAndTakesLittleSpace) {
  testing::FaultFileSystem disk;
  const auto file = NewCompressedFile(disk.Open("/file", base::OpenMode::kTruncate).value());
  std::string content;
  for (const size_t size : {0, 1, (128 << 10) - 1, 300'000, 77}) {
    std::string piece;
    while (piece.size() < size) absl::StrAppend(&piece, piece.size(), std::string(999, 'v'));
    piece.resize(size);
    ASSERT_EQ(file->WriteAt(content.size(), piece), absl::OkStatus());
    content += piece;
    ASSERT_EQ(file->Size().value(), content.size());
    for (const size_t offset : {content.size(), content.size() / 2, size_t{0}}) {
      for (const size_t length : {0, 4096, 1 << 20}) {
        ASSERT_EQ(file->ReadAt(offset, length, &piece), absl::OkStatus());
        ASSERT_TRUE(piece == content.substr(offset, length)) << offset << " " << length;
      }
    }
  }
  EXPECT_LT(disk.used_bytes(), content.size() / 20);
  disk.Corrupt("/file", 0, 1);
  EXPECT_TRUE(absl::IsInternal(file->ReadAt(0, 1, &content)));
}

TEST_F(ReplayTest, TheUnpackedBaseIsSyncedInStepsOnlyWhereThatIsAskedFor) {
  for (int i = 0; i < 16; ++i) Write(absl::StrCat(i), std::string(1 << 20, 'v'));
  ShipBase();
  const archive::Timeline timeline = Timeline();
  testing::FaultFileSystem disk;
  ASSERT_EQ(disk.CreateDirs("/scratch"), absl::OkStatus());
  place_.fs = &disk;
  const auto read = [&] {
    return ReadChain(place_, timeline, timeline.chains.back(), "/scratch/base").status();
  };
  EXPECT_EQ(read(), absl::OkStatus());
  EXPECT_EQ(disk.Count(testing::FileOp::kSync), 0);

  place_.unsynced_bytes_max = 4 << 20;
  EXPECT_EQ(read(), absl::OkStatus());
  EXPECT_THAT(disk.Count(testing::FileOp::kSync), AllOf(::testing::Ge(3), ::testing::Le(4)));

  // A failed sync of the scratch disk must not count as damage of the archive.
  disk.Inject({.op = testing::FileOp::kSync});
  EXPECT_THAT(read().ToString(), AllOf(HasSubstr("INTERNAL"), HasSubstr("injected")));
}

}  // namespace
}  // namespace etcdd::replay
