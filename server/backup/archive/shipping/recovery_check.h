#pragma once

// Schedules a member's dry runs (dry_run.h): every few minutes, on request, and whenever the member
// learns of something that may change the result.
//
// Confined to the loop.

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "absl/time/time.h"
#include "server/backup/archive/shipping/backup_scheduler.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/dry_run.h"
#include "server/backup/archive/shipping/wal_archiver.h"
#include "server/base/lifetime.h"

namespace etcdd::archive {

class RecoveryCheck {
 public:
  // All must outlive this object.
  RecoveryCheck(const Context* context, WalArchiver* wal_archiver,
                const BackupScheduler* scheduler);
  ~RecoveryCheck() { context_.loop->Cancel(timer_); }

  // Requests a new dry run. is_checking() stays true until that run has ended.
  void CheckAgain();
  bool is_checking() const { return is_wanted_ || is_running_; }

  const DryRun& last() const { return last_; }
  // Whether this member reports what is true of the whole archive: it uploads, or nobody does.
  bool speaks_for_cluster() const;
  // How often it has found that files are lost.
  uint64_t losses() const { return losses_; }

 private:
  void Tick();
  Expectation MakeExpectation() const;
  // Changes when the member learns of something that may change the result. Empty: it knows of no
  // backup yet.
  std::string Circumstances() const;
  void BeginIfDue();
  void OnResult(DryRun result);

  const Context& context_;
  WalArchiver& wal_archiver_;
  const BackupScheduler& scheduler_;
  DryRun last_;
  std::string circumstances_;                        // of the last dry run
  std::optional<std::set<std::string>> contenders_;  // likewise
  bool is_wanted_ = false;
  bool is_asked_ = false;  // by an operator, so the run also tests the permission to write
  bool is_running_ = false;
  absl::Duration begun_at_ = -absl::InfiniteDuration();
  absl::Duration took_;
  std::optional<int64_t> reported_loss_;
  uint64_t losses_ = 0;
  base::TimerId timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
