// A member that was away gets the log if that is smaller than an image (ADR 0009).

#include <algorithm>
#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class CatchUpScenario : public Scenario {
 protected:
  static constexpr int kKeys = 100;
  static constexpr uint64_t kValueBytes = 1000;

  // Fills the store. Snapshots are frequent, and a limit of bytes leaves few entries by count.
  void StartWith(uint64_t catch_up_entries, int64_t quota_bytes = 0) {
    Start(3, [=](MemberSettings* settings) {
      settings->flags.quota_backend_bytes = quota_bytes;
      settings->flags.snapshot_count_entries = 10;
      settings->flags.snapshot_catchup_entries = catch_up_entries;
      settings->flags.wal_files_max = 1;
      settings->segment_bytes = 16 * kValueBytes;
      settings->log = {};
      settings->log.catch_up_bytes = 5 * kValueBytes;
      settings->log.piece_bytes = kValueBytes;
    });
    Write(kKeys);
  }
  // Compactions keep the store at its size.
  void Write(int count) {
    for (int i = 0; i < count; ++i) {
      std::string value = absl::StrCat("at-", sim_->log().revision());
      value.resize(kValueBytes, '.');
      const int64_t revision = Put(Leader(), absl::StrCat("k", i % kKeys), value).revision;
      if (i % 20 == 19) Compact(Leader(), revision);
    }
  }
  // Kills the leader, and starts it again after so many puts.
  int64_t ImagesAfterAnAbsenceOf(int puts) {
    const int64_t before = probe("image received");
    SimMember* const away = Leader();
    Crash(away);
    Leader(away);
    Write(puts);
    Restart(away);
    EXPECT_TRUE(RunUntil(absl::Seconds(30), [&] {
      return away->running() && away->server().store().revision() == sim_->log().revision();
    }));
    return probe("image received") - before;
  }
};

TEST_F(CatchUpScenario, AKilledLeaderGetsTheLogFromItsSuccessor) {
  StartWith(/*catch_up_entries=*/0);
  EXPECT_EQ(ImagesAfterAnAbsenceOf(kKeys * 3 / 4), 0);
  Finish();
}

TEST_F(CatchUpScenario, AnImageIsSentWhenTheLogIsLarger) {
  StartWith(/*catch_up_entries=*/0);
  EXPECT_EQ(ImagesAfterAnAbsenceOf(kKeys * 2), 1);
  Finish();
}

TEST_F(CatchUpScenario, AMemberThatCatchesUpDoesNotOutrunItsCompactions) {
  constexpr int kPutsPerCompaction = 20;
  Start(3, [](MemberSettings* settings) {
    settings->flags.snapshot_count_entries = 10'000;
    settings->log = {};
    settings->log.apply_bytes = 2 * kValueBytes;
    settings->log.inflight_bytes = 100 * kValueBytes;
    settings->store.compaction_step_revisions_max = 1;
  });
  Write(kKeys);
  SimMember* const away = Leader();
  Crash(away);
  Leader(away);
  Write(4 * kKeys);
  Restart(away);
  uint64_t most = 0;
  EXPECT_TRUE(RunUntil(absl::Seconds(60), [&] {
    if (!away->running()) return false;
    most = std::max(most, away->server().store().records());
    return away->server().store().revision() == sim_->log().revision();
  }));
  EXPECT_EQ(probe("image received"), 0);
  EXPECT_LE(most, kKeys + 2 * kPutsPerCompaction);
  Finish();
}

// Until its compactions are done, a member of release 1.0.0 holds the store and that log.
TEST_F(CatchUpScenario, AnImageIsSentWhenTheLogMayNotFitIntoTheQuota) {
  StartWith(/*catch_up_entries=*/0, /*quota_bytes=*/kKeys * kValueBytes * 7 / 4);
  EXPECT_EQ(ImagesAfterAnAbsenceOf(kKeys * 3 / 4), 1);
  Finish();
}

TEST_F(CatchUpScenario, AGivenCountKeepsNoMore) {
  StartWith(/*catch_up_entries=*/5000);
  EXPECT_EQ(ImagesAfterAnAbsenceOf(kKeys * 3 / 4), 1);
  Finish();
}

TEST_F(CatchUpScenario, TheLogThatIsKeptBySizeTakesNoMemory) {
  StartWith(/*catch_up_entries=*/0);
  const auto parts = Leader()->server().memory().Parts();
  EXPECT_LT(std::ranges::find(parts, "raft_entries", &server::MemoryPart::name)->bytes,
            kKeys * kValueBytes / 4);
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
