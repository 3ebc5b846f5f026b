#pragma once

// Brings the applied entries into the archive. It runs on every member.
//
// The leader ships. A follower looks now and then how far the archive is, and keeps its log from
// there on. If the archive stands still, the follower ships until it sees files of another member:
// the leader may run etcd, lack the flag, or be cut off from the store. No member asks for
// permission. Two that ship at once write the same entries under different names.
//
// While the archive has all that is applied, no timer runs and the store hears nothing.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/marks.h"
#include "server/backup/archive/shipping/resume_point_finder.h"
#include "server/base/lifetime.h"
#include "server/base/log/repeated_lines.h"

namespace etcdd::archive {

class WalArchiver {
 public:
  // Begins at once. `on_progress` runs when this member has shipped a file, or begins to ship.
  WalArchiver(const Context* context, std::function<void()> on_progress);
  ~WalArchiver();

  // Ends a file behind the entry that is applied last, and gives its end with the exact revision.
  // Aborted: this member did not ship it. A second call takes the place of the first.
  using Shipped = absl::AnyInvocable<void(absl::StatusOr<Tail>)>;
  void WhenShipped(Shipped done);

  // The member stops: what it has applied by now is shipped at once, whoever leads.
  void Finish();
  bool finished() const;

  // This member ships. Then there is a tail.
  bool ships() const { return ships_; }
  // How far the archive has this member's history, as far as the member knows.
  const std::optional<Tail>& tail() const { return tail_; }
  // The age of the oldest entry behind the tail.
  absl::Duration Lag() const;
  // Of the last attempt.
  const absl::Status& failure() const { return failure_; }
  uint64_t shipped_bytes() const { return shipped_bytes_; }
  uint64_t failures() const { return failures_; }
  uint64_t gaps() const { return gaps_; }

 private:
  struct Waiter {
    uint64_t index = 0;
    int64_t revision = 0;
    Shipped done;
  };

  bool HasBacklog() const;
  bool IsItsTurn() const;
  // Another member may have the entries that this one lacks, and gets the time to ship them.
  bool OthersMayFillGap();
  void OnApplied();
  void Tick();
  void Wake();
  void LimitBacklog();
  // Begins what is due, if nothing is under way.
  void Step();
  void StepAsShipper();
  void StepAsFollower();

  void CheckStore();
  void Look(bool at_all);
  void OnLooked(bool at_all, absl::StatusOr<ResumePointFinder::Result> result);
  // Tries to begin `entries` before the last applied one, so that the generation has a witness.
  void BeginGeneration(ResumePointFinder::Result result, uint64_t entries);
  void Ship();
  void Upload(std::vector<raft::Entry> entries);
  void OnShipped(absl::StatusOr<PackedLog> shipped);

  void SetTail(const Tail& tail);
  void SetShips(bool ships);
  void AnswerWaiter();
  void BeginWork();
  // Ends the work under way, and goes on with the next.
  void EndWork(const absl::Status& status);

  const Context& context_;
  const Options& options_;
  Source& source_;
  const std::function<void()> on_progress_;
  const uint32_t tag_;
  ResumePointFinder resume_point_finder_;
  Marks marks_;

  std::optional<Tail> tail_;
  bool ships_ = false;
  bool store_checked_ = false;
  bool must_fork_;                // until the first file of a forced cluster is written
  bool must_look_at_all_ = true;  // the tail is in doubt
  uint64_t term_ = 0;             // in which it has last looked at all
  uint64_t due_index_ = 0;        // files follow each other without a pause up to here
  std::optional<Waiter> waiter_;
  std::optional<uint64_t> finish_at_;  // the last index that a stop waits for
  bool finish_failed_ = false;

  // Readings of the monotonic clock.
  std::optional<absl::Duration> busy_since_;
  absl::Duration looked_at_ = -absl::InfiniteDuration();
  absl::Duration shipped_at_ = -absl::InfiniteDuration();
  absl::Duration retry_at_ = -absl::InfiniteDuration();
  std::optional<absl::Duration> gap_since_;  // this member has known that it cannot go on
  absl::Duration still_since_;               // entries have waited, and the tail has not moved

  absl::Duration retry_pause_;
  absl::Status failure_;
  uint64_t shipped_bytes_ = 0;
  uint64_t failures_ = 0;
  uint64_t gaps_ = 0;
  base::RepeatedLines lines_;
  base::TimerId timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
