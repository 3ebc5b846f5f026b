#include "server/upkeep/auto_compactor.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/log.h"

namespace etcdd::server {
namespace {

// The quotas are checked so often in one minimum retention, within these bounds.
constexpr int kQuotaChecksPerRetention = 60;
constexpr absl::Duration kQuotaCheckIntervalMin = absl::Milliseconds(100);
constexpr absl::Duration kQuotaCheckIntervalMax = absl::Minutes(1);
constexpr absl::Duration kEarlyCompactionShownFor = absl::Hours(1);

std::string WholeSeconds(absl::Duration time) {
  return base::LogDuration(absl::Trunc(time, absl::Seconds(1)));
}

base::LogField RetentionField(const AutoCompactionOptions& options) {
  return options.mode == CompactionMode::kPeriodic
             ? base::LogField("compact-period", base::LogDuration(options.period))
             : base::LogField("revision-compaction-retention", options.revisions);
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
  if (options_.retention_min > absl::ZeroDuration()) CheckQuotas();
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
  parts_.strand->Cancel(quota_timer_);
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

void AutoCompactor::CheckQuotas() {
  const absl::Duration interval = std::clamp(options_.retention_min / kQuotaChecksPerRetention,
                                             kQuotaCheckIntervalMin, kQuotaCheckIntervalMax);
  quota_timer_ = parts_.strand->PostAfter(interval, lifetime_.Guard([this] {
    if (!stopped_) CheckQuotas();
  }));
  const absl::Duration now = parts_.clock->Monotonic();
  const int64_t compacted = history_.usage().compact_revision;
  history_.Add(now, parts_.usage());
  const HistoryUsage& usage = history_.usage();
  if (running_ || usage.is_compacting || usage.compact_revision != compacted) compacting_at_ = now;
  // With sizes from before the end of the last compaction, it would discard too much.
  if (now - compacting_at_ <= options_.sizes_age_max || !parts_.is_leader()) return;
  if (const auto early = DecideEarlyCompaction(history_, parts_.member_sizes())) {
    CompactEarly(*early);
  }
}

void AutoCompactor::CompactEarly(const EarlyCompaction& early) {
  running_ = true;
  ETCDD_LOG(kInfo, "compacting early, because history fills the quota of a member",
            {{"revision", early.revision},
             {"member-id", base::LogId(early.member.member_id)},
             {"db-size-bytes", early.member.size_bytes},
             {"quota-size-bytes", early.member.quota_bytes},
             {"retained-history", WholeSeconds(early.kept)},
             {"auto-compaction-min-retention", base::LogDuration(options_.retention_min)}});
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
  return absl::StrCat("It has compacted early, because history filled the quota of ",
                      base::ShortSize(last_early_.member.quota_bytes), ", and kept the last ",
                      WholeSeconds(last_early_.kept),
                      ". To keep more history, raise --quota-backend-bytes on all members.");
}

}  // namespace etcdd::server
