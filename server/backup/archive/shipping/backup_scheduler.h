#pragma once

// Schedules base backups, restore tests, merges and retention. It is active on the member that
// uploads the log, for that member's timeline. Each round lists the archive and decides from that
// listing alone. So another member can take over without any transfer of state, and a failed
// listing starts nothing.
// Damaged files and failed restore tests are recorded in the archive too (recorded_faults.h).
//
// One base backup, check of the files or restore test at a time runs concurrently with the rounds.
// None delays WAL archiving. job_plan.h has the states, and decides which job is due.
//
// Confined to the loop.

#include <atomic>
#include <cstdint>
#include <map>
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
#include "server/backup/archive/shipping/file_checker.h"
#include "server/backup/archive/shipping/job_plan.h"
#include "server/backup/archive/shipping/merger.h"
#include "server/backup/archive/shipping/recorded_faults.h"
#include "server/backup/archive/shipping/restore_test_run.h"
#include "server/backup/archive/shipping/retention.h"
#include "server/backup/archive/shipping/wal_archiver.h"
#include "server/base/lifetime.h"
#include "server/base/log/repeated_lines.h"

namespace etcdd::archive {

class BackupScheduler {
 public:
  // Both must outlive this object.
  BackupScheduler(const Context* context, WalArchiver* wal_archiver);
  ~BackupScheduler();

  // Call when the WalArchiver has uploaded a file or starts uploading.
  void OnProgress();

  // Call at shutdown. Afterwards a base backup is made only if the newest entries cannot be
  // restored without it.
  void Finish();
  bool finished() const;

  // The timeline as last listed, without its damaged files. Null while another member uploads, and
  // until the first listing after that. The findings below count only while it is set.
  const Timeline* timeline() const {
    return wal_archiver_.ships() && !is_taking_over_ ? usable_.get() : nullptr;
  }
  const std::map<std::string, absl::Status>& damaged() const { return files_.damaged; }
  std::set<std::string> DamagedFiles() const;
  // The time of the last successful restore test, by this member or, as listed, by another one.
  std::optional<absl::Time> last_proof() const;
  // The errors of the last attempts, or OK.
  const absl::Status& proof_failure() const { return proof_failure_; }
  const absl::Status& base_failure() const { return base_failure_; }
  uint64_t failures() const { return failures_; }
  // How often it has found the newest chain broken.
  uint64_t losses() const { return losses_; }

 private:
  // Exponential backoff after failures.
  struct Backoff {
    absl::Duration until = -absl::InfiniteDuration();
    absl::Duration pause;
    void Fail(absl::Duration now, absl::Duration max);
  };

  struct Listed {
    Catalog catalog;
    std::set<std::string> damaged;  // of the files known to be, those that it still has
    Catalog usable;                 // without them; empty if there are none
    uint64_t damaged_bytes = 0;
    std::optional<Faults> recorded = {};  // only at a takeover
  };

  void Tick();
  // The chain that reaches the entries uploaded before the last listing; null if there is none.
  const Chain* NewestChain() const;
  JobFacts Facts() const;
  bool IsBaseOutdated(const Chain& chain) const;
  bool IsTestOutdated(const Chain& chain) const;
  // The longest retention of any member.
  absl::Duration ClusterRetention() const;
  std::vector<std::string> Expired();

  bool IsListing() const {
    return listing_ == ListingState::kRunning || listing_ == ListingState::kRunningButStale;
  }
  void OnArchiveChanged();
  void List();
  void OnListed(const Tail& tail, uint64_t bulk_jobs, absl::StatusOr<Listed> listing);
  // Replaces what this member remembers with what the archive says.
  void TakeOver(const Faults& recorded);
  void BeginJob();
  void EndJob(BackupJob job);
  void BeginBase();
  void CheckFiles();
  void OnFilesChecked(absl::StatusOr<FileChecker::Findings> findings);
  void OutdateFileCheck();
  void RecheckDamagedFiles();
  void OnBrokenChain(const std::string& base, const absl::Status& status);
  void OnUntested(const absl::Status& status);
  void UpdateFaultRecords();
  void Tidy();
  void SweepUploads();
  void OnBase(const absl::StatusOr<File>& base);
  void OnRestoreTest(const absl::StatusOr<Tested>& tested);
  void Report(std::string_view what, const absl::Status& status);

  const Context& context_;
  const Options& options_;
  WalArchiver& wal_archiver_;
  Retention retention_;
  const std::shared_ptr<Merger> merger_;        // shared with the task on the chores' thread
  const std::shared_ptr<FileChecker> checker_;  // shared with the task on the bulk thread
  const std::shared_ptr<std::atomic<bool>> stops_check_ = std::make_shared<std::atomic<bool>>();

  // The result of the last listing. The two timeline pointers keep their catalogs alive.
  std::shared_ptr<const Catalog> catalog_;
  std::shared_ptr<const Timeline> timeline_;
  std::shared_ptr<const Timeline> usable_;
  std::optional<Tail> listed_tail_;  // the WalArchiver's tail before that listing
  StateMachine<ListingState, kListingTransitions> listing_;
  bool is_taking_over_ = true;  // until a listing has brought the faults that others recorded
  bool is_tidying_ = false;     // a merge or deletion runs
  bool is_finishing_ = false;
  uint64_t bulk_jobs_ = 0;  // finished bases, checks and tests; each outdates running listings
  uint64_t jobs_listed_ = 0;
  absl::Duration listed_at_ = -absl::InfiniteDuration();
  absl::Duration list_pause_;
  absl::Duration rests_until_ = -absl::InfiniteDuration();  // no base for the amount of log
  absl::Duration swept_at_ = -absl::InfiniteDuration();

  StateMachine<BackupJob, kJobTransitions> job_;
  std::unique_ptr<BaseUpload> base_;              // only in its job
  std::unique_ptr<RestoreTestRun> restore_test_;  // likewise
  FileChecker::Findings files_;
  uint64_t damaged_bytes_ = 0;
  absl::Duration bulk_begun_at_;
  StateMachine<FileCheckState, kFileCheckTransitions> file_check_;
  Backoff base_backoff_;
  Backoff proof_backoff_;
  Backoff recheck_backoff_;
  Backoff repair_backoff_;              // for bases that replace a chain which does not restore
  std::string proved_base_;             // the base of the running restore test
  std::set<std::string> broken_bases_;  // their chains do not restore, despite older tests
  bool suspects_damage_ = false;        // a merge has met damage since the last restore test
  std::optional<absl::Time> proved_at_;
  absl::Duration next_proof_at_ = -absl::InfiniteDuration();  // the earliest scheduled test
  absl::Status proof_failure_;
  std::string failed_base_;  // of proof_failure_, if the archive is to record it
  absl::Status base_failure_;
  uint64_t failures_ = 0;
  uint64_t losses_ = 0;

  base::RepeatedLines lines_;
  base::TimerId timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
