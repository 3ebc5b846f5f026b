#pragma once

// Uploads applied raft entries to the backup archive (WAL archiving, or log shipping). It runs on
// every member.
//
// The leader uploads. A follower periodically checks where the archive ends, and retains its log
// from there on. If the archive stops growing, the follower uploads until it sees files of another
// member: the leader may run etcd, lack --backup-url, or be unable to reach the object store.
// Members do not coordinate. Two that upload at once write the same entries under different names.
//
// While the archive has all applied entries, the uploading member writes a heartbeat each minute.
// So a restore can tell an idle cluster from one whose writes did not arrive.
//
// A member that has given entries their times also records each later step of its clock.
//
// upload_plan.h has its states and decisions. This class gathers the facts and runs the steps.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/archive/shipping/clock_watch.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/log_upload.h"
#include "server/backup/archive/shipping/marks.h"
#include "server/backup/archive/shipping/resume_point_finder.h"
#include "server/backup/archive/shipping/upload_plan.h"
#include "server/base/lifetime.h"
#include "server/base/log/repeated_lines.h"

namespace etcdd::archive {

class WalArchiver {
 public:
  // Starts at once. `on_progress` runs when this member has uploaded a file or starts uploading.
  WalArchiver(const Context* context, std::function<void()> on_progress);
  ~WalArchiver();

  // Ends a log file after the last applied entry, and passes its tail, with the exact revision, to
  // `done`. Aborted means that this member did not upload the file. A second call replaces the
  // first.
  using Shipped = absl::AnyInvocable<void(absl::StatusOr<Tail>)>;
  void WhenShipped(Shipped done);

  // Makes the member compare the whole archive with its log, even while the cluster is idle.
  void LookAgain();
  bool is_looking_again() const { return is_listing_requested_; }

  // Call at shutdown. Uploads all entries applied so far at once, even on a follower.
  void Finish();
  // Requires: Finish was called.
  bool finished() const;

  // Whether this member is uploading. If so, tail() is set.
  bool ships() const { return Uploads(state_.get()); }
  // The end of this member's history in the archive, as far as the member knows.
  const std::optional<Tail>& tail() const { return tail_; }
  const Ancestry& ancestry() const { return ancestry_; }
  // The age of the oldest applied entry after the tail, and after `archived_index`.
  absl::Duration Lag(uint64_t archived_index = 0) const;
  // The error of the last attempt, or OK.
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
  struct Shutdown {
    uint64_t last_index = 0;  // it waits for the entries up to here
    bool has_failed = false;
  };

  UploadFacts Facts() const;
  bool HasBacklog() const;
  bool IsFileFull() const;
  bool IsItsTurn() const;
  // Whether to keep waiting for another member, which may have the entries that this one lacks.
  bool OthersMayFillGap();
  void OnApplied();
  void NoteForcedRevision();
  void WatchClock();
  void NoteClockStep();
  void Tick();
  void Wake();
  void LimitBacklog();
  // Starts the next operation that is due, unless one is running.
  void Step();

  void CheckStore();
  void List(SearchScope scope);
  void OnListed(SearchScope scope, absl::StatusOr<ResumePoint> result);
  void OnTailFound(SearchScope scope, ResumePoint result);
  void OnNoTail(SearchScope scope, ResumePoint result);
  // Whether enough listings in a row have led to this new generation.
  bool IsConfirmed(const ResumePoint& result);
  // Tries to start `entries` entries before the last applied one, so that the generation contains a
  // UniqueEntry (log_file.h).
  void BeginGeneration(ResumePoint result, uint64_t entries);
  void UploadOrigin();
  void UploadClockStep();
  void Ship();
  void Upload(std::vector<raft::Entry> entries);
  void OnShipped(absl::StatusOr<UploadedLog> shipped);
  void ScheduleHeartbeat();
  void UploadHeartbeat();

  void SetTail(const Tail& tail);
  void UpdateLocalRecord();
  void MoveTo(UploadState next);
  void DoubtTail();
  void AnswerWaiter();
  void BeginWork();
  // Ends the running operation and starts the next.
  void EndWork(const absl::Status& status);

  const Context& context_;
  const Options& options_;
  Source& source_;
  const std::function<void()> on_progress_;
  const uint32_t tag_;
  int unconfirmed_listings_ = 0;  // how many listings in a row have led to unconfirmed_
  ResumePointFinder resume_point_finder_;
  Marks marks_;

  std::optional<Tail> tail_;
  StateMachine<UploadState, kUploadTransitions> state_;
  StateMachine<StoreState, kStoreTransitions> store_;
  StateMachine<HeartbeatState, kHeartbeatTransitions> heartbeat_;
  bool is_listing_requested_ = false;  // by LookAgain, until a listing of the whole archive ends
  Ancestry ancestry_;
  std::vector<Origin> origins_;  // the tail's timeline lacks them
  std::optional<File> last_step_;
  ClockWatch clock_watch_{context_.clock};
  std::vector<File> clock_steps_;    // the archive lacks them
  std::optional<Tail> last_upload_;  // of this process
  std::string unconfirmed_;  // ResumePoint::reason of the last listings, if they found no tail
  uint64_t term_ = 0;        // the raft term of the last full listing
  uint64_t due_index_ = 0;   // up to here, files are uploaded without a pause
  std::optional<Waiter> waiter_;
  std::optional<Shutdown> shutdown_;

  // Readings of the monotonic clock.
  std::optional<absl::Duration> busy_since_;
  absl::Duration listed_at_ = -absl::InfiniteDuration();
  absl::Duration shipped_at_ = -absl::InfiniteDuration();
  absl::Duration recorded_at_ = -absl::InfiniteDuration();  // the LocalRecord was written
  absl::Duration retry_at_ = -absl::InfiniteDuration();
  std::optional<absl::Duration> gap_since_;  // when this member found that it lacks entries
  absl::Duration still_since_;               // since when entries wait and the tail is unchanged

  absl::Duration retry_pause_;
  absl::Status failure_;
  uint64_t shipped_bytes_ = 0;
  uint64_t failures_ = 0;
  uint64_t gaps_ = 0;
  base::RepeatedLines lines_;
  base::TimerId timer_ = 0;
  base::TimerId heartbeat_timer_ = 0;
  base::TimerId clock_timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
