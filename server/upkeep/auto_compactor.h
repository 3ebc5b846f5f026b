#pragma once

// Automatic compaction (KV-076, KV-077): while this member leads, history older than a period, or
// beyond a number of revisions, is given up without anybody asking. With a minimum retention, any
// voter also compacts when history fills the quota or the memory of a member (history_plan.h).
//
//   AutoCompactor compactor(parts, {CompactionMode::kPeriodic, absl::Hours(1), 0});
//   compactor.Start();
//
// Revisions are sampled by followers too, so that a new leader goes on where the old one was.
//
// Confined to `strand`.

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/upkeep/history_plan.h"
#include "server/upkeep/history_samples.h"

namespace etcdd::server {

// Revision mode looks this often; the periodic mode compacts at least this often.
inline constexpr absl::Duration kRevisionCompactionInterval = absl::Minutes(5);
inline constexpr absl::Duration kPeriodicCompactionIntervalMax = absl::Hours(1);
// Samples per interval of the periodic mode.
inline constexpr int kSamplesPerCompaction = 10;

struct AutoCompactionOptions {
  CompactionMode mode = CompactionMode::kPeriodic;
  absl::Duration period;  // periodic mode: how much history stays; 0: off
  int64_t revisions = 0;  // revision mode: how many stay; 0: off
  // What an early compaction keeps; 0: there is none.
  absl::Duration retention_min = absl::ZeroDuration();
  // Parts::member_sizes may be so old.
  absl::Duration sizes_age_max = absl::ZeroDuration();

  bool enabled() const {
    return mode == CompactionMode::kPeriodic ? period > absl::ZeroDuration() : revisions > 0;
  }
};

class AutoCompactor {
 public:
  struct Parts {
    base::Strand* strand = nullptr;
    const base::Clock* clock = nullptr;
    std::function<int64_t()> revision;  // of the store
    std::function<bool()> is_leader;
    // Compacts the cluster's store; `done` gets the status of the request.
    std::function<void(int64_t revision, absl::AnyInvocable<void(absl::Status)> done)> compact;
    // Only early compactions need the rest.
    std::function<bool()> is_follower;  // a voter that has a leader
    std::function<HistoryUsage()> usage;
    std::function<std::vector<MemberSize>()> member_sizes;
    // Keep HistorySamples::Encode for the next process, and forget it. Neither blocks.
    std::function<void(std::string)> save_samples;
    std::function<void()> remove_samples;
    std::string saved_samples;  // of the last process; empty: none
  };
  // Parts outlive the compactor.
  AutoCompactor(Parts parts, AutoCompactionOptions options)
      : parts_(std::move(parts)), options_(options) {}

  // Does nothing when the options say off. Called once, when the member has caught up.
  void Start();
  void Stop();

  // A sentence for the health report, if this member has compacted early in the last hour.
  std::optional<std::string> Note() const;

 private:
  struct Sample {
    absl::Duration at;
    int64_t revision;
  };

  absl::Duration Interval() const;
  absl::Duration SampleInterval() const;
  void Wait();
  void OnTimer();
  // The revision to compact to now; 0: none.
  int64_t DueRevision(absl::Duration now);
  void Compact(int64_t revision);
  void OnCompacted(int64_t revision, absl::Duration began, const absl::Status& status);
  void RestoreSamples();
  void CheckLimits();
  void CompactEarly(const EarlyCompaction& early);

  const Parts parts_;
  const AutoCompactionOptions options_;

  base::TimerId timer_ = 0;
  std::deque<Sample> samples_;          // periodic mode: the last period, oldest first
  absl::Duration next_;                 // periodic mode: not before
  int64_t last_revision_ = 0;           // compacted to last
  base::TimerId limits_timer_ = 0;
  HistorySamples history_{options_.retention_min};
  absl::Duration saved_at_ = -absl::InfiniteDuration();
  std::vector<HistoryLimit> limits_;
  absl::Duration compacting_at_ = -absl::InfiniteDuration();  // when that was last seen
  absl::Duration sizes_ignored_for_;
  EarlyCompaction last_early_;
  absl::Duration last_early_at_ = -absl::InfiniteDuration();
  bool running_ = false;
  bool stopped_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
