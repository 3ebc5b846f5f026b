#include "server/upkeep/history_samples.h"

#include <cstdint>
#include <optional>
#include <string>

#include "gtest/gtest.h"

namespace etcdd::server {
namespace {

class HistorySamplesTest : public ::testing::Test {
 protected:
  static constexpr absl::Duration kRetentionMin = absl::Seconds(300);
  static constexpr uint64_t kRevisionBytes = 1000;

  // Each second has so many revisions.
  void Run(int seconds, int64_t revisions = 1) {
    for (; seconds > 0; --seconds) {
      usage_.revision += revisions;
      usage_.history.bytes += kRevisionBytes * static_cast<uint64_t>(revisions);
      samples_->Add(now_ += absl::Seconds(1), usage_);
    }
  }
  // The steady clock of the next process begins at `now`.
  bool Restart(const std::string& text, absl::Duration now = absl::ZeroDuration()) {
    now_ = now;
    const bool is_restored = samples_.emplace(kRetentionMin).Restore(text, now_, usage_.revision);
    samples_->Add(now_, usage_);
    return is_restored;
  }
  int64_t NewestOld() const {
    return samples_->old().empty() ? 0 : samples_->old().back().revision;
  }
  uint64_t FreedBytesMax() const { return samples_->FreedAt(samples_->old().back()).bytes; }

  absl::Duration now_;
  HistoryUsage usage_;
  std::optional<HistorySamples> samples_{kRetentionMin};
};

TEST_F(HistorySamplesTest, AgesGoOnAfterARestartAndTheDowntimeDoesNotCount) {
  Run(400);
  for (const absl::Duration clock : {absl::ZeroDuration(), absl::Hours(1000)}) {
    ASSERT_TRUE(Restart(samples_->Encode(), clock));
    EXPECT_EQ(NewestOld(), usage_.revision - 300);
    Run(50);
  }
  EXPECT_EQ(NewestOld(), 200);
  EXPECT_EQ(FreedBytesMax(), 200 * kRevisionBytes);
}

TEST_F(HistorySamplesTest, RevisionsAfterTheLastSaveAreAsOldAsTheStart) {
  Run(100);
  const std::string saved = samples_->Encode();
  Run(1000);
  ASSERT_TRUE(Restart(saved));
  Run(299, 0);
  EXPECT_EQ(NewestOld(), 99);
  Run(1, 0);
  EXPECT_EQ(NewestOld(), 1100);
}

TEST_F(HistorySamplesTest, ACompactionThatAStartRepeatsIsNoNewHistory) {
  Run(500);
  const HistoryUsage uncompacted = usage_;
  usage_.compact_revision = 100;
  usage_.history.bytes -= 100 * kRevisionBytes;
  Run(1, 0);
  const HistoryUsage compacted = usage_;
  usage_.history = uncompacted.history;
  usage_.is_compacting = true;
  ASSERT_TRUE(Restart(samples_->Encode()));
  usage_ = compacted;
  Run(1);
  EXPECT_EQ(NewestOld(), 202);
  EXPECT_EQ(FreedBytesMax(), 102 * kRevisionBytes);
}

TEST_F(HistorySamplesTest, ASnapshotBringsHistoryOfUnknownAge) {
  Run(400);
  usage_ = {.revision = 5000, .compact_revision = 4000, .history = {1000 * kRevisionBytes}};
  Run(300, 0);
  EXPECT_EQ(NewestOld(), 0);
  Run(1, 0);
  EXPECT_EQ(NewestOld(), 5000);
  EXPECT_EQ(FreedBytesMax(), 1000 * kRevisionBytes);
}

TEST_F(HistorySamplesTest, SamplesBeyondTheStoreAreOfAnotherHistory) {
  Run(400);
  usage_.revision = 399;
  EXPECT_FALSE(Restart(samples_->Encode()));
  EXPECT_EQ(NewestOld(), 0);
}

TEST_F(HistorySamplesTest, AnInvalidTextGivesNoAges) {
  Run(400);
  EXPECT_TRUE(Restart("900000 0 0 0\n800000 5 7 7\n"));
  for (const char* text : {"", "x", "900000 0 0 0\n800000 5 7\n", "900000 0 0 0\n-1 5 7 7\n",
                           "900000 5 0 0\n800000 5 7 7\n", "900000 0 8 0\n800000 5 7 7\n",
                           "700000 0 0 0\n800000 5 7 7\n"}) {
    EXPECT_FALSE(Restart(text)) << text;
    EXPECT_EQ(NewestOld(), 0) << text;
  }
}

TEST_F(HistorySamplesTest, TheTextOfAnIdleStoreStopsChanging) {
  Run(10);
  Run(300, 0);
  const std::string saved = samples_->Encode();
  Run(1000, 0);
  EXPECT_EQ(samples_->Encode(), saved);
  ASSERT_TRUE(Restart(saved));
  EXPECT_EQ(NewestOld(), 10);
}

}  // namespace
}  // namespace etcdd::server
