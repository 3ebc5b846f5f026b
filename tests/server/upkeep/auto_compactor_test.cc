// Automatic compaction under a fake clock (KV-076).

#include "server/upkeep/auto_compactor.h"

#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "tests/support/fake_clock.h"

namespace etcdd::server {
namespace {

class AutoCompactorTest : public ::testing::Test {
 protected:
  void Start(AutoCompactionOptions options) {
    AutoCompactor::Parts parts;
    parts.strand = &strand_;
    parts.clock = &clock_;
    parts.revision = [this] { return revision_; };
    parts.is_leader = [this] { return leads_; };
    parts.compact = [this](int64_t revision, absl::AnyInvocable<void(absl::Status)> done) {
      compacted_.push_back(revision);
      if (answers_) done(answer_); else waiting_ = std::move(done);
    };
    compactor_ = std::make_unique<AutoCompactor>(std::move(parts), options);
    compactor_->Start();
  }
  // A write a minute.
  void Live(int minutes) {
    for (int i = 0; i < minutes; ++i) {
      clock_.AdvanceBy(absl::Minutes(1));
      ++revision_;
    }
  }

  testing::FakeClock clock_;
  testing::FakeStrand strand_{&clock_};
  int64_t revision_ = 100;
  bool leads_ = true;
  bool answers_ = true;
  absl::Status answer_;
  absl::AnyInvocable<void(absl::Status)> waiting_;
  std::vector<int64_t> compacted_;
  std::unique_ptr<AutoCompactor> compactor_;
};

TEST_F(AutoCompactorTest, OnlyTheQuotaWaitsForNewSizesAfterACompaction) {
  HistoryUsage usage{.revision = 100, .compact_revision = 1, .history = {900, 900}};
  usage.all_bytes = usage.index_bytes = 900;
  MemberSize member{1, 900, 1000, 0};
  AutoCompactor::Parts parts;
  parts.strand = &strand_;
  parts.clock = &clock_;
  parts.is_leader = [] { return true; };
  parts.usage = [&usage] { return usage; };
  parts.member_sizes = [&member] { return std::vector{member}; };
  parts.save_samples = [](const std::string&) {};
  parts.compact = [this](int64_t revision, auto) { compacted_.push_back(revision); };
  AutoCompactionOptions options;
  options.retention_min = absl::Seconds(1);
  options.sizes_age_max = absl::Minutes(1);
  AutoCompactor compactor(std::move(parts), options);
  compactor.Start();
  clock_.AdvanceBy(absl::Seconds(10));
  EXPECT_TRUE(compacted_.empty());
  member.key_bytes_max = 1000;
  clock_.AdvanceBy(absl::Seconds(1));
  EXPECT_EQ(compacted_.size(), 1U);
}

TEST_F(AutoCompactorTest, FrequentCompactionsDoNotHideAFillingQuota) {
  HistoryUsage usage{.revision = 100, .compact_revision = 1, .all_bytes = 100, .history = {}};
  MemberSize member{1, 10, 1000, 0};  // the data compresses well at first
  AutoCompactor::Parts parts;
  parts.strand = &strand_;
  parts.clock = &clock_;
  parts.is_leader = [] { return true; };
  parts.usage = [&usage] { return usage; };
  parts.member_sizes = [&member] { return std::vector{member}; };
  parts.save_samples = [](const std::string&) {};
  parts.compact = [this](int64_t revision, auto) { compacted_.push_back(revision); };
  AutoCompactionOptions options;
  options.retention_min = absl::Seconds(1);
  options.sizes_age_max = absl::Seconds(4);
  AutoCompactor compactor(std::move(parts), options);
  compactor.Start();
  clock_.AdvanceBy(absl::Seconds(10));
  usage = {.revision = 200, .compact_revision = 2, .all_bytes = 900, .history = {800, 0}};
  member.size_bytes = 900;
  for (int i = 0; i < 6; ++i, ++usage.compact_revision) clock_.AdvanceBy(absl::Seconds(1));
  EXPECT_EQ(compacted_.size(), 1U);
}

TEST_F(AutoCompactorTest, PeriodicKeepsOnePeriodAndStartsAfterOne) {
  Start({CompactionMode::kPeriodic, absl::Hours(2), 0});
  Live(119);
  EXPECT_TRUE(compacted_.empty());
  Live(1);
  EXPECT_EQ(compacted_, std::vector<int64_t>{100});  // the revision of two hours ago
  Live(59);
  EXPECT_EQ(compacted_.size(), 1u);
  Live(1);  // from then on every hour
  EXPECT_EQ(compacted_, (std::vector<int64_t>{100, 159}));
  Live(60);
  EXPECT_EQ(compacted_.size(), 3u);
}

TEST_F(AutoCompactorTest, ShortPeriodIsItsOwnInterval) {
  Start({CompactionMode::kPeriodic, absl::Minutes(10), 0});
  Live(30);
  EXPECT_EQ(compacted_, (std::vector<int64_t>{100, 109, 119}));
}

TEST_F(AutoCompactorTest, NothingNewIsNotCompactedTwice) {
  Start({CompactionMode::kPeriodic, absl::Minutes(10), 0});
  clock_.AdvanceBy(absl::Hours(1));
  EXPECT_EQ(compacted_, std::vector<int64_t>{100});
}

TEST_F(AutoCompactorTest, FollowerSamplesButDoesNotCompact) {
  leads_ = false;
  Start({CompactionMode::kPeriodic, absl::Minutes(10), 0});
  Live(25);
  EXPECT_TRUE(compacted_.empty());
  leads_ = true;
  Live(1);
  EXPECT_EQ(compacted_, std::vector<int64_t>{115});
}

TEST_F(AutoCompactorTest, FailureIsTriedAgainAfterOneSample) {
  Start({CompactionMode::kPeriodic, absl::Minutes(10), 0});
  answer_ = absl::UnavailableError("no leader");
  Live(11);
  EXPECT_EQ(compacted_, (std::vector<int64_t>{100, 100}));
  answer_ = absl::OkStatus();
  Live(1);
  EXPECT_EQ(compacted_.size(), 3u);
  Live(9);
  EXPECT_EQ(compacted_.size(), 3u);
}

TEST_F(AutoCompactorTest, WhatSomebodyElseCompactedCounts) {
  Start({CompactionMode::kPeriodic, absl::Minutes(10), 0});
  answer_ = base::ApiError(base::ErrorId::kCompacted);
  Live(19);
  EXPECT_EQ(compacted_.size(), 1u);
}

TEST_F(AutoCompactorTest, OneAtATime) {
  answers_ = false;
  Start({CompactionMode::kPeriodic, absl::Minutes(10), 0});
  Live(30);
  EXPECT_EQ(compacted_.size(), 1u);
  answers_ = true;
  std::exchange(waiting_, nullptr)(absl::OkStatus());
  Live(11);
  EXPECT_EQ(compacted_.size(), 2u);
}

TEST_F(AutoCompactorTest, RevisionModeKeepsACountEveryFiveMinutes) {
  Start({CompactionMode::kRevision, {}, 102});
  Live(5);
  EXPECT_EQ(compacted_, std::vector<int64_t>{2});  // at minute five the revision is 104
  Live(5);
  EXPECT_EQ(compacted_, (std::vector<int64_t>{2, 7}));
  clock_.AdvanceBy(absl::Minutes(5));
  EXPECT_EQ(compacted_, (std::vector<int64_t>{2, 7, 8}));
  clock_.AdvanceBy(absl::Minutes(5));
  EXPECT_EQ(compacted_.size(), 3u);
}

TEST_F(AutoCompactorTest, RevisionModeWaitsUntilThereIsEnough) {
  Start({CompactionMode::kRevision, {}, 1000});
  Live(60);
  EXPECT_TRUE(compacted_.empty());
}

TEST_F(AutoCompactorTest, OffAndStoppedDoNothing) {
  Start({CompactionMode::kPeriodic, absl::ZeroDuration(), 0});
  EXPECT_EQ(strand_.timer_count(), 0u);
  Start({CompactionMode::kRevision, absl::Hours(1), 0});
  EXPECT_EQ(strand_.timer_count(), 0u);
  Start({CompactionMode::kPeriodic, absl::Minutes(10), 0});
  compactor_->Stop();
  Live(60);
  EXPECT_TRUE(compacted_.empty());
}

}  // namespace
}  // namespace etcdd::server
