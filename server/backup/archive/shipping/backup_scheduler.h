#pragma once

// What the shipping member does for its own timeline beside shipping: bases, proofs, merges and
// retention. Each round begins with a listing and decides from that alone, so a successor needs no
// handover, and a failed listing leads to nothing.
//
// A base or a proof runs beside the rounds, one at a time. Neither holds up entries.
//
// Confined to the loop.

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/archive/shipping/base_upload.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/merger.h"
#include "server/backup/archive/shipping/restore_test_run.h"
#include "server/backup/archive/shipping/retention.h"
#include "server/backup/archive/shipping/wal_archiver.h"
#include "server/base/lifetime.h"
#include "server/base/log/repeated_lines.h"

namespace etcdd::archive {

class BackupScheduler {
 public:
  // Both outlive this object.
  BackupScheduler(const Context* context, WalArchiver* wal_archiver);
  ~BackupScheduler();

  // The shipper has written a file, or begins to ship.
  void OnProgress();

  // The member stops: only a base without which the newest entries are of no use is still made.
  void Finish();
  bool finished() const;

  // As last listed; null before, and while another member ships.
  const Timeline* timeline() const { return wal_archiver_.ships() ? timeline_.get() : nullptr; }
  // Of this member or, by the listing, of another one.
  std::optional<absl::Time> last_proof() const;
  // Of the last attempts of this member.
  const absl::Status& proof_failure() const { return proof_failure_; }
  const absl::Status& base_failure() const { return base_failure_; }
  uint64_t failures() const { return failures_; }
  uint64_t broken_chains() const { return broken_bases_.size(); }

 private:
  // Pauses that grow after each failure.
  struct Backoff {
    absl::Duration until = -absl::InfiniteDuration();
    absl::Duration pause;
    void Fail(absl::Duration now, absl::Duration max);
  };

  void Tick();
  // The chain that leads to what was shipped before the last listing; null: there is none.
  const Chain* NewestChain() const;
  bool BaseIsDue() const;
  bool RestoreTestIsDue() const;
  std::vector<File> Expired();

  void List();
  void OnListed(const Tail& tail, uint64_t bulk_jobs, absl::StatusOr<Catalog> catalog);
  void BeginBulkWork();
  void BeginBase();
  void Tidy();
  void SweepUploads();
  void OnBase(const absl::StatusOr<File>& base);
  void OnRestoreTest(const absl::Status& status);
  void Report(std::string_view what, const absl::Status& status);

  const Context& context_;
  const Options& options_;
  WalArchiver& wal_archiver_;
  Retention retention_;
  const std::shared_ptr<Merger> merger_;  // shared with the task on the chores' thread

  std::shared_ptr<const Timeline> timeline_;
  std::optional<Tail> listed_tail_;  // the shipper's, before that listing
  bool is_stale_ = true;             // the archive has changed since
  bool is_listing_ = false;
  bool is_tidying_ = false;
  bool is_finishing_ = false;
  uint64_t bulk_jobs_ = 0;  // how many have ended; a listing that began before one is outdated
  absl::Duration listed_at_ = -absl::InfiniteDuration();
  absl::Duration list_pause_;
  absl::Duration swept_at_ = -absl::InfiniteDuration();

  std::unique_ptr<BaseUpload> base_;
  std::unique_ptr<RestoreTestRun> restore_test_;
  Backoff base_backoff_;
  Backoff proof_backoff_;
  Backoff repair_backoff_;              // of bases that replace a chain which does not restore
  std::string proved_base_;             // by the proof that runs
  std::set<std::string> broken_bases_;  // their chains do not restore, whatever an old proof says
  bool suspects_damage_ = false;
  std::optional<absl::Time> proved_at_;
  absl::Duration next_proof_at_ = -absl::InfiniteDuration();  // by the schedule, at the earliest
  absl::Status proof_failure_;
  absl::Status base_failure_;
  uint64_t failures_ = 0;

  base::RepeatedLines lines_;
  base::TimerId timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
