// The log as raft reads it: memory and the WAL's files together are one log.

#include "server/consensus/log_storage.h"

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/base/crc32c.h"
#include "server/base/random.h"
#include "server/consensus/wal_writer.h"
#include "tests/raft/memory_storage.h"
#include "tests/support/fake_clock.h"
#include "tests/support/fault_file_system.h"
#include "wal/wal.h"

namespace etcdd::consensus {
namespace {

constexpr char kWalDir[] = "/member/wal";
constexpr LogLimits kLimits = {.memory_bytes = 2000, .catch_up_bytes = 20'000, .piece_bytes = 500};

class LogStorageTest : public ::testing::Test {
 protected:
  LogStorageTest() {
    options_.clock = &clock_;
    options_.segment_bytes = 16 << 10;
    wal_ = *wal::Wal::Create(fs_, options_, kWalDir, "metadata");
  }

  // Entries from `first` on, written as the raft loop does.
  void Append(uint64_t first, size_t count, uint64_t term, size_t bytes = 100) {
    std::vector<raft::Entry> entries;
    std::vector<wal::EntryView> views;
    for (uint64_t index = first; index < first + count; ++index) {
      std::string data = absl::StrCat(index, " of ", term, " ");
      data.resize(bytes, 'x');
      entries.push_back({raft::EntryType::kNormal, term, index, base::Bytes::Copy(data)});
    }
    for (const raft::Entry& entry : entries) {
      views.push_back({0, entry.term, entry.index, entry.data.view()});
    }
    const wal::Place place = wal_->end();
    ASSERT_TRUE(wal_->Save({term, 1, 0}, views).ok());
    ASSERT_TRUE(wal_->Sync().ok());
    storage_->Append(entries, place);
    model_.Append(entries);
  }

  // The process ends; the next one finds the log behind the snapshot at `index`.
  void Restart(uint64_t index) {
    if (index > snapshot_.index) {
      snapshot_ = {index, *storage_->Term(index), "state"};
      ASSERT_TRUE(wal_->SaveSnapshot(snapshot_).ok());
    }
    wal_.reset();
    storage_ = std::make_unique<LogStorage>(fs_, kWalDir, kLimits);
    auto snapshot = std::make_shared<raft::Snapshot>();
    snapshot->index = snapshot_.index;
    snapshot->term = snapshot_.term;
    ASSERT_TRUE(storage_->ApplySnapshot(std::move(snapshot)).ok());
    auto opened = wal::Wal::Open(fs_, options_, kWalDir, snapshot_,
                                 [this](const wal::EntryView& entry, const wal::Place& place) {
                                   storage_->AddSaved(entry, place);
                                 });
    ASSERT_TRUE(opened.ok()) << opened.status();
    storage_->CutBehind(opened->summary.last_index);
    wal_ = std::move(opened->wal);
    EXPECT_EQ(storage_->memory_bytes(), 0u);
    if (model_.FirstIndex() <= snapshot_.index) {
      ASSERT_TRUE(model_.Compact(snapshot_.index).ok());
    }
  }

  // Deletes what a snapshot at `index` makes superfluous.
  void Purge(uint64_t index) {
    ASSERT_TRUE(wal_->SaveSnapshot({index, 1, "state"}).ok());
    ASSERT_TRUE(wal_->ReleaseTo(index).ok());
    ASSERT_TRUE(wal::PurgeSegments(fs_, kWalDir, 1, storage_->first_segment_seq()).ok());
  }

  // Both ways to read the log say the same, from `low` on.
  void ExpectAsModel(uint64_t low, uint64_t bytes_max) {
    ASSERT_EQ(storage_->FirstIndex(), model_.FirstIndex());
    ASSERT_EQ(storage_->LastIndex(), model_.LastIndex());
    const auto term = storage_->Term(low - 1);
    const auto model_term = model_.Term(low - 1);
    ASSERT_EQ(term.status(), model_term.status()) << low - 1;
    if (term.ok()) {
      ASSERT_EQ(*term, *model_term) << low - 1;
    }
    if (low > model_.LastIndex()) return;
    std::vector<raft::Entry> read;
    std::vector<raft::Entry> expected;
    const absl::Status status = storage_->Entries(low, storage_->LastIndex() + 1, bytes_max, &read);
    ASSERT_EQ(status, model_.Entries(low, model_.LastIndex() + 1, bytes_max, &expected));
    if (!status.ok()) return;
    ASSERT_FALSE(read.empty());
    // It may stop early, at the end of a file.
    ASSERT_LE(read.size(), expected.size());
    expected.resize(read.size());
    ASSERT_EQ(read, expected);
  }

  std::string SegmentPath(uint64_t seq, uint64_t index) {
    return base::JoinPath(kWalDir, wal::FormatSegmentName({seq, index}));
  }

  wal::Options options_;
  testing::FakeClock clock_;
  testing::FaultFileSystem fs_;
  std::unique_ptr<wal::Wal> wal_;
  std::unique_ptr<LogStorage> storage_ = std::make_unique<LogStorage>(fs_, kWalDir, kLimits);
  wal::SnapshotRecord snapshot_;  // what a restart begins with
  raft::MemoryStorage model_;
};

TEST_F(LogStorageTest, AppliedEntriesLeaveMemoryAndAreReadBack) {
  for (uint64_t index = 1; index <= 1000; index += 10) Append(index, 10, 1 + index / 300);
  storage_->Shrink(0);
  EXPECT_EQ(storage_->memory_bytes(), 2 * kLimits.memory_bytes) << "what is not applied yet";
  storage_->Shrink(1000);
  EXPECT_EQ(storage_->memory_bytes(), kLimits.memory_bytes);
  Purge(900);
  ASSERT_FALSE(fs_.Exists(SegmentPath(0, 0)));
  for (uint64_t low = 1; low <= 1000; ++low) ExpectAsModel(low, 1500);
  // All of it, a message at a time.
  std::vector<raft::Entry> all;
  while (all.size() < 1000) {
    ASSERT_TRUE(storage_->Entries(all.size() + 1, 1001, 1 << 20, &all).ok());
  }
}

// A log that is all in memory is the model.
TEST_F(LogStorageTest, IsOneLogWhateverHappens) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    const auto random = base::NewSeededRandom(seed);
    uint64_t term = storage_->LastIndex() == 0 ? 1 : *storage_->Term(storage_->LastIndex());
    uint64_t applied = storage_->LastIndex();
    for (int step = 0; step < 300; ++step) {
      const uint64_t last = storage_->LastIndex();
      switch (random->Uniform(9)) {
        case 0:  // a new leader replaces what is not committed
          Append(applied + 1 + random->Uniform(last - applied + 1), 1 + random->Uniform(5), ++term);
          break;
        case 1:
          applied += random->Uniform(last - applied + 1);
          break;
        case 2: {
          const uint64_t index = applied - random->Uniform(std::min<uint64_t>(applied, 300) + 1);
          ASSERT_EQ(storage_->Compact(index).ok(), model_.Compact(index).ok());
          break;
        }
        case 3: {
          if (random->Uniform(10) != 0) break;
          auto snapshot = std::make_shared<raft::Snapshot>();
          snapshot->index = applied = last + 1 + random->Uniform(5);
          snapshot->term = term;
          snapshot_ = {applied, term, "state"};
          ASSERT_TRUE(wal_->SaveSnapshot(snapshot_).ok());
          ASSERT_TRUE(storage_->ApplySnapshot(snapshot).ok());
          ASSERT_TRUE(model_.ApplySnapshot(snapshot).ok());
          break;
        }
        case 4:
          if (random->Uniform(5) == 0) Restart(applied);
          break;
        default:
          Append(last + 1, 1 + random->Uniform(20), term, 1 + random->Uniform(400));
      }
      storage_->Shrink(applied);
      const uint64_t first = std::max<uint64_t>(storage_->FirstIndex(), 2) - 1;
      ExpectAsModel(first + random->Uniform(storage_->LastIndex() + 2 - first),
                    random->Uniform(5000));
      if (HasFatalFailure()) FAIL() << "seed " << seed << ", step " << step;
    }
  }
}

TEST_F(LogStorageTest, FilesAreGivenUpWithTheirEntries) {
  for (uint64_t index = 1; index <= 3000; index += 10) Append(index, 10, 1);
  storage_->Shrink(3000);
  EXPECT_GT(storage_->file_bytes(), 250'000u);
  ASSERT_TRUE(storage_->Compact(2900).ok());
  // Up to a segment's more.
  EXPECT_LT(storage_->file_bytes(), 40'000u);
  EXPECT_EQ(storage_->FirstIndex(), 2901u);
}

TEST_F(LogStorageTest, APurgedFileKeepsANameUntilItsEntriesAreDropped) {
  for (uint64_t index = 1; index <= 1000; index += 10) Append(index, 10, 1);
  storage_->Shrink(1000);
  Purge(900);
  const std::string kept = SegmentPath(0, 0) + ".kept";
  EXPECT_TRUE(fs_.Exists(kept));
  ASSERT_TRUE(storage_->Compact(900).ok());
  EXPECT_TRUE(fs_.Exists(kept)) << "the loop does not wait for the disk";
  storage_->TakeDroppedFiles();
  EXPECT_FALSE(fs_.Exists(kept));
}

// Nobody may wait for entries that do not come back: an image takes their place.
TEST_F(LogStorageTest, DamagedEntriesCountAsCompacted) {
  for (uint64_t index = 1; index <= 1000; index += 10) Append(index, 10, 1);
  storage_->Shrink(1000);
  fs_.Corrupt(SegmentPath(0, 0), 2000, 0x10);
  std::vector<raft::Entry> entries;
  EXPECT_EQ(storage_->Entries(1, 1001, 1 << 20, &entries), raft::CompactedError());
  EXPECT_TRUE(entries.empty());
  const uint64_t first = storage_->FirstIndex();
  EXPECT_GT(first, 900u);
  const auto snapshot = storage_->GetSnapshot();
  ASSERT_TRUE(snapshot.ok());
  EXPECT_EQ((*snapshot)->index, first - 1);
  EXPECT_EQ((*snapshot)->term, 1u);
  // What is written from now on is there for whoever took that image.
  for (uint64_t index = 1001; index <= 2000; index += 10) Append(index, 10, 2);
  storage_->Shrink(2000);
  EXPECT_EQ(storage_->FirstIndex(), first);
  EXPECT_EQ(*storage_->Term(first - 1), 1u);
  EXPECT_TRUE(storage_->Entries(first, 2001, 1 << 20, &entries).ok());
  EXPECT_EQ(entries.front().index, first);
  // A snapshot's mark that was on its way is late, not wrong.
  EXPECT_FALSE(storage_->CreateSnapshot(500, {}).ok());
  EXPECT_FALSE(storage_->Compact(400).ok());
  EXPECT_TRUE(storage_->CreateSnapshot(1500, {}).ok());
  EXPECT_TRUE(storage_->Compact(1400).ok());
}

TEST_F(LogStorageTest, AfterARestartNothingIsInMemoryAndEverythingIsThere) {
  for (uint64_t index = 1; index <= 1000; index += 10) Append(index, 10, 1 + index / 300);
  Append(995, 3, 9);
  Restart(0);
  for (uint64_t low = 1; low <= 997; ++low) ExpectAsModel(low, 1500);
  // A new leader replaces entries that never were in this process's memory.
  Append(500, 20, 10);
  for (uint64_t low = 1; low <= 519; ++low) ExpectAsModel(low, 1500);
}

TEST_F(LogStorageTest, TellsHowMuchLogASnapshotWouldSave) {
  for (uint64_t index = 1; index <= 1000; index += 10) Append(index, 10, 1);
  EXPECT_GT(storage_->BytesSinceSnapshot(1000), 100'000u);
  EXPECT_LT(storage_->BytesSinceSnapshot(1000), 150'000u);
  EXPECT_GT(storage_->BytesSinceSnapshot(500), 50'000u);
  EXPECT_LT(storage_->BytesSinceSnapshot(500), 75'000u);
  ASSERT_TRUE(storage_->CreateSnapshot(900, {}).ok());
  EXPECT_GT(storage_->BytesSinceSnapshot(1000), 9'000u);
  EXPECT_LT(storage_->BytesSinceSnapshot(1000), 15'000u);
  EXPECT_EQ(storage_->BytesSinceSnapshot(800), 0u);
  Restart(900);
  EXPECT_GT(storage_->BytesSinceSnapshot(1000), 9'000u);
  EXPECT_LT(storage_->BytesSinceSnapshot(1000), 15'000u);
}

TEST_F(LogStorageTest, EntriesForMembersThatLagTakeALimitedPartOfTheDisk) {
  for (uint64_t index = 1; index <= 1000; index += 10) Append(index, 10, 1);
  const uint64_t first = storage_->FirstWithin(kLimits.catch_up_bytes);
  ASSERT_TRUE(storage_->Compact(first - 1).ok());
  EXPECT_LE(storage_->file_bytes(), kLimits.catch_up_bytes);
  EXPECT_GE(storage_->file_bytes(), kLimits.catch_up_bytes / 2);
  // One entry is larger than the limit.
  Append(1001, 1, 1, 2 * kLimits.catch_up_bytes);
  Append(1002, 1, 1);
  EXPECT_GT(storage_->FirstWithin(kLimits.catch_up_bytes), 1001u);
}

TEST_F(LogStorageTest, AnotherThreadReadsAndWhatWasReplacedMeanwhileIsReadAgain) {
  for (uint64_t index = 1; index <= 50; index += 10) Append(index, 10, 1);
  Restart(0);
  testing::FakeStrand strand(&clock_);
  testing::FakeStrand reader(&clock_);
  std::vector<raft::Entry> read;
  absl::Status status;
  const auto ask = [&] { status = storage_->Entries(1, 31, raft::kNoLimit, &read); };
  storage_->ReadInBackground(&reader, &strand, ask);
  ask();
  ask();
  EXPECT_TRUE(raft::AreEntriesPending(status));
  EXPECT_EQ(reader.RunReady(), 1u);
  Append(21, 10, 2, /*bytes=*/1000);
  storage_->Shrink(30);
  strand.RunReady();
  EXPECT_TRUE(raft::AreEntriesPending(status));
  clock_.RunReady();
  ASSERT_TRUE(status.ok()) << status;
  ASSERT_FALSE(read.empty());
  for (const raft::Entry& entry : read) EXPECT_EQ(entry.term, entry.index <= 20 ? 1u : 2u);
}

TEST_F(LogStorageTest, ALeaderWakesTheWalThreadOnlyForASync) {
  testing::FakeStrand loop(&clock_);
  testing::FakeStrand thread(&clock_);
  testing::FakeStrand quick(&clock_);
  WalWriter writer({&loop, &thread, &quick, &clock_, nullptr}, std::move(wal_), storage_.get(),
                   [](WalWriter::Job& job) { EXPECT_TRUE(job.status.ok()) << job.status; });
  const auto wakes_thread = [&] {
    writer.Start(std::nullopt, /*may_be_quick=*/false);
    const bool woken = thread.posted_count() == 1;
    EXPECT_EQ(clock_.RunReady(), 2u);
    return woken;
  };
  raft::Message append;
  append.term = 1;
  append.entries.push_back({raft::EntryType::kNormal, 1, 1, base::Bytes::Copy("put")});
  writer.Add(append);
  EXPECT_TRUE(wakes_thread());
  append.entries.clear();
  append.commit = 1;
  writer.Add(append);
  EXPECT_FALSE(wakes_thread());
  writer.RequestSync();
  EXPECT_TRUE(wakes_thread());
}

TEST_F(LogStorageTest, SamplesOfItsTermsSurviveARestartAndFollowACut) {
  using Samples = std::vector<EntrySample>;
  const auto request = [this](uint64_t index, uint64_t term) {
    std::vector<raft::Entry> entries;
    EXPECT_TRUE(storage_->Entries(index, index + 1, 0, &entries).ok());
    return EntrySample{index, term, base::Crc32c(0, entries.at(0).data.view())};
  };
  Append(1, 4, /*term=*/2);
  Append(5, 1, /*term=*/3, /*bytes=*/0);
  Append(6, 4, /*term=*/3);
  const Samples all = {request(1, 2), {4, 2}, {5, 3}, request(6, 3), {8, 3}};
  EXPECT_EQ(storage_->SampleTerms(/*last=*/8, /*terms_max=*/9), all);
  Restart(0);
  EXPECT_EQ(storage_->SampleTerms(8, 9), all);
  EXPECT_EQ(storage_->SampleTerms(5, 1), (Samples{{5, 3}}));
  EXPECT_EQ(storage_->SampleTerms(3, 1), (Samples{request(1, 2), {3, 2}}));
  Append(6, 1, /*term=*/3, /*bytes=*/50);
  EXPECT_EQ(storage_->SampleTerms(6, 1), (Samples{{5, 3}, request(6, 3)}));
}

}  // namespace
}  // namespace etcdd::consensus
