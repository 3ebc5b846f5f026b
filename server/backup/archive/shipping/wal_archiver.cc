#include "server/backup/archive/shipping/wal_archiver.h"

#include <algorithm>
#include <utility>

#include "server/backup/archive/header.h"
#include "server/backup/archive/shipping/encryption_check.h"
#include "server/base/log.h"

namespace etcdd::archive {
namespace {

constexpr absl::Duration kWalArchiverTick = absl::Milliseconds(50);
constexpr absl::Duration kRetryPauseMin = absl::Milliseconds(50);
constexpr absl::Duration kRetryPauseMax = absl::Seconds(2);
// A call that takes longer is reported while it lasts.
constexpr absl::Duration kSlowStoreCall = absl::Seconds(10);
// Short entries take more memory than bytes.
constexpr uint64_t kEntriesPerFileMax = 1 << 16;
// Only new leaders write entries without a request id, one each.
constexpr uint64_t kEntriesForUniqueEntry = 16;
// One wrong answer of the store must not begin a generation.
constexpr int kLooksBeforeGeneration = 2;
// About three seconds. A new cluster has its bootstrap id sooner.
constexpr int kLooksForBootstrapId = 7;

Ancestry AncestryAtStart(const Context& context) {
  const std::optional<LocalRecord>& record = context.directory.record;
  return {.record = record,
          .is_copy = record.has_value() && record->restored_before == 0 &&
                     record->fingerprint != context.directory.fingerprint,
          .is_forced = context.options.forced_new_cluster,
          .start_index = std::max(context.options.earlier_run.last_index, context.source->index())};
}

}  // namespace

WalArchiver::WalArchiver(const Context* context, std::function<void()> on_progress)
    : context_(*context),
      options_(context->options),
      source_(*context->source),
      on_progress_(std::move(on_progress)),
      tag_(context->NewTag()),
      resume_point_finder_(context, tag_),
      ancestry_(AncestryAtStart(context_)),
      retry_pause_(kRetryPauseMin) {
  source_.OnApplied(lifetime_.Guard([this] { OnApplied(); }));
  marks_.Add({source_.index(), source_.revision(), context_.clock->Wall(), /*is_late=*/true});
  NoteForcedRevision();
  ScheduleHeartbeat();
  Wake();
  Step();
}

WalArchiver::~WalArchiver() {
  context_.loop->Cancel(timer_);
  context_.loop->Cancel(heartbeat_timer_);
}

void WalArchiver::WhenShipped(Shipped done) {
  waiter_ = Waiter{source_.index(), source_.revision(), std::move(done)};
  context_.loop->Post(lifetime_.Guard([this] {
    AnswerWaiter();
    Step();
  }));
}

void WalArchiver::LookAgain() {
  looks_again_ = true;
  Wake();
}

void WalArchiver::Finish() {
  finish_at_ = source_.index();
  retry_at_ = looked_at_ = -absl::InfiniteDuration();
  // A failover may follow, and then the record shows which entries this member shares.
  if (tail_.has_value() && !HasBacklog()) UpdateLocalRecord();
  Step();
}

bool WalArchiver::finished() const {
  if (finish_failed_ || !source_.ready()) return true;
  return tail_.has_value() ? tail_->position.index >= finish_at_ : !source_.leads();
}

absl::Duration WalArchiver::Lag(uint64_t archived_index) const {
  const uint64_t shipped = std::max(archived_index, tail_.has_value() ? tail_->position.index : 0);
  if (shipped >= source_.index()) return absl::ZeroDuration();
  return std::max(context_.clock->Wall() - marks_.Of(shipped + 1).time, absl::ZeroDuration());
}

// --- What is due ---------------------------------------------------------------------------------

bool WalArchiver::HasBacklog() const {
  return !tail_.has_value() || tail_->position.index < source_.index();
}

// Early enough that one file takes all entries, and no short one follows.
bool WalArchiver::IsFileFull() const { return source_.held_bytes() >= options_.file_bytes / 4 * 3; }

bool WalArchiver::IsItsTurn() const {
  return source_.leads() ||
         context_.now() - still_since_ >= options_.stall_timeout * (2 + source_.rank()) / 2;
}

bool WalArchiver::OthersMayFillGap() {
  if (source_.members() < 2) return false;
  if (!gap_since_.has_value()) gap_since_ = context_.now();
  // Beyond the turn of the last rank. Followers wait longer, so that only one begins anew.
  const int turn = 2 + source_.members() + (source_.leads() ? 0 : 2 + source_.rank());
  return context_.now() - *gap_since_ < options_.stall_timeout * turn / 2;
}

void WalArchiver::NoteForcedRevision() {
  if (ancestry_.is_forced && ancestry_.forced_revision == 0 &&
      source_.index() >= ancestry_.start_index) {
    ancestry_.forced_revision = source_.revision();
  }
}

void WalArchiver::OnApplied() {
  NoteForcedRevision();
  marks_.Add({source_.index(), source_.revision(), context_.clock->Wall(), !source_.keeps_up()});
  Wake();
  // By the next tick a fast cluster's entries would have to be read back from the WAL's files.
  if (ships_ && !busy_since_.has_value() && IsFileFull()) Step();
}

void WalArchiver::Wake() {
  if (timer_ != 0) return;
  still_since_ = context_.now();
  timer_ = context_.loop->PostAfter(kWalArchiverTick, [this] { Tick(); });
}

void WalArchiver::Tick() {
  timer_ = 0;
  if (HasBacklog() || busy_since_.has_value() || !store_checked_ || !origins_.empty() ||
      looks_again_ || (ships_ ? heartbeat_is_due_ || must_look_at_all_ : source_.leads())) {
    timer_ = context_.loop->PostAfter(kWalArchiverTick, [this] { Tick(); });
  }
  const absl::Duration now = context_.now();
  if (busy_since_ && now - *busy_since_ > kSlowStoreCall && lines_.Note("slow", now) > 0) {
    ETCDD_LOG(kWarn, "the backup store does not answer; writes go on, but are not backed up",
              {{"backup-url", context_.store->Description()},
               {"waited", base::LogDuration(now - *busy_since_)}});
  }
  LimitBacklog();
  Step();
}

void WalArchiver::LimitBacklog() {
  const uint64_t bytes = source_.held_bytes();
  if (bytes <= options_.backlog_bytes_max) return;
  source_.Hold(source_.index() + 1);
  if (lines_.Note("backlog", context_.now()) == 0) return;
  ETCDD_LOG(kWarn,
            "too much log waits for the backup store, and this member keeps it no longer; the "
            "backup may get a gap. Mend the store, or raise --backup-backlog-bytes",
            {{"backup-url", context_.store->Description()}, {"bytes", bytes}});
}

void WalArchiver::Step() {
  if (busy_since_.has_value() || context_.now() < retry_at_) return;
  // A store that takes no files is still listed: old files may have to go, to make room.
  if (!store_checked_ && !std::exchange(looks_before_check_, false)) return CheckStore();
  if (!source_.ready()) {
    still_since_ = context_.now();
    return;
  }
  if (ancestry_.ready_index == 0) ancestry_.ready_index = source_.index();
  if (finish_at_.has_value() && finished()) return;
  if (!finish_at_.has_value() && term_ != source_.term()) SetShips(false);
  if (store_checked_ && !origins_.empty() && !must_look_at_all_) return UploadOrigin();
  if (looks_again_) return Look(/*at_all=*/true);
  if (ships_) return StepAsShipper();
  if (HasBacklog() || source_.leads() || !origins_.empty()) StepAsFollower();
}

void WalArchiver::StepAsShipper() {
  if (!store_checked_) return CheckStore();
  if (!HasBacklog() && !heartbeat_is_due_ && origins_.empty() && !must_look_at_all_) return;
  const absl::Duration now = context_.now();
  const bool has_file = tail_->position.index >= tail_->generation.first_index;
  if (must_look_at_all_) return Look(/*at_all=*/true);
  // In an archive that was emptied, a heartbeat would make a timeline that holds nothing.
  const bool awaits_listing = !HasBacklog() && !tail_is_listed_;
  if (has_file && (awaits_listing || now - looked_at_ >= options_.shipper_look_interval)) {
    // Whoever a follower stands in for may have begun another generation.
    return Look(/*at_all=*/!source_.leads() && !finish_at_.has_value());
  }
  if (!HasBacklog()) return UploadHeartbeat();
  if (now - shipped_at_ >= options_.ship_interval || waiter_ || finish_at_ ||
      tail_->position.index < due_index_ || IsFileFull()) {
    Ship();
  }
}

void WalArchiver::StepAsFollower() {
  if (finish_at_.has_value()) return Look(/*at_all=*/!tail_.has_value());
  if (source_.leads()) return Look(/*at_all=*/true);
  if (context_.now() - looked_at_ < options_.follower_look_interval) return;
  Look(/*at_all=*/must_look_at_all_ || IsItsTurn());
}

// --- Finding the tail ----------------------------------------------------------------------------

void WalArchiver::CheckStore() {
  BeginWork();
  context_.Run(
      context_.shipping, lifetime_,
      [store = context_.store] { return store->Check(objects::Access::kWrite); },
      [this](const absl::Status& status) {
        store_checked_ = status.ok();
        looks_before_check_ = !status.ok();
        EndWork(status);
      });
}

void WalArchiver::Look(bool at_all) {
  BeginWork();
  if (at_all) term_ = source_.term();
  auto done = [this, at_all](absl::StatusOr<ResumePoint> result) {
    OnLooked(at_all, std::move(result));
  };
  if (at_all) return resume_point_finder_.LookAtAll(tail_, ancestry_, done);
  resume_point_finder_.LookBehind(*tail_, done);
}

void WalArchiver::OnLooked(bool at_all, absl::StatusOr<ResumePoint> result) {
  looked_at_ = context_.now();
  if (at_all) looks_again_ = false;
  tail_is_listed_ = result.ok() && result->tail.has_value();
  // A shipper that cannot list goes on: what it writes can do no harm.
  if (!result.ok()) return EndWork(result.status());
  if (result->tail.has_value()) {
    const Tail& found = *result->tail;
    const bool is_behind = tail_ && found.position.index < tail_->position.index;
    // The leader may write a second timeline, and does not look for this one. If a follower holds
    // back its next entries, the leader's timeline gets ahead, and all members choose it.
    const bool has_twin = std::ranges::any_of(
        result->origins, [](const Origin& one) { return one.reason == Origin::Reason::kMerge; });
    const bool other_ships =
        (result->by_other && !is_behind) || (has_twin && found.position.index < source_.index());
    if (at_all) origins_ = std::move(result->origins);
    SetTail(found);
    must_look_at_all_ = false;
    if (finish_at_.has_value() || source_.leads()) {
      SetShips(at_all || ships_ || finish_at_.has_value());
    } else {
      SetShips(ships_ ? !other_ships : at_all && IsItsTurn());
    }
    return EndWork(absl::OkStatus());
  }
  if (at_all && (ships_ || IsItsTurn()) && (store_checked_ || result->before_gap.has_value())) {
    must_look_at_all_ = true;
    // If the archive has grown since the last look, the others get their full time again.
    if (std::exchange(unconfirmed_, result->reason) != result->reason) {
      unconfirmed_looks_ = 0;
      gap_since_.reset();
    }
    if ((result->others_may_continue && OthersMayFillGap()) || !IsConfirmed(*result)) {
      return EndWork(absl::AbortedError(result->reason));
    }
    return BeginGeneration(*std::move(result), kEntriesForUniqueEntry);
  }
  must_look_at_all_ = true;
  finish_failed_ = finish_at_.has_value() && !ships_;
  EndWork(absl::OkStatus());
}

bool WalArchiver::IsConfirmed(const ResumePoint& result) {
  return ++unconfirmed_looks_ >=
         (result.awaits_bootstrap_id ? kLooksForBootstrapId : kLooksBeforeGeneration);
}

void WalArchiver::BeginGeneration(ResumePoint result, uint64_t entries) {
  const uint64_t last = source_.index();
  const uint64_t after = result.before_gap ? result.before_gap->position.index : 0;
  const uint64_t first = std::min(last, std::max(last - std::min(last, entries), after) + 1);
  const auto begin = [this, result = std::move(result), entries,
                      first](const absl::StatusOr<std::vector<raft::Entry>>& read) {
    if (!read.ok() && entries > 1) return BeginGeneration(result, entries / 2);
    if (!read.ok()) return EndWork(absl::AbortedError("the log is empty"));
    const TimelineId fresh{WholeMicroseconds(context_.clock->Wall()), source_.cluster_id(),
                           context_.NewTag()};
    const std::optional<Tail>& before = result.before_gap;
    Tail start = StartOf({before ? before->generation.timeline : fresh, first, result.cause});
    if (before.has_value()) start.position.time = before->position.time;
    const bool is_gap = result.cause == Cause::kGap;
    gaps_ += result.is_loss ? 1 : 0;
    const bool is_usual = result.cause == Cause::kFirst && !result.is_loss;
    base::Log(is_usual ? base::LogLevel::kInfo : base::LogLevel::kWarn, "", __FILE__, __LINE__,
              is_gap ? "the backup has a gap; a new base follows" : "the backup begins a timeline",
              {{"timeline", start.generation.timeline.Name()},
               {"first-index", first},
               {"reason", result.reason}});
    origins_ = result.origins;
    SetTail(start);
    must_look_at_all_ = false;
    SetShips(true);
    EndWork(absl::OkStatus());
  };
  source_.Read(first, first, 1, lifetime_.Guard(begin));
}

// --- Shipping ------------------------------------------------------------------------------------

void WalArchiver::UploadOrigin() {
  BeginWork();
  Origin origin = origins_.back();
  origin.timeline = tail_->generation.timeline;
  origin.retention = absl::Trunc(options_.retention, absl::Microseconds(1));
  origin.tag = context_.NewTag();
  context_.Run(
      context_.shipping, lifetime_,
      [store = context_.store, origin] { return WriteOrigin(*store, origin); },
      [this](const absl::Status& status) {
        if (status.ok()) origins_.pop_back();
        must_look_at_all_ |= absl::IsFailedPrecondition(status);
        EndWork(status);
      });
}

void WalArchiver::Ship() {
  BeginWork();
  shipped_at_ = context_.now();
  if (tail_->position.index >= due_index_) due_index_ = source_.index();
  const uint64_t first = tail_->position.index + 1;
  uint64_t last = std::min(source_.index(), first + kEntriesPerFileMax - 1);
  if (waiter_.has_value() && waiter_->index >= first) last = std::min(last, waiter_->index);
  const auto on_read = [this](absl::StatusOr<std::vector<raft::Entry>> entries) {
    if (entries.ok()) return Upload(*std::move(entries));
    must_look_at_all_ = true;
    EndWork(absl::AbortedError(entries.status().message()));
  };
  source_.Read(first, last, options_.file_bytes, lifetime_.Guard(on_read));
}

void WalArchiver::Upload(std::vector<raft::Entry> entries) {
  std::vector<Mark> marks = marks_.Between(entries.front().index, entries.back().index);
  // Only behind a batch is the revision known. The rest of a long one opens the next file.
  if (marks.size() > 1 && marks.back().index > entries.back().index &&
      !(waiter_.has_value() && waiter_->index == entries.back().index)) {
    marks.pop_back();
    entries.resize(marks.back().index - entries.front().index + 1);
  }
  // After the clock was set back, an old mark would carry the future into the next timeline.
  const absl::Time now = context_.clock->Wall();
  for (Mark& mark : marks) {
    mark.is_late |= mark.time - now > kClockSkewMax;
    mark.time = std::min(mark.time, now);
  }
  LogUpload upload{
      *tail_, std::move(entries), std::move(marks), source_.rules(), options_.earlier_run,
      tag_,   context_.NewTag(),  last_step_};
  upload.previous.keys = source_.keys();
  context_.Run(
      context_.shipping, lifetime_,
      [store = context_.store, upload = std::move(upload)]() mutable {
        return UploadLog(*store, std::move(upload));
      },
      [this](absl::StatusOr<UploadedLog> shipped) { OnShipped(std::move(shipped)); });
}

void WalArchiver::OnShipped(absl::StatusOr<UploadedLog> shipped) {
  if (!shipped.ok()) return EndWork(shipped.status());
  heartbeat_is_due_ = false;
  last_step_ = shipped->last_step;
  shipped_bytes_ += shipped->file.stored_bytes;
  // Another member may have begun a generation while this one's first file was on its way.
  if (shipped->file.previous_index < tail_->generation.first_index && !source_.leads()) {
    must_look_at_all_ = true;
  }
  SetTail(shipped->tail);
  on_progress_();
  EndWork(absl::OkStatus());
}

void WalArchiver::ScheduleHeartbeat() {
  const absl::Duration interval = options_.HeartbeatInterval();
  heartbeat_timer_ = context_.loop->PostAfter(interval, [this, interval] {
    ScheduleHeartbeat();
    if (!ships_ || finish_at_.has_value() || context_.now() - shipped_at_ < interval / 2) return;
    heartbeat_is_due_ = true;
    tail_is_listed_ = false;
    Wake();
  });
}

void WalArchiver::UploadHeartbeat() {
  BeginWork();
  tail_is_listed_ = false;
  File file;
  file.kind = FileKind::kHeartbeat;
  file.generation = tail_->generation;
  file.end = tail_->position;
  file.end.time = WholeMicroseconds(context_.clock->Wall());
  file.tag = context_.NewTag();
  // Only a quorum knows that nothing else was committed by that time.
  source_.CatchUp(lifetime_.Guard([this, file](const absl::Status& caught_up) {
    if (!caught_up.ok()) return EndWork(absl::AbortedError(caught_up.message()));
    if (HasBacklog()) return EndWork(absl::OkStatus());
    context_.Run(
        context_.shipping, lifetime_,
        [store = context_.store, file] { return store->Put(file.Name(), EncodeHeader(file, {})); },
        [this](const absl::Status& status) {
          heartbeat_is_due_ = !status.ok();
          if (status.ok()) on_progress_();
          EndWork(status);
        });
  }));
}

// --- State ---------------------------------------------------------------------------------------

void WalArchiver::SetTail(const Tail& tail) {
  if (!tail_.has_value() || tail_->position.index < tail.position.index) {
    still_since_ = context_.now();
  }
  tail_ = tail;
  gap_since_.reset();
  unconfirmed_looks_ = 0;
  if (tail.position.index >= tail.generation.first_index) UpdateLocalRecord();
  source_.Hold(tail.unique_entry.index != 0 ? tail.unique_entry.index : tail.position.index + 1);
  marks_.DropBefore(tail.position.index + 1);
  AnswerWaiter();
}

void WalArchiver::UpdateLocalRecord() {
  const LocalRecord record{tail_->generation.timeline, tail_->position.index,
                           tail_->position.revision,   context_.directory.fingerprint,
                           /*restored_before=*/0,      context_.UrlHash(),
                           options_.is_encrypted};
  const std::optional<LocalRecord> old = std::exchange(ancestry_, Ancestry{record}).record;
  const bool is_recent =
      !finish_at_.has_value() && context_.now() - recorded_at_ < kHeartbeatInterval;
  if (old.has_value() && old->timeline == record.timeline && is_recent) return;
  recorded_at_ = context_.now();
  context_.Run(
      context_.shipping, lifetime_,
      [dir = context_.directory, record] {
        return WriteLocalRecord(*dir.fs, dir.paths.SnapDir(), record);
      },
      [](const absl::Status& status) {
        if (status.ok()) return;
        ETCDD_LOG(kWarn, "failed to save the backup's timeline in the data directory",
                  {base::LogField(status)});
      });
}

void WalArchiver::SetShips(bool ships) {
  if (std::exchange(ships_, ships) == ships) return;
  still_since_ = context_.now();
  AnswerWaiter();
  if (finish_at_.has_value()) return;
  if (!ships) {
    ETCDD_LOG(kInfo, "this member leaves the backup to whoever leads");
    return;
  }
  const std::string timeline = tail_->generation.timeline.Name();
  if (source_.leads()) {
    ETCDD_LOG(kInfo, "this member ships the backup",
              {{"backup-url", context_.store->Description()}, {"timeline", timeline}});
  } else {
    ETCDD_LOG(kWarn,
              "the leader does not ship the backup, so this member does; the leader may run etcd, "
              "lack --backup-url, or not reach the store",
              {{"backup-url", context_.store->Description()}, {"timeline", timeline}});
  }
  on_progress_();
}

void WalArchiver::AnswerWaiter() {
  if (!waiter_.has_value()) return;
  const bool goes_on = ships_ && failure_.ok();
  if (goes_on && tail_->position.index < waiter_->index) return;
  absl::StatusOr<Tail> answer = absl::AbortedError("the entries before it are not shipped");
  if (ships_ && tail_->position.index == waiter_->index) {
    answer = *tail_;
    answer->position.revision = waiter_->revision;
  }
  context_.loop->Post([done = std::move(waiter_->done), answer]() mutable { done(answer); });
  waiter_.reset();
}

void WalArchiver::BeginWork() {
  Wake();
  busy_since_ = context_.now();
}

void WalArchiver::EndWork(const absl::Status& status) {
  busy_since_.reset();
  const absl::Duration now = context_.now();
  if (status.ok()) {
    // A store that lists and takes no files has not recovered.
    const bool must_write = ships_ && (HasBacklog() || heartbeat_is_due_);
    if (!failure_.ok() && store_checked_ && (!must_write || shipped_at_ >= retry_at_)) {
      ETCDD_LOG(kInfo, "the backup store works again");
      failure_ = absl::OkStatus();
    }
    if (failure_.ok()) retry_pause_ = kRetryPauseMin;
    return Step();
  }
  retry_at_ = now + retry_pause_;
  retry_pause_ = std::min(2 * retry_pause_, kRetryPauseMax);
  finish_failed_ = finish_at_.has_value() && retry_pause_ >= kRetryPauseMax / 4;
  if (absl::IsAborted(status)) return;
  failure_ = status;
  ++failures_;
  AnswerWaiter();
  if (const uint64_t times = lines_.Note("failed", now); times > 0) {
    ETCDD_LOG(
        kError, "the backup store fails; writes go on, but are not backed up",
        {{"backup-url", context_.store->Description()}, {"times", times}, base::LogField(status)});
  }
}

}  // namespace etcdd::archive
