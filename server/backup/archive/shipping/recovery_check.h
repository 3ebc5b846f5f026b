#pragma once

// A dry run of the recovery from the loss of all members. Every member makes it, with what a new
// machine would have: its URL, its key file and --backup-restore-timeline. It passes if the plan
// (recovery_plan.h) leads to this member's own newest writes.
//
// Confined to the loop.

#include <cstdint>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "server/backup/archive/shipping/backup_scheduler.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/wal_archiver.h"
#include "server/base/lifetime.h"

namespace etcdd::archive {

// An empty text is no finding.
struct DryRun {
  std::optional<absl::Time> time;  // nothing: there was none yet
  std::optional<Span> window;      // set if it has passed
  std::string failure;
  std::string other_cluster;  // a cluster with the same past writes to the archive, too
  // As in replay::RecoveryPlan.
  std::string gap;
  std::string left_behind;
  std::optional<int64_t> files_lost_before;  // a revision
};

class RecoveryCheck {
 public:
  // All must outlive this object.
  RecoveryCheck(const Context* context, const WalArchiver* wal_archiver,
                const BackupScheduler* scheduler);
  ~RecoveryCheck() { context_.loop->Cancel(timer_); }

  // is_checking() holds until a dry run has ended that began after this call.
  void CheckAgain();
  bool is_checking() const { return is_wanted_ || is_running_; }

  const DryRun& last() const { return last_; }
  // How often it has found that files are lost.
  uint64_t losses() const { return losses_; }

 private:
  void Tick();
  // Changes when the member learns of something that may change the result. Empty: it knows of no
  // backup yet.
  std::string Circumstances() const;
  void BeginIfDue();
  void OnResult(DryRun result);

  const Context& context_;
  const WalArchiver& wal_archiver_;
  const BackupScheduler& scheduler_;
  DryRun last_;
  std::string circumstances_;  // of the last dry run
  bool is_wanted_ = false;
  bool is_running_ = false;
  absl::Duration begun_at_ = -absl::InfiniteDuration();
  absl::Duration took_;
  std::optional<int64_t> reported_loss_;
  uint64_t losses_ = 0;
  base::TimerId timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
