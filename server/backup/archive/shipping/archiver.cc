#include "server/backup/archive/shipping/archiver.h"

#include <algorithm>
#include <utility>

#include "server/base/log.h"

namespace etcdd::archive {
namespace {

constexpr absl::Duration kFinishPoll = absl::Milliseconds(5);

Context WithScaledIntervals(Context context) {
  context.options = context.options.WithScaledIntervals();
  return context;
}

double UnixSeconds(const std::optional<absl::Time>& time) {
  return time.has_value() ? absl::ToDoubleSeconds(*time - absl::UnixEpoch()) : 0;
}

}  // namespace

Archiver::Archiver(Context context)
    : context_(WithScaledIntervals(std::move(context))),
      wal_archiver_(&context_, [this] { scheduler_.OnProgress(); }),
      scheduler_(&context_, &wal_archiver_),
      recovery_check_(&context_, &wal_archiver_, &scheduler_) {}

void Archiver::Finish(base::Task done) {
  // The caller may be in the middle of a batch, which the WalArchiver has not seen yet.
  timer_ = context_.loop->PostAfter(absl::ZeroDuration(), [this, done = std::move(done)]() mutable {
    scheduler_.Finish();
    wal_archiver_.Finish();
    AwaitFinish(context_.now() + context_.options.finish_timeout, std::move(done));
  });
}

void Archiver::AwaitFinish(absl::Duration deadline, base::Task done) {
  if (!(wal_archiver_.finished() && scheduler_.finished()) && context_.now() < deadline) {
    timer_ =
        context_.loop->PostAfter(kFinishPoll, [this, deadline, done = std::move(done)]() mutable {
          AwaitFinish(deadline, std::move(done));
        });
    return;
  }
  if (wal_archiver_.ships() && (!wal_archiver_.failure().ok() || context_.now() >= deadline)) {
    ETCDD_LOG(kWarn, "this member stops before the backup has all of its writes",
              {{"lag", base::LogDuration(wal_archiver_.Lag())}});
  }
  done();
}

Status Archiver::status() const {
  Status status;
  status.url = context_.store->Description();
  status.ships = wal_archiver_.ships();
  if (const std::optional<Tail>& tail = wal_archiver_.tail()) {
    status.timeline = tail->generation.timeline.Name();
    status.archived = tail->position;
  }
  const Source& source = *context_.source;
  const DryRun& dry_run = recovery_check_.last();
  const Position listed_end = dry_run.window.value_or(Span()).last;
  status.lag = wal_archiver_.Lag(status.ships || source.leads() ? 0 : listed_end.index);
  status.knows_lag = source.ready() || dry_run.window.has_value();
  if (!source.keeps_up())
    status.revisions_behind = std::max<int64_t>(listed_end.revision - source.revision(), 0);
  status.speaks_for_cluster = recovery_check_.speaks_for_cluster();
  const Options& options = context_.options;
  // A follower learns of an upload at its next listing.
  status.usual_lag_max = 2 * options.ship_interval +
                         (status.ships ? absl::ZeroDuration() : options.follower_look_interval);
  status.retention = options.retention;
  status.dry_run = dry_run;
  status.is_checking = recovery_check_.is_checking();
  status.backlog_bytes = status.lag > absl::ZeroDuration() ? context_.source->held_bytes() : 0;
  if (const Timeline* timeline = scheduler_.timeline()) {
    if (!timeline->chains.empty()) {
      status.last_base = timeline->chains.back().base.end.time;
      status.last_base_name = timeline->chains.back().base.Name();
    }
    if (status.last_base && timeline->spans.back().is_open &&
        timeline->chains.back().base.generation == wal_archiver_.tail()->generation) {
      status.restorable = Span{timeline->spans.back().first, status.archived, /*is_open=*/true};
    }
    status.stored_bytes = timeline->stored_bytes;
    status.damaged_files = scheduler_.damaged().size();
    if (status.damaged_files > 0)
      status.damage = std::string(scheduler_.damaged().begin()->second.message());
    status.base_failure = scheduler_.base_failure();
    status.proof_failure = scheduler_.proof_failure();
  } else if (status.speaks_for_cluster) {
    status.damaged_files = dry_run.recorded.damaged.size();
    if (status.damaged_files > 0) status.damage = *dry_run.recorded.damaged.begin();
    status.proof_failure = RecordedTestFailure(dry_run.recorded);
  }
  status.proof_is_partial =
      status.speaks_for_cluster && dry_run.proof && dry_run.proof->IsOnlyRead();
  status.last_proof = scheduler_.last_proof();
  status.store_failure = wal_archiver_.failure();
  status.shipped_bytes = wal_archiver_.shipped_bytes();
  status.failures = wal_archiver_.failures() + scheduler_.failures();
  status.gaps = wal_archiver_.gaps() + scheduler_.losses() + recovery_check_.losses();
  return status;
}

void AddMetrics(const std::function<Status()>& status, base::Metrics* metrics) {
  const auto reader = [&](auto pick) {
    return [status, pick] { return static_cast<double>(pick(status())); };
  };
  const auto gauge = [&](const char* name, const char* help, auto pick) {
    metrics->AddGaugeFunction(name, help, {}, reader(pick));
  };
  const auto counter = [&](const char* name, const char* help, auto pick) {
    metrics->AddCounterFunction(name, help, {}, reader(pick));
  };
  using S = const Status&;
  gauge("etcdd_backup_shipping", "1 on the member that ships the backup, else 0.",
        [](S s) { return s.ships; });
  gauge("etcdd_backup_lag_seconds", "Age of the oldest write that is not known to be backed up.",
        [](S s) { return absl::ToDoubleSeconds(s.lag); });
  gauge("etcdd_backup_backlog_bytes", "Log that this member keeps until it is backed up.",
        [](S s) { return s.backlog_bytes; });
  gauge("etcdd_backup_revision", "The newest revision that is known to be backed up.",
        [](S s) { return s.archived.revision; });
  gauge("etcdd_backup_restorable_from_timestamp_seconds",
        "Since when every moment can be restored; 0 if none can, or another member ships.",
        [](S s) { return s.restorable ? UnixSeconds(s.restorable->first.time) : 0; });
  gauge("etcdd_backup_last_base_timestamp_seconds",
        "Time of the newest base; 0 if there is none, or another member ships.",
        [](S s) { return UnixSeconds(s.last_base); });
  gauge("etcdd_backup_last_proof_timestamp_seconds",
        "When a restore last had the cluster's hashes; 0 if this member knows of none.",
        [](S s) { return UnixSeconds(s.last_proof); });
  gauge("etcdd_backup_proof_failed", "1 while the last proof of the shipping member has failed.",
        [](S s) { return !s.proof_failure.ok(); });
  gauge("etcdd_backup_proof_partial",
        "1 if the last proof has read the files, and lacked the memory to replay them.",
        [](S s) { return s.proof_is_partial; });
  gauge("etcdd_backup_damaged_files",
        "Files of the timeline that were found damaged; 0 if another member ships.",
        [](S s) { return s.damaged_files; });
  gauge("etcdd_backup_stored_bytes",
        "Size of the timeline in the store; 0 if another member ships.",
        [](S s) { return s.stored_bytes; });
  counter("etcdd_backup_shipped_bytes_total",
          "Bytes of the log files that this member has shipped.",
          [](S s) { return s.shipped_bytes; });
  counter("etcdd_backup_failures_total", "Failed attempts to ship, list, save a base or prove.",
          [](S s) { return s.failures; });
  counter("etcdd_backup_gaps_total", "Gaps and broken chains that this member has found.",
          [](S s) { return s.gaps; });
}

}  // namespace etcdd::archive
