#pragma once

// Runs one member's part of the continuous backup: WAL archiving, base backups, restore tests,
// retention and dry runs. Every member with --backup-url has one Archiver.
//
//   Archiver archiver(context);          // begins at once
//   archiver.status();                   // for metrics and HTTP endpoints
//   archiver.Finish([] { ... });         // an orderly stop
//   ...destroy it, cancel the store, join the threads...
//
// Confined to the loop. Nothing here waits for the store.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/archive/shipping/backup_scheduler.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/recovery_check.h"
#include "server/backup/archive/shipping/wal_archiver.h"
#include "server/base/metrics.h"
#include "server/base/strand.h"

namespace etcdd::archive {

// What one member knows of the backup.
struct Status {
  std::string url;  // without credentials
  bool ships = false;
  std::string timeline;          // empty: not found or begun yet
  Position archived;             // a follower hears of it a few seconds later
  absl::Duration lag;            // the age of the oldest applied entry after `archived`
  absl::Duration usual_lag_max;  // the highest lag in normal operation
  uint64_t backlog_bytes = 0;
  absl::Duration retention;
  DryRun dry_run;
  bool is_checking = false;         // a newer dry run follows
  bool speaks_for_cluster = false;  // it uploads, or no member does
  // False while a member that waits for its cluster has not seen the archive's end.
  bool knows_lag = true;
  // If the member has lost contact with its cluster: how many revisions the archive is ahead of it.
  int64_t revisions_behind = 0;

  // These fields are set only while this member uploads.
  std::optional<Span> restorable;  // the newest; nothing: the newest entries have no base
  std::optional<absl::Time> last_base;
  std::string last_base_name;
  uint64_t stored_bytes = 0;  // of the timeline
  absl::Status base_failure;

  // Corruption and failed or partial restore tests are reported only if `speaks_for_cluster`.
  uint64_t damaged_files = 0;
  std::string damage;  // of the first one
  absl::Status proof_failure;
  bool proof_is_partial = false;

  std::optional<absl::Time> last_proof;
  absl::Status store_failure;  // of the last attempt to upload or to list

  // Since the member's start.
  uint64_t shipped_bytes = 0;
  uint64_t failures = 0;
  uint64_t gaps = 0;
};

class Archiver {
 public:
  explicit Archiver(Context context);
  ~Archiver() { context_.loop->Cancel(timer_); }

  // Call at shutdown. `done` runs once all applied entries are uploaded or the upload has failed,
  // and after Options::finish_timeout at the latest.
  void Finish(base::Task done);

  void CheckAgain() { recovery_check_.CheckAgain(); }
  Status status() const;

 private:
  void AwaitFinish(absl::Duration deadline, base::Task done);

  const Context context_;
  WalArchiver wal_archiver_;
  BackupScheduler scheduler_;
  RecoveryCheck recovery_check_;
  base::TimerId timer_ = 0;
};

// Registers the backup's metrics. Each scrape calls `status` on the loop.
void AddMetrics(const std::function<Status()>& status, base::Metrics* metrics);

}  // namespace etcdd::archive
