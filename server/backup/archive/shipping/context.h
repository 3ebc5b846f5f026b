#pragma once

// The options and dependencies that the classes in this folder share.

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/archive/local_record.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/archive/shipping/placement.h"
#include "server/backup/archive/shipping/source.h"
#include "server/backup/objects/object_store.h"
#include "server/base/clock.h"
#include "server/base/crc32c.h"
#include "server/base/file_system.h"
#include "server/base/lifetime.h"
#include "server/base/random.h"
#include "server/base/strand.h"
#include "server/config/data_dir.h"

namespace etcdd::archive {

struct Options {
  absl::Duration retention = absl::Hours(7 * 24);
  // A new base backup is due after `base_interval` if anything was written. It is due sooner if the
  // log compacted since the last one reaches both `base_log_bytes` and twice that backup's size.
  absl::Duration base_interval = absl::Hours(24);
  uint64_t base_log_bytes = uint64_t{1} << 30;
  absl::Duration proof_interval = absl::Hours(6);
  // The most log that a member retains for upload. Beyond this limit the archive may get a gap.
  uint64_t backlog_bytes_max = uint64_t{1} << 30;
  // The member was started with --force-new-cluster, so it must not continue the old timeline.
  bool forced_new_cluster = false;
  std::string restore_timeline;  // --backup-restore-timeline
  bool is_encrypted = false;     // the store has a key
  // A dry run may download a few log files of this size (whole_seconds.h).
  uint64_t dry_run_log_bytes_max = 0;

  // The log as the member found it at its start, and when it was last written.
  struct EarlierRun {
    uint64_t last_index = 0;
    uint64_t term = 0;
    absl::Time ended = absl::InfiniteFuture();
  };
  EarlierRun earlier_run;

  absl::Duration ship_interval = absl::Milliseconds(500);

  // Only tests change the rest.
  uint64_t file_bytes = kLogFileBytes;
  // How often the uploading member and the others list the archive's end while entries arrive.
  absl::Duration shipper_look_interval = absl::Seconds(10);
  absl::Duration follower_look_interval = absl::Seconds(2);
  // A follower starts to upload when the archive has not grown for this long. It waits another half
  // of this time for each member with a lower id.
  absl::Duration stall_timeout = absl::Seconds(5);
  absl::Duration chores_interval = absl::Seconds(10);
  size_t merge_files = 32;
  // Merged files stay this long, so that every listing finds them or their replacement.
  absl::Duration merge_grace = absl::Seconds(30);
  // How long a shutdown waits for the last uploads.
  absl::Duration finish_timeout = absl::Seconds(3);
  // Each restore test reads at least this much of the files that were read before.
  uint64_t read_again_bytes = uint64_t{1} << 30;

  // Shorter for a short retention, so that a running cluster writes heartbeats within that period.
  absl::Duration HeartbeatInterval() const {
    return std::clamp(retention / 4, absl::Seconds(1), kHeartbeatInterval);
  }
  // Returns a copy whose listing intervals and stall timeout grow with `ship_interval`.
  Options WithScaledIntervals() const {
    const absl::Duration more =
        std::max(ship_interval - Options().ship_interval, absl::ZeroDuration());
    Options scaled = *this;
    scaled.follower_look_interval += 2 * more;
    scaled.shipper_look_interval += 4 * more;
    scaled.stall_timeout += 4 * more;
    scaled.chores_interval = std::min(chores_interval + 4 * more, base_interval);
    return scaled;
  }
};

// The member's data directory.
struct Directory {
  base::FileSystem* fs = nullptr;
  server::DataDir paths{""};
  uint64_t fingerprint = 0;           // DirectoryFingerprint
  std::optional<LocalRecord> record;  // as the start found it
};

enum class Tested : uint8_t {
  kReplayed,
  kRead,  // the files are whole and complete; the member has too little memory for a replay
};

// Restores `chain` and compares the result with its newest hash. Blocks, and returns soon once
// `cancelled` is set. DataLoss means that the chain does not restore, or restores to another hash.
using RestoreTester = std::function<absl::StatusOr<Tested>(
    const Timeline& timeline, const Chain& chain, const std::atomic<bool>& cancelled)>;

// The backup status that another member last reported.
struct Peer {
  std::string name;
  std::optional<absl::Duration> retention;  // nothing: it does not answer, or does not tell
  std::string base;                         // the name of its newest base, while it uploads
};

// Pointers are borrowed. The threads are joined before the store and the member go.
struct Context {
  Options options;
  base::Strand* loop = nullptr;
  base::Executor* shipping = nullptr;  // log files, and listings for them
  base::Executor* chores = nullptr;    // merges and deletions
  base::Executor* bulk = nullptr;      // bases, hashes and proofs
  base::Executor* disposer = nullptr;  // frees a view of the storage; never waits for the store
  const base::Clock* clock = nullptr;
  base::Random* random = nullptr;
  objects::ObjectStore* store = nullptr;
  Source* source = nullptr;
  RestoreTester prove;
  Directory directory;
  base::Executor* checks = chores;  // dry runs
  std::function<std::vector<Peer>()> peers = [] { return std::vector<Peer>(); };
  // Whether the key file still holds the store's key. Blocks.
  std::function<absl::Status()> check_key = [] { return absl::OkStatus(); };
  // Where the archive is, compared with the member's directories. Blocks.
  std::function<Placement()> placement = [] { return Placement::kApart; };

  uint32_t UrlHash() const { return base::Crc32c(0, store->Description()); }
  absl::Duration now() const { return clock->Monotonic(); }
  // Never 0, which has a meaning in the names of proofs, heartbeats and origins.
  uint32_t NewTag() const { return std::max(static_cast<uint32_t>(random->Next()), 1U); }

  // Runs `work` on `thread`, and then `done` with its result on the loop while `lifetime` lasts.
  // `work` owns all that it uses but the store.
  template <typename Work, typename Done>
  void Run(base::Executor* thread, const base::Lifetime& lifetime, Work work, Done done) const {
    thread->Post([to = loop, work = std::move(work),
                  done = lifetime.Guard(std::move(done))]() mutable {
      to->Post([result = work(), done = std::move(done)]() mutable { done(std::move(result)); });
    });
  }
};

}  // namespace etcdd::archive
