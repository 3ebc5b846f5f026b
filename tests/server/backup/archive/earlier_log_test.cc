#include "server/backup/archive/shipping/earlier_log.h"

#include <optional>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "tests/wal/log_fixture.h"

namespace etcdd::archive {
namespace {

class EarlierLogTest : public wal::LogTest {
 protected:
  void SetUp() override {
    segment_bytes_ = 4096;
    Create();
  }

  void Append(uint64_t first, uint64_t last, uint64_t term) {
    for (uint64_t index = first; index <= last; ++index) {
      SaveAndSync({}, {wal::MakeEntry(index, term, 1000)});
    }
  }
  void Snapshot(uint64_t index, uint64_t term) {
    ASSERT_EQ(wal_->SaveSnapshot({index, term, "\x08\x01"}), absl::OkStatus());
  }
  void StartAt(uint64_t index, uint64_t term) {
    log_.emplace(WalFiles{&fs_, wal::kDir, &reader_}, &loop_, index, term);
  }

  // The term of each entry, as a digit; "lost" where reading ends early.
  std::string Terms(uint64_t first, uint64_t last) {
    std::string terms;
    while (first <= last) {
      absl::StatusOr<std::vector<raft::Entry>> read = absl::OutOfRangeError("");
      if (log_->MayHave(first)) log_->Read(first, last, 2500, [&](auto got) { read = got; });
      clock_.AdvanceBy(absl::ZeroDuration());
      if (!read.ok()) return terms + (absl::IsOutOfRange(read.status()) ? "lost" : "other");
      EXPECT_LE(read->size(), 2U);
      for (const raft::Entry& entry : *read) {
        EXPECT_EQ(entry.data.view(), wal::MakeEntry(first++, entry.term, 1000).data.view());
        terms += std::to_string(entry.term);
      }
    }
    return terms;
  }

  testing::FakeStrand loop_{&clock_};
  testing::FakeStrand reader_{&clock_};
  std::optional<EarlierLog> log_;
};

TEST_F(EarlierLogTest, ReadsAcrossFilesAndSnapshotsWhatReplacedEarlierEntries) {
  Append(1, 11, 1);
  Snapshot(2, 1);
  Append(4, 9, 2);
  Append(9, 14, 3);
  Snapshot(8, 2);
  Append(13, 15, 4);
  StartAt(12, 3);
  EXPECT_EQ(Terms(10, 12), "333");
  EXPECT_EQ(Terms(1, 13), "111222223333lost");
}

TEST_F(EarlierLogTest, EntriesThatTheLeadersSnapshotContradictsAreLost) {
  Append(1, 6, 1);
  Snapshot(5, 2);
  Append(6, 8, 2);
  StartAt(8, 2);
  EXPECT_EQ(Terms(6, 8), "222");
  EXPECT_EQ(Terms(3, 8), "lost");
  EXPECT_EQ(Terms(6, 8), "222");
  StartAt(5, 2);
  EXPECT_EQ(Terms(3, 5), "lost");
}

TEST_F(EarlierLogTest, EntriesBeforeAHoleAreLost) {
  Append(1, 3, 1);
  Snapshot(7, 1);
  Append(8, 9, 1);
  StartAt(9, 1);
  EXPECT_EQ(Terms(2, 9), "lost");
  EXPECT_EQ(Terms(8, 9), "11");
}

TEST_F(EarlierLogTest, ADamagedFileLosesNoLaterEntries) {
  Append(1, 12, 1);
  WriteFile(wal::kFirstSegment, "damaged");
  StartAt(12, 1);
  EXPECT_EQ(Terms(2, 12), "lost");
  EXPECT_EQ(Terms(9, 12), "1111");
}

TEST_F(EarlierLogTest, CountsOnlyWhatIsHeldAndEndsAfterTheLastEntry) {
  Append(1, 20, 1);
  StartAt(20, 1);
  EXPECT_EQ(Terms(1, 1), "1");
  EXPECT_EQ(log_->held_bytes(), 0U);
  log_->Hold(9);
  EXPECT_NEAR(static_cast<double>(log_->held_bytes()), 12'000, 4096);
  log_->Hold(21);
  EXPECT_EQ(log_->held_bytes(), 0U);
  EXPECT_EQ(Terms(20, 20), "lost");
}

}  // namespace
}  // namespace etcdd::archive
