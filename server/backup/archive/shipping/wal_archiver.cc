#include "server/backup/archive/shipping/wal_archiver.h"

#include <algorithm>
#include <utility>

#include "server/backup/archive/header.h"
#include "server/backup/archive/shipping/encryption_check.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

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
constexpr int kListingsBeforeGeneration = 2;
// About three seconds. A new cluster has its bootstrap id sooner.
constexpr int kListingsForBootstrapId = 7;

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
  WatchClock();
  Wake();
  Step();
}

WalArchiver::~WalArchiver() {
  context_.loop->Cancel(timer_);
  context_.loop->Cancel(heartbeat_timer_);
  context_.loop->Cancel(clock_timer_);
}

void WalArchiver::WhenShipped(Shipped done) {
  waiter_ = Waiter{source_.index(), source_.revision(), std::move(done)};
  context_.loop->Post(lifetime_.Guard([this] {
    AnswerWaiter();
    Step();
  }));
}

void WalArchiver::LookAgain() {
  is_listing_requested_ = true;
  Wake();
}

void WalArchiver::Finish() {
  shutdown_ = Shutdown{.last_index = source_.index()};
  retry_at_ = listed_at_ = -absl::InfiniteDuration();
  // A failover may follow, and then the record shows which entries this member shares.
  if (tail_.has_value() && !HasBacklog()) UpdateLocalRecord();
  Step();
}

bool WalArchiver::finished() const {
  ETCDD_CHECK(shutdown_.has_value());
  if (shutdown_->has_failed || !source_.ready()) return true;
  return tail_.has_value() ? tail_->position.index >= shutdown_->last_index : !source_.leads();
}

absl::Duration WalArchiver::Lag(uint64_t archived_index) const {
  const uint64_t shipped = std::max(archived_index, tail_.has_value() ? tail_->position.index : 0);
  if (shipped >= source_.index()) return absl::ZeroDuration();
  return std::max(context_.clock->Wall() - marks_.Of(shipped + 1).time, absl::ZeroDuration());
}

// --- What is due ---------------------------------------------------------------------------------

UploadFacts WalArchiver::Facts() const {
  const absl::Duration now = context_.now();
  const absl::Duration listing_interval =
      ships() ? options_.shipper_look_interval : options_.follower_look_interval;
  return {
      .state = state_.get(),
      .heartbeat = heartbeat_.get(),
      .is_store_writable = store_ == StoreState::kWritable,
      .leads = source_.leads(),
      .is_its_turn = IsItsTurn(),
      .is_finishing = shutdown_.has_value(),
      .has_tail = tail_.has_value(),
      .generation_has_file = tail_ && tail_->position.index >= tail_->generation.first_index,
      .has_backlog = HasBacklog(),
      .has_origins = !origins_.empty(),
      .is_listing_requested = is_listing_requested_,
      .is_listing_due = now - listed_at_ >= listing_interval,
      .is_log_due = ships() && (now - shipped_at_ >= options_.ship_interval || waiter_ ||
                                shutdown_ || tail_->position.index < due_index_ || IsFileFull()),
      .has_clock_steps = !clock_steps_.empty()};
}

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
  NoteClockStep();
  marks_.Add({source_.index(), source_.revision(), context_.clock->Wall(), !source_.keeps_up()});
  Wake();
  // By the next tick a fast cluster's entries would have to be read back from the WAL's files.
  if (ships() && !busy_since_.has_value() && IsFileFull()) Step();
}

void WalArchiver::Wake() {
  if (timer_ != 0) return;
  still_since_ = context_.now();
  timer_ = context_.loop->PostAfter(kWalArchiverTick, [this] { Tick(); });
}

void WalArchiver::Tick() {
  timer_ = 0;
  const bool role_has_work =
      ships() ? state_ == UploadState::kVerifying || heartbeat_ != HeartbeatState::kNotDue
              : source_.leads();
  if (HasBacklog() || busy_since_.has_value() || store_ != StoreState::kWritable ||
      !origins_.empty() || !clock_steps_.empty() || is_listing_requested_ || role_has_work) {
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
  if (store_ == StoreState::kUnchecked) return CheckStore();
  if (store_ == StoreState::kRefused) store_.MoveTo(StoreState::kUnchecked);
  if (!source_.ready()) {
    still_since_ = context_.now();
    return;
  }
  if (ancestry_.ready_index == 0) ancestry_.ready_index = source_.index();
  if (shutdown_.has_value() && finished()) return;
  if (!shutdown_.has_value() && term_ != source_.term()) {
    MoveTo(TrustsTail(state_.get()) ? UploadState::kFollowing : UploadState::kSearching);
  }
  switch (NextUploadStep(Facts())) {
    case UploadStep::kNone:
      return;
    case UploadStep::kCheckStore:
      return CheckStore();
    case UploadStep::kListAfterTail:
      return List(SearchScope::kAfterTail);
    case UploadStep::kListWholeArchive:
      return List(SearchScope::kWholeArchive);
    case UploadStep::kUploadOrigin:
      return UploadOrigin();
    case UploadStep::kUploadClockStep:
      return UploadClockStep();
    case UploadStep::kUploadHeartbeat:
      return UploadHeartbeat();
    case UploadStep::kUploadLog:
      return Ship();
  }
}

// --- Finding the tail ----------------------------------------------------------------------------

void WalArchiver::CheckStore() {
  BeginWork();
  context_.Run(
      context_.shipping, lifetime_,
      [store = context_.store] { return store->Check(objects::Access::kWrite); },
      [this](const absl::Status& status) {
        store_.MoveTo(status.ok() ? StoreState::kWritable : StoreState::kRefused);
        EndWork(status);
      });
}

void WalArchiver::List(SearchScope scope) {
  BeginWork();
  auto done = [this, scope](absl::StatusOr<ResumePoint> result) {
    OnListed(scope, std::move(result));
  };
  if (scope == SearchScope::kAfterTail) return resume_point_finder_.LookBehind(*tail_, done);
  term_ = source_.term();
  resume_point_finder_.LookAtAll(tail_, ancestry_, done);
}

void WalArchiver::OnListed(SearchScope scope, absl::StatusOr<ResumePoint> result) {
  listed_at_ = context_.now();
  if (scope == SearchScope::kWholeArchive) is_listing_requested_ = false;
  const bool has_tail = result.ok() && result->tail.has_value();
  if (heartbeat_ != HeartbeatState::kNotDue) {
    heartbeat_.MoveTo(has_tail ? HeartbeatState::kReady : HeartbeatState::kAwaitsListing);
  }
  // An uploader that cannot list goes on: what it writes can do no harm.
  if (!result.ok()) return EndWork(result.status());
  has_tail ? OnTailFound(scope, *std::move(result)) : OnNoTail(scope, *std::move(result));
}

void WalArchiver::OnTailFound(SearchScope scope, ResumePoint result) {
  const Tail& found = *result.tail;
  const bool is_behind = tail_ && found.position.index < tail_->position.index;
  // The leader may write a second timeline, and does not look for this one. If a follower holds
  // back its next entries, the leader's timeline gets ahead, and all members choose it.
  const bool has_twin = std::ranges::any_of(
      result.origins, [](const Origin& one) { return one.reason == Origin::Reason::kMerge; });
  const bool other_uploads =
      (result.by_other && !is_behind) || (has_twin && found.position.index < source_.index());
  if (scope == SearchScope::kWholeArchive) origins_ = std::move(result.origins);
  SetTail(found);
  MoveTo(StateAfterListing(Facts(), scope, other_uploads));
  EndWork(absl::OkStatus());
}

void WalArchiver::OnNoTail(SearchScope scope, ResumePoint result) {
  DoubtTail();
  const bool may_begin = scope == SearchScope::kWholeArchive && (ships() || IsItsTurn()) &&
                         (store_ == StoreState::kWritable || result.before_gap.has_value());
  if (!may_begin) {
    if (shutdown_.has_value()) shutdown_->has_failed = !ships();
    return EndWork(absl::OkStatus());
  }
  // If the archive has grown since the last listing, the others get their full time again.
  if (std::exchange(unconfirmed_, result.reason) != result.reason) {
    unconfirmed_listings_ = 0;
    gap_since_.reset();
  }
  if ((result.others_may_continue && OthersMayFillGap()) || !IsConfirmed(result)) {
    return EndWork(absl::AbortedError(result.reason));
  }
  BeginGeneration(std::move(result), kEntriesForUniqueEntry);
}

bool WalArchiver::IsConfirmed(const ResumePoint& result) {
  return ++unconfirmed_listings_ >=
         (result.awaits_bootstrap_id ? kListingsForBootstrapId : kListingsBeforeGeneration);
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
    MoveTo(UploadState::kUploading);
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
  MoveRecord move{origin.timeline, {}};
  if (ancestry_.record.has_value()) move.peers = ancestry_.record->moved_peers;
  context_.Run(
      context_.shipping, lifetime_,
      [store = context_.store, origin, move] {
        ETCDD_RETURN_IF_ERROR(WriteOrigin(*store, origin));
        if (origin.reason != Origin::Reason::kRestore || move.peers.after.empty())
          return absl::OkStatus();
        return store->Put(move.Name(), EncodeHeader(move.Name(), {}));
      },
      [this](const absl::Status& status) {
        if (status.ok()) origins_.pop_back();
        if (absl::IsFailedPrecondition(status)) DoubtTail();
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
    DoubtTail();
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
  LogUpload upload{.previous = *tail_,
                   .entries = std::move(entries),
                   .marks = std::move(marks),
                   .rules = source_.rules(),
                   .earlier_run = options_.earlier_run,
                   .tag = tag_,
                   .step_tag = context_.NewTag(),
                   .last_step = last_step_};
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
  heartbeat_.MoveTo(HeartbeatState::kNotDue);
  if (clock_steps_.empty()) last_step_ = shipped->last_step;
  last_upload_ = shipped->tail;
  shipped_bytes_ += shipped->file.stored_bytes;
  // Another member may have begun a generation while this one's first file was on its way.
  if (shipped->file.previous_index < tail_->generation.first_index && !source_.leads()) {
    DoubtTail();
  }
  SetTail(shipped->tail);
  on_progress_();
  EndWork(absl::OkStatus());
}

void WalArchiver::ScheduleHeartbeat() {
  const absl::Duration interval = options_.HeartbeatInterval();
  heartbeat_timer_ = context_.loop->PostAfter(interval, [this, interval] {
    ScheduleHeartbeat();
    if (!ships() || shutdown_.has_value() || context_.now() - shipped_at_ < interval / 2) return;
    heartbeat_.MoveTo(HeartbeatState::kAwaitsListing);
    Wake();
  });
}

void WalArchiver::UploadHeartbeat() {
  BeginWork();
  heartbeat_.MoveTo(HeartbeatState::kAwaitsListing);  // in case this attempt fails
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
          if (status.ok()) {
            heartbeat_.MoveTo(HeartbeatState::kNotDue);
            on_progress_();
          }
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
  unconfirmed_listings_ = 0;
  if (tail.position.index >= tail.generation.first_index) UpdateLocalRecord();
  source_.Hold(tail.unique_entry.index != 0 ? tail.unique_entry.index : tail.position.index + 1);
  marks_.DropBefore(tail.position.index + 1);
  AnswerWaiter();
}

void WalArchiver::UpdateLocalRecord() {
  const LocalRecord record{.timeline = tail_->generation.timeline,
                           .index = tail_->position.index,
                           .revision = tail_->position.revision,
                           .fingerprint = context_.directory.fingerprint,
                           .url_hash = context_.UrlHash(),
                           .is_encrypted = options_.is_encrypted};
  const std::optional<LocalRecord> old = std::exchange(ancestry_, Ancestry{record}).record;
  const bool is_recent =
      !shutdown_.has_value() && context_.now() - recorded_at_ < kHeartbeatInterval;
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

void WalArchiver::DoubtTail() {
  MoveTo(ships() ? UploadState::kVerifying : UploadState::kSearching);
}

void WalArchiver::MoveTo(UploadState next) {
  ETCDD_CHECK(next == UploadState::kSearching || tail_.has_value());
  const bool has_shipped = ships();
  state_.MoveTo(next);
  if (ships() == has_shipped) return;
  still_since_ = context_.now();
  AnswerWaiter();
  if (shutdown_.has_value()) return;
  if (!ships()) {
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
  const bool goes_on = ships() && failure_.ok();
  if (goes_on && tail_->position.index < waiter_->index) return;
  absl::StatusOr<Tail> answer = absl::AbortedError("the entries before it are not shipped");
  if (ships() && tail_->position.index == waiter_->index) {
    answer = *tail_;
    answer->position.revision = waiter_->revision;
  }
  context_.loop->Post([done = std::move(waiter_->done), answer]() mutable { done(answer); });
  waiter_.reset();
}

void WalArchiver::BeginWork() {
  ETCDD_CHECK(!busy_since_.has_value());
  Wake();
  busy_since_ = context_.now();
}

void WalArchiver::EndWork(const absl::Status& status) {
  ETCDD_CHECK(busy_since_.has_value());
  busy_since_.reset();
  const absl::Duration now = context_.now();
  if (status.ok()) {
    // A store that lists and takes no files has not recovered.
    const bool must_write = ships() && (HasBacklog() || heartbeat_ != HeartbeatState::kNotDue);
    if (!failure_.ok() && store_ == StoreState::kWritable &&
        (!must_write || shipped_at_ >= retry_at_)) {
      ETCDD_LOG(kInfo, "the backup store works again");
      failure_ = absl::OkStatus();
    }
    if (failure_.ok()) retry_pause_ = kRetryPauseMin;
    return Step();
  }
  retry_at_ = now + retry_pause_;
  retry_pause_ = std::min(2 * retry_pause_, kRetryPauseMax);
  if (shutdown_.has_value()) shutdown_->has_failed = retry_pause_ >= kRetryPauseMax / 4;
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
