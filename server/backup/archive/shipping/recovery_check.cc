#include "server/backup/archive/shipping/recovery_check.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/health/advice.h"

namespace etcdd::archive {
namespace {

constexpr absl::Duration kDryRunTick = absl::Seconds(1);
// S3 charges for each listing.
constexpr absl::Duration kUploaderDryRunInterval = absl::Minutes(1);
constexpr absl::Duration kFollowerDryRunInterval = absl::Minutes(5);
constexpr absl::Duration kFailedDryRunInterval = absl::Seconds(20);
constexpr absl::Duration kDryRunPauseMin = absl::Milliseconds(200);
constexpr absl::Duration kDryRunTimeout = absl::Minutes(2);
// A dry run waits so long for the member to find its timeline again.
constexpr absl::Duration kLookAgainWaitMax = absl::Seconds(10);
// Regular dry runs take at most this part of the time.
constexpr int kDryRunTimePart = 20;

}  // namespace

RecoveryCheck::RecoveryCheck(const Context* context, WalArchiver* wal_archiver,
                             const BackupScheduler* scheduler)
    : context_(*context), wal_archiver_(*wal_archiver), scheduler_(*scheduler) {
  timer_ = context_.loop->PostAfter(kDryRunTick, [this] { Tick(); });
}

void RecoveryCheck::CheckAgain() {
  is_wanted_ = is_asked_ = !Circumstances().empty();
  BeginIfDue();
}

void RecoveryCheck::Tick() {
  timer_ = context_.loop->PostAfter(kDryRunTick, [this] { Tick(); });
  if (is_running_ && context_.now() - begun_at_ > kDryRunTimeout) {
    last_.window.reset();
    last_.period.reset();
    last_.failure = "the backup repository does not answer";
  }
  BeginIfDue();
}

bool RecoveryCheck::speaks_for_cluster() const {
  const auto uploads = [](const Peer& peer) { return !peer.base.empty(); };
  return wal_archiver_.ships() || std::ranges::none_of(context_.peers(), uploads);
}

Expectation RecoveryCheck::MakeExpectation() const {
  Expectation expected;
  expected.options = context_.options;
  expected.now = context_.clock->Wall();
  expected.tail = wal_archiver_.tail();
  expected.peers = context_.peers();
  const Ancestry& own = wal_archiver_.ancestry();
  if (!context_.source->keeps_up() && !own.is_copy && !own.is_forced && own.record.has_value() &&
      own.record->url_hash == context_.UrlHash()) {
    expected.recorded_timeline = own.record->timeline;
  }
  if (scheduler_.timeline() != nullptr) expected.damaged = scheduler_.DamagedFiles();
  expected.trusts_records = scheduler_.timeline() == nullptr && speaks_for_cluster();
  expected.reads_headers = !context_.options.is_encrypted || speaks_for_cluster();
  return expected;
}

std::string RecoveryCheck::Circumstances() const {
  std::string text = context_.source->keeps_up() ? "" : "out of touch ";
  if (const std::optional<Tail>& tail = wal_archiver_.tail()) {
    absl::StrAppend(&text, tail->generation.Prefix(), wal_archiver_.failure().raw_code());
  }
  if (const Timeline* listed = scheduler_.timeline(); listed != nullptr && !listed->spans.empty()) {
    absl::StrAppend(&text, " ", listed->spans.back().first.index, " ", listed->gaps.size(), " ",
                    listed->chains.back().base.tag, " ",
                    listed->last_proof.value_or(File()).Name());
  }
  for (const Peer& peer : context_.peers()) text += peer.base;
  if (text.empty()) return text;
  // A follower cannot compare files that are ahead of its log, so its tail stands still.
  if (wal_archiver_.Lag() > 2 * context_.options.stall_timeout) text += " lags";
  return text;
}

void RecoveryCheck::BeginIfDue() {
  const absl::Duration since = context_.now() - begun_at_;
  if (is_running_ || since < took_ + kDryRunPauseMin) return;
  if (wal_archiver_.is_looking_again() && since < took_ + kLookAgainWaitMax) return;
  absl::Duration interval =
      wal_archiver_.ships() ? kUploaderDryRunInterval : kFollowerDryRunInterval;
  if (!last_.failure.empty() || !last_.other_cluster.empty() || !last_.write_refusal.empty())
    interval = kFailedDryRunInterval;
  interval = std::max({interval, context_.options.chores_interval, kDryRunTimePart * took_});
  std::string circumstances = Circumstances();
  const bool has_cause = std::exchange(is_wanted_, false) || circumstances != circumstances_;
  if (!has_cause && since < interval) return;
  circumstances_ = std::move(circumstances);
  if (circumstances_.empty()) {
    last_ = DryRun();
    return;
  }
  is_running_ = true;
  begun_at_ = context_.now();
  context_.Run(
      context_.checks, lifetime_,
      [store = context_.store, check_key = context_.check_key, placement = context_.placement,
       dir = context_.directory, is_in_touch = context_.source->keeps_up(),
       tests_write = std::exchange(is_asked_, false) || !last_.write_refusal.empty(),
       expected = MakeExpectation()]() mutable {
        if (!is_in_touch) {
          const membership::BootstrapId id = server::StoredBootstrapId(*dir.fs, dir.paths);
          expected.bootstrap_id = id.known() ? id.value : 0;
        }
        const absl::Status key = check_key();
        DryRun result = key.ok() ? MakeDryRun(*store, expected) : DryRun();
        if (!key.ok()) result.failure = std::string(key.message());
        // New credentials need no restart, and a follower or an idle leader uploads nothing.
        if (tests_write && result.window.has_value()) {
          const absl::Status written = store->Check(objects::Access::kWriteNow);
          if (absl::IsPermissionDenied(written))
            result.write_refusal = std::string(written.message());
        }
        result.time = expected.now;
        result.placement = placement();
        return result;
      },
      [this](DryRun result) { OnResult(std::move(result)); });
}

void RecoveryCheck::OnResult(DryRun result) {
  is_running_ = false;
  took_ = context_.now() - begun_at_;
  // Without new entries, a member does not notice that its cluster has left a timeline.
  const bool is_new = std::exchange(contenders_, result.contenders) != result.contenders;
  if (is_new && contenders_.has_value() && context_.source->keeps_up()) {
    if (!wal_archiver_.ships()) {
      is_wanted_ = true;
      return wal_archiver_.LookAgain();
    }
    if (result.timeline.empty()) wal_archiver_.LookAgain();
  }
  // No member returns to such a timeline, so its uploader must follow the others.
  if (wal_archiver_.ships() && result.is_left_for_clock) wal_archiver_.LookAgain();
  if (wal_archiver_.ships() && result.files_lost_before.has_value() &&
      std::exchange(reported_loss_, result.files_lost_before) != result.files_lost_before) {
    ++losses_;
    ETCDD_LOG(kError, "the backup cannot restore every moment of --backup-retention",
              {{"restorable-from-revision", *result.files_lost_before},
               {"remedy", "run `etcddutl backup verify`, and put the files back from a copy"}});
  }
  if (!result.left_behind.empty() && last_.left_behind.empty()) {
    ETCDD_LOG(kWarn, "the backup has writes that this cluster lacks",
              {{"detail", result.left_behind}});
  }
  if (result.repeats_revisions && !last_.repeats_revisions) {
    ETCDD_LOG(kWarn, "this cluster uses revisions again that the backup has with other writes",
              {{"detail", result.failure}, {"remedy", server::kRestartClients}});
  }
  if (!result.other_cluster.empty() && last_.other_cluster.empty()) {
    ETCDD_LOG(kError, "two clusters are live and write to this backup; stop one of them",
              {{"detail", result.other_cluster}});
  }
  last_ = std::move(result);
}

}  // namespace etcdd::archive
