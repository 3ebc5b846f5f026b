#include "server/base/disk/write_pacer.h"

#include <algorithm>

#include "gtest/gtest.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/random.h"
#include "tests/support/temp_dir.h"

namespace etcdd::base {
namespace {

// A disk with one queue. It serves a WAL that syncs 10 KB every 5 ms, and a paced job.
struct SharedDisk {
  static constexpr uint64_t kPieceBytes = 128 << 10;

  absl::Duration Write(absl::Duration now, uint64_t bytes) {
    free_at = std::max(free_at, now) + absl::Seconds(static_cast<double>(bytes) / (mbps * 1e6));
    return free_at;
  }

  // Returns the job's MB/s.
  double RunForAMinute() {
    WritePacer pacer;
    WalSyncs wal;
    absl::Duration next_sync = -absl::Minutes(1);
    double written = 0;
    for (absl::Duration now; now < absl::Minutes(1); written += kPieceBytes) {
      while (next_sync <= now) {
        const absl::Duration end =
            Write(next_sync, 10'000) + latency + jitter * (MixBits(wal.bytes) % 101) / 100;
        wal.Add(next_sync, end, 10'000);
        longest_sync = std::max(longest_sync, end - next_sync);
        next_sync = std::max(end, next_sync + absl::Milliseconds(5));
      }
      Write(now, kPieceBytes);
      wal.last_job_step = now;
      now += pacer.NextDelay(kPieceBytes, now, wal) + absl::Microseconds(10);
    }
    return written / 60e6;
  }

  double mbps = 0;
  absl::Duration latency = absl::Microseconds(500);
  absl::Duration jitter = absl::ZeroDuration();  // a sync takes up to so much longer
  absl::Duration free_at = -absl::InfiniteDuration();
  absl::Duration longest_sync = absl::ZeroDuration();
};

TEST(WritePacer, UsesMuchOfAnyDiskAndKeepsSyncsShort) {
  for (const double mbps : {25, 125, 500}) {
    for (const double latency_ms : {0.5, 8.0}) {
      SharedDisk disk{.mbps = mbps, .latency = absl::Milliseconds(latency_ms)};
      EXPECT_GT(disk.RunForAMinute(), mbps / 3) << mbps << " " << latency_ms;
      EXPECT_LT(disk.longest_sync, absl::Milliseconds(100)) << mbps << " " << latency_ms;
    }
  }
}

TEST(WritePacer, DoesNotTakeTheDisksJitterForItsOwnEffect) {
  for (const int jitter_ms : {20, 300}) {
    SharedDisk disk{.mbps = 125, .jitter = absl::Milliseconds(jitter_ms)};
    EXPECT_GT(disk.RunForAMinute(), disk.mbps / 3) << jitter_ms;
    EXPECT_LT(disk.longest_sync, 2 * disk.jitter + absl::Milliseconds(100)) << jitter_ms;
  }
}

TEST(WritePacer, DoesNotWaitForAnIdleWal) {
  WalSyncs wal;
  EXPECT_EQ(WritePacer().NextDelay(8 << 20, absl::Seconds(1), wal), absl::ZeroDuration());
  wal.Add(absl::Seconds(1), absl::Seconds(1), 100);
  EXPECT_EQ(WritePacer().NextDelay(8 << 20, absl::Seconds(2), wal), absl::Seconds(1));
  EXPECT_EQ(WritePacer().NextDelay(8 << 20, absl::Seconds(9), wal), absl::ZeroDuration());
}

TEST(WritePacer, StaysFasterThanAStalledWal) {
  WritePacer pacer;
  WalSyncs wal;
  pacer.NextDelay(0, absl::Seconds(1), wal);
  wal.Add(absl::ZeroDuration(), absl::Seconds(1), 50 << 20);
  EXPECT_EQ(pacer.NextDelay(66 << 20, absl::Seconds(1), wal), absl::Seconds(2));
}

TEST(WritePacer, MatchesOneLargeSyncWithManySteps) {
  const absl::Duration now = absl::Seconds(1);
  WritePacer pacer;
  WalSyncs wal;
  pacer.NextDelay(0, now, wal);
  wal.Add(now, now, 4 << 20);
  for (int i = 0; i < 4; ++i) EXPECT_EQ(pacer.NextDelay(1 << 20, now, wal), absl::ZeroDuration());
  EXPECT_EQ(pacer.NextDelay(1 << 20, now, wal), absl::Milliseconds(125));
}

TEST(WritePacer, WaitsAfterARealLogWasSynced) {
  const testing::TempDir temp;
  const auto clock = NewSystemClock();
  const auto file = *NewPosixFileSystem()->Open(temp.Path("log"), OpenMode::kTruncate);
  ASSERT_EQ(file->Preallocate(4096), absl::OkStatus());
  const absl::Duration begin = clock->Monotonic();
  ASSERT_EQ(file->Sync(), absl::OkStatus());
  WritePacer().Wait(1 << 20);
  EXPECT_GE(clock->Monotonic() - begin, absl::Milliseconds(120));
}

}  // namespace
}  // namespace etcdd::base
