#pragma once

// The loop's end of the audit log. Events gather in a batch, which another thread formats and
// writes; one batch is there at a time. The loop never waits for that thread.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/condition.h"
#include "server/base/lifetime.h"
#include "server/base/log/repeated_lines.h"
#include "server/base/metrics.h"
#include "server/base/strand.h"
#include "server/rpc/audit/event.h"
#include "server/rpc/audit/writer.h"

namespace etcdd::audit {

// A batch is written after kBatchDelay, or once it holds kBatchBytes.
inline constexpr absl::Duration kBatchDelay = absl::Milliseconds(10);
inline constexpr size_t kBatchBytes = 256 << 10;
// Until written lines are synced, and until a failed write is tried again.
inline constexpr absl::Duration kSyncDelay = absl::Seconds(1);
// Requests that may be delayed wait once a batch has taken this long.
inline constexpr absl::Duration kWriteTimeMax = absl::Seconds(1);
// Callers without a login may write this part of a file's size at once, and as much again in each
// period. Their other lines are counted, and the count is written at most once in an interval.
inline constexpr double kAnonymousPart = 1.0 / 8;
inline constexpr absl::Duration kAnonymousPeriod = absl::Hours(7 * 24);
inline constexpr absl::Duration kOmittedInterval = absl::Minutes(1);

// They exist also on a member without an audit log, so that alerts find them.
struct Counters {
  explicit Counters(base::Metrics* metrics) : registry(*metrics) {}

  base::Metrics& registry;
  base::Counter& lines = registry.AddCounter("etcdd_audit_log_lines_total",
                                             "Lines that were queued for the audit log.");
  base::Counter& dropped = registry.AddCounter("etcdd_audit_log_dropped_lines_total",
                                               "Lines of the audit log that were dropped.");
  base::Counter& failures = registry.AddCounter("etcdd_audit_log_failures_total",
                                                "Writes and syncs of the audit log that failed.");
  base::Counter& omitted =
      registry.AddCounter("etcdd_audit_log_omitted_lines_total",
                          "Lines of callers without a login that were only counted.");
};

class Queue {
 public:
  // All outlive the queue. `thread` runs nothing of it once Close is called.
  struct Parts {
    base::Strand* loop = nullptr;
    base::Executor* thread = nullptr;
    const base::Clock* clock = nullptr;
    base::Metrics* metrics = nullptr;
    std::function<void()> on_room;  // HasRoom may have become true
  };
  struct Options {
    // Further events are dropped.
    size_t bytes_max = 8 << 20;
    // Requests wait from half of that on, and no change of this member is dropped. Its own limits
    // bound those that still come: the writes under way, and the leases that expire. Nothing bounds
    // the changes of other members, so these are dropped while the disk fails or hangs.
    bool delays = false;
  };
  Queue(Parts parts, const Options& options, std::unique_ptr<Writer> writer);

  // Sets the event's time, and copies it.
  void Push(Event& event);
  // False: no request that gets a line may begin.
  bool HasRoom() const { return !options_.delays || (!is_behind_ && !IsHalfFull()); }
  // False: apply must wait for the present write, but at most for kWriteTimeMax.
  bool CanFollow() const { return !options_.delays || is_behind_ || !IsHalfFull(); }
  void Report(base::Conditions* conditions) const;
  // Writes and syncs all that is left, on the calling thread. The last line has the index and the
  // revision of `last`. Requires: the loop has ended.
  void Close(const Event::Facts& last);

 private:
  // Callers without a login have room of their own.
  size_t QueuedBytes() const { return batch_.bytes() - anonymous_bytes_; }
  bool IsHalfFull() const { return QueuedBytes() >= options_.bytes_max / 2; }
  bool MustKeep(const Event& event) const;
  // The bytes that callers without a login may write now. Below zero after a count of their lines.
  double Credit();
  void Note(std::string_view method, uint64_t lines, const Event::Facts& facts = {});
  Batch TakeBatch();
  void SetTimer(absl::Duration delay, base::Task task);
  void Send(bool sync);
  void OnWritten(const absl::Status& status);

  const Parts parts_;
  const Options options_;
  const Counters counters_;
  const std::unique_ptr<Writer> writer_;  // the thread's while is_writing_

  Batch batch_;
  uint64_t dropped_ = 0;        // since the last batch left
  size_t anonymous_bytes_ = 0;  // in the batch
  uint64_t omitted_ = 0;        // lines of callers without a login that no line has counted yet
  absl::Duration omitted_noted_at_ = -absl::InfiniteDuration();
  double credit_ = 0;
  absl::Duration credited_at_ = -absl::InfiniteDuration();
  bool is_writing_ = false;
  absl::Status failure_;    // not OK: the writer has lines that it could not write
  bool is_behind_ = false;  // it has failed, or takes long
  absl::Duration dropped_at_ = -absl::InfiniteDuration();
  absl::Duration synced_at_ = -absl::InfiniteDuration();
  base::TimerId timer_ = 0;
  base::RepeatedLines warnings_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::audit
