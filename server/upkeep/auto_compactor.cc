#include "server/upkeep/auto_compactor.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/log.h"

namespace etcdd::server {
namespace {

// The limits are checked so often in one minimum retention, within these bounds.
constexpr int kLimitChecksPerRetention = 60;
constexpr absl::Duration kLimitCheckIntervalMin = absl::Milliseconds(100);
constexpr absl::Duration kLimitCheckIntervalMax = absl::Minutes(1);
// Each save costs a sync. After a restart, history counts as younger by up to one interval.
constexpr absl::Duration kSamplesSaveIntervalMin = absl::Seconds(1);
constexpr absl::Duration kEarlyCompactionShownFor = absl::Hours(1);

std::string WholeSeconds(absl::Duration time) {
  return base::LogDuration(absl::Trunc(time, absl::Seconds(1)));
}

base::LogField RetentionField(const AutoCompactionOptions& options) {
  return options.mode == CompactionMode::kPeriodic
             ? base::LogField("compact-period", base::LogDuration(options.period))
             : base::LogField("revision-compaction-retention", options.revisions);
}

void LogEarlyCompaction(const EarlyCompaction& early, absl::Duration retention_min) {
  const bool is_quota = early.limit.kind == HistoryLimit::Kind::kQuota;
  ETCDD_LOG(kInfo,
            is_quota ? "compacting early, because history fills the quota of a member"
                     : "compacting early, because history fills a member's memory for keys",
            {{"revision", early.revision},
             {"member-id", base::LogId(early.limit.member_id)},
             {is_quota ? "db-size-bytes" : "index-bytes", early.limit.used_bytes},
             {is_quota ? "quota-size-bytes" : "accepted-bytes-max", early.limit.limit_bytes},
             {"retained-history", WholeSeconds(early.kept)},
             {"auto-compaction-min-retention", base::LogDuration(retention_min)}});
}

}  // namespace

absl::Duration AutoCompactor::Interval() const {
  if (options_.mode == CompactionMode::kRevision) return kRevisionCompactionInterval;
  return std::min(options_.period, kPeriodicCompactionIntervalMax);
}

absl::Duration AutoCompactor::SampleInterval() const {
  if (options_.mode == CompactionMode::kRevision) return kRevisionCompactionInterval;
  return Interval() / kSamplesPerCompaction;
}

void AutoCompactor::Start() {
  if (options_.retention_min > absl::ZeroDuration()) {
    RestoreSamples();
    CheckLimits();
  }
  if (!options_.enabled()) return;
  const absl::Duration now = parts_.clock->Monotonic();
  if (options_.mode == CompactionMode::kPeriodic) {
    samples_.push_back({now, parts_.revision()});
    next_ = now + options_.period;
  }
  Wait();
}

void AutoCompactor::Stop() {
  stopped_ = true;
  parts_.strand->Cancel(timer_);
  parts_.strand->Cancel(limits_timer_);
}

void AutoCompactor::Wait() {
  timer_ = parts_.strand->PostAfter(SampleInterval(), lifetime_.Guard([this] {
    if (!stopped_) OnTimer();
  }));
}

void AutoCompactor::OnTimer() {
  const int64_t due = DueRevision(parts_.clock->Monotonic());
  if (due > 0 && due != last_revision_ && !running_ && parts_.is_leader()) Compact(due);
  Wait();
}

int64_t AutoCompactor::DueRevision(absl::Duration now) {
  const int64_t revision = parts_.revision();
  if (options_.mode == CompactionMode::kRevision) return revision - options_.revisions;
  samples_.push_back({now, revision});
  // The newest sample that is a whole period old comes first; older ones are of no more use.
  while (samples_.size() > 1 && samples_[1].at <= now - options_.period) samples_.pop_front();
  if (now < next_ || samples_.front().at > now - options_.period) return 0;
  return samples_.front().revision;
}

void AutoCompactor::Compact(int64_t revision) {
  running_ = true;
  const bool periodic = options_.mode == CompactionMode::kPeriodic;
  ETCDD_LOG(kInfo,
            periodic ? "starting auto periodic compaction" : "starting auto revision compaction",
            {{"revision", revision}, RetentionField(options_)});
  parts_.compact(
      revision,
      lifetime_.Guard([this, revision, began = parts_.clock->Monotonic()](absl::Status status) {
        if (!stopped_) OnCompacted(revision, began, status);
      }));
}

void AutoCompactor::OnCompacted(int64_t revision, absl::Duration began,
                                const absl::Status& status) {
  running_ = false;
  const bool periodic = options_.mode == CompactionMode::kPeriodic;
  // Somebody else may have compacted further already.
  if (!status.ok() && !base::IsApiError(status, base::ErrorId::kCompacted)) {
    const std::string retry = base::LogDuration(SampleInterval());
    ETCDD_LOG(kWarn,
              periodic ? "failed auto periodic compaction" : "failed auto revision compaction",
              {{"revision", revision},
               RetentionField(options_),
               {"retry-interval", retry},
               base::LogField(status)});
    return;  // the next sample tries again
  }
  last_revision_ = revision;
  const absl::Duration now = parts_.clock->Monotonic();
  next_ = now + Interval();
  const std::string took = base::LogDuration(now - began);
  ETCDD_LOG(kInfo,
            periodic ? "completed auto periodic compaction" : "completed auto revision compaction",
            {{"revision", revision}, RetentionField(options_), {"took", took}});
}

void AutoCompactor::RestoreSamples() {
  if (parts_.saved_samples.empty()) return;
  if (history_.Restore(parts_.saved_samples, parts_.clock->Monotonic(), parts_.revision())) return;
  // They must not come into force at a later start, when the store has reached their revisions.
  parts_.remove_samples();
  ETCDD_LOG(kInfo, "the recorded ages do not fit the history; all history counts as new");
}

void AutoCompactor::CheckLimits() {
  const absl::Duration interval = std::clamp(options_.retention_min / kLimitChecksPerRetention,
                                             kLimitCheckIntervalMin, kLimitCheckIntervalMax);
  limits_timer_ = parts_.strand->PostAfter(interval, lifetime_.Guard([this] {
    if (!stopped_) CheckLimits();
  }));
  const absl::Duration now = parts_.clock->Monotonic();
  const int64_t compacted = history_.usage().compact_revision;
  history_.Add(now, parts_.usage());
  if (now - saved_at_ >= kSamplesSaveIntervalMin) {
    saved_at_ = now;
    parts_.save_samples(history_.Encode());
  }
  const HistoryUsage& usage = history_.usage();
  if (running_ || usage.is_compacting || usage.compact_revision != compacted) compacting_at_ = now;
  if (compacting_at_ == now) return;
  std::vector<MemberSize> members = parts_.member_sizes();
  // With sizes from before the end of the last compaction, it would discard too much. So each quota
  // counts as it was last known, but frequent compactions do not prolong that.
  sizes_ignored_for_ += interval;
  if (std::max(now - compacting_at_, sizes_ignored_for_) <= options_.sizes_age_max) {
    for (MemberSize& member : members) member.size_bytes = 0;
  } else {
    sizes_ignored_for_ = absl::ZeroDuration();
  }
  limits_ = UpdateLimits(limits_, members, usage);
  if (!parts_.is_leader() && !parts_.is_follower()) return;
  const CompactorRole role = parts_.is_leader() ? CompactorRole::kLeader : CompactorRole::kFollower;
  if (const auto early = DecideEarlyCompaction(history_, limits_, role)) CompactEarly(*early);
}

void AutoCompactor::CompactEarly(const EarlyCompaction& early) {
  running_ = true;
  LogEarlyCompaction(early, options_.retention_min);
  parts_.compact(early.revision, lifetime_.Guard([this, early](const absl::Status& status) {
    running_ = false;
    if (status.ok()) {
      last_early_ = early;
      last_early_at_ = parts_.clock->Monotonic();
    } else if (!stopped_ && !base::IsApiError(status, base::ErrorId::kCompacted)) {
      ETCDD_LOG(kWarn, "failed to compact early; the next check tries again",
                {{"revision", early.revision}, base::LogField(status)});
    }
  }));
}

std::optional<std::string> AutoCompactor::Note() const {
  if (parts_.clock->Monotonic() - last_early_at_ > kEarlyCompactionShownFor) return std::nullopt;
  const HistoryLimit& limit = last_early_.limit;
  const bool is_quota = limit.kind == HistoryLimit::Kind::kQuota;
  return absl::StrCat("It has compacted early, because history filled ",
                      is_quota ? "the quota of " : "the memory for keys of ",
                      base::ShortSize(limit.limit_bytes), ", and kept the last ",
                      WholeSeconds(last_early_.kept), ". To keep more history, raise ",
                      is_quota ? "--quota-backend-bytes" : "the memory limit", " on all members.");
}

}  // namespace etcdd::server
