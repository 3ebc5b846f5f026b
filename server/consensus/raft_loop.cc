#include "server/consensus/raft_loop.h"

#include <algorithm>
#include <utility>

#include "server/base/check.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/consensus/throttle.h"

namespace etcdd::consensus {

namespace {

// Whether tests let a message leave.
bool PassSendFailpoints(const raft::Message& message, bool leads) {
  if (leads) {
    ETCDD_FAILPOINT(raftBeforeLeaderSend);
  } else {
    ETCDD_FAILPOINT(raftBeforeFollowerSend);
  }
  return message.type != raft::MessageType::kHeartbeat ||
         ETCDD_FAILPOINT_STATUS(raftDropHeartbeat).ok();
}

}  // namespace

RaftLoop::RaftLoop(Parts parts, RaftLoopOptions options, std::unique_ptr<raft::RawNode> node,
                   std::unique_ptr<LogStorage> storage, std::unique_ptr<wal::Wal> wal)
    : parts_(std::move(parts)),
      options_(options),
      storage_(std::move(storage)),
      node_(std::move(node)),
      writer_(parts_.writer, std::move(wal), storage_.get(),
              [this](WalJob& job) { FinishWalJob(job); }),
      // Nobody repeats a dropped proposal in its term, so a leader holds a whole write window.
      proposals_(node_.get(), parts_.application, parts_.clock,
                 {options.request_timeout, 3 * storage_->limits().inflight_bytes}),
      throttle_(std::make_unique<Throttle>(
          Throttle::Parts{node_.get(), parts_.clock, &proposals_, parts_.application,
                          [this](raft::Message message) {
                            if (!stopped_) StepLocal(std::move(message));
                          },
                          parts_.has_puts},
          Throttle::Options{options.tick_interval, options.request_timeout,
                            storage_->limits().unsaved_bytes,
                            storage_->limits().window_bytes, options.write_window})) {
  storage_->ReadInBackground(parts_.reader, parts_.strand, [this] { OnEntriesRead(); });
}

RaftLoop::~RaftLoop() = default;

void RaftLoop::Start() {
  started_ = true;
  tick_due_ = parts_.clock->Monotonic() + options_.tick_interval;
  tick_timer_ = parts_.strand->PostAfter(options_.tick_interval, [this] { Tick(); });
  ScheduleDrive();
}

void RaftLoop::Stop() {
  stopped_ = true;
  parts_.strand->Cancel(tick_timer_);
}

void RaftLoop::Propose(uint64_t id, base::Bytes data, std::optional<WriterId> writer) {
  throttle_->Propose(id, std::move(data), writer);
  ScheduleDrive();
}

void RaftLoop::ProposeAsLeader(uint64_t id, base::Bytes data) {
  proposals_.Add(id, std::move(data), /*as_leader=*/true);
  ScheduleDrive();
}

void RaftLoop::ProposeConfChange(const raft::ConfChange& change) {
  proposals_.Add(change);
  ScheduleDrive();
}

void RaftLoop::LimitPuts(uint64_t bytes_per_second, uint64_t allowed_bytes) {
  throttle_->SetLimits(bytes_per_second, allowed_bytes);
  if (throttle_->next_bytes() > 0) ScheduleDrive();
}

void RaftLoop::OnApplied(uint64_t term, absl::Span<const uint64_t> write_ids) {
  throttle_->OnApplied(write_ids);
  proposals_.OnApplied(term);
  ScheduleDrive();
}

void RaftLoop::ReadIndex(base::Bytes context) {
  // Dropped without a leader; the reader asks again.
  node_->ReadIndex(std::move(context)).IgnoreError();
  ScheduleDrive();
}

void RaftLoop::Step(raft::Message message) {
  if (stopped_) return;
  if (message.type == raft::MessageType::kApp && !message.entries.empty() &&
      message.commit > message.entries.back().index) {
    backlog_end_ = message.commit;
  }
  throttle_->Step(std::move(message));
  ScheduleDrive();
}

void RaftLoop::AdvanceTicks(int ticks) {
  for (int i = 0; i < ticks; ++i) node_->Tick();
  ScheduleDrive();
}

void RaftLoop::ReportUnreachable(raft::NodeId id) {
  node_->ReportUnreachable(id);
  ScheduleDrive();
}

void RaftLoop::ReportGone(raft::NodeId id) {
  node_->ReportLeaderGone(id);
  ScheduleDrive();
}

void RaftLoop::ReportSnapshot(raft::NodeId id, bool ok) {
  node_->ReportSnapshot(id, ok);
  ScheduleDrive();
}

void RaftLoop::TransferLeader(raft::NodeId target) {
  node_->TransferLeader(target);
  ScheduleDrive();
}

raft::ConfState RaftLoop::ApplyConfChange(uint64_t index, const raft::ConfChange& change) {
  raft::Entry entry;
  entry.type = raft::EntryType::kConfChange;
  entry.index = index;
  entry.data = raft::Encode(change);
  const absl::StatusOr<raft::ConfState> state = node_->ApplyConfChange(entry);
  ETCDD_CHECK_MSG(state.ok(), std::string(state.status().message()));
  // Voters that forgot in a power cut that this is committed would count on the removed one's vote.
  if (change.type == raft::ConfChangeType::kRemoveNode) writer_.RequestSync();
  // A leader of etcd or of an earlier release removes itself and names no successor.
  if (change.type == raft::ConfChangeType::kRemoveNode && change.node_id == node_->leader()) {
    parts_.strand->Post(lifetime_.Guard([this, removed = change.node_id] {
      if (!stopped_) ReportGone(removed);
    }));
  }
  return *state;
}

void RaftLoop::SaveSnapshotMark(wal::SnapshotRecord record, raft::ConfState conf_state,
                                absl::AnyInvocable<void()> done) {
  waiting_marks_.push_back({std::move(record), std::move(conf_state), std::move(done)});
  ScheduleDrive();
}

// The turn's work runs after everything already queued on the strand, so that requests which
// arrived together travel together.
void RaftLoop::ScheduleDrive() {
  if (drive_scheduled_ || driving_ || !started_ || stopped_) return;
  drive_scheduled_ = true;
  parts_.strand->Post(lifetime_.Guard([this] {
    drive_scheduled_ = false;
    Drive();
  }));
}

void RaftLoop::Drive() {
  if (stopped_) return;
  driving_ = true;
  throttle_->Flush();
  proposals_.Flush();
  do {
    while (!stopped_ && node_->HasReady()) HandleReady();
    if (withheld_last_ >= storage_->FirstIndex()) DropEntries();
    StartWalJob();
    CampaignIfAlone();
    if (!stopped_) throttle_->Flush();
  } while (!stopped_ && (proposals_.Flush() || node_->HasReady()));
  driving_ = false;
}

// Nobody else can become leader, so there is no reason to wait for a timeout (CONS-018). Raft does
// not campaign while a committed change of membership is unapplied; hence the wait for apply.
void RaftLoop::CampaignIfAlone() {
  if (campaigned_ || stopped_ || node_->applied() < node_->committed()) return;
  if (node_->conf_state().voters != std::vector<raft::NodeId>{node_->id()}) return;
  campaigned_ = true;
  node_->Campaign();
}

void RaftLoop::HandleReady() {
  node_->TakeReady(&ready_);
  const absl::Status& read = storage_->read_error();
  // No image replaces entries that are not committed: a leader would send images for ever.
  if (!read.ok() && ready_.failure.ok() && storage_->FirstIndex() > node_->committed() + 1) {
    ready_.failure = absl::IsDataLoss(read) ? read : absl::DataLossError(read.message());
  }
  if (!ready_.failure.ok()) {
    // Raft takes entries that it cannot read for lost. A lack of descriptors loses nothing.
    const bool lost = read.ok() || absl::IsDataLoss(read) || absl::IsNotFound(read);
    return Fail(lost ? ready_.failure : read);
  }
  if (ready_.soft_state.has_value()) parts_.application->OnSoftState(*ready_.soft_state);
  if (!ready_.read_states.empty()) parts_.application->OnReadStates(ready_.read_states);
  if (!ready_.messages.empty()) Deliver(std::exchange(ready_.messages, {}));
  if (ready_.storage_append.has_value()) {
    if (parts_.progress != nullptr) parts_.progress->OnAppended(ready_.storage_append->entries);
    writer_.Add(*std::exchange(ready_.storage_append, std::nullopt));
  }
  // The WAL may start before the apply below: the next sync then runs meanwhile.
  StartWalJob();
  if (!ready_.storage_apply.has_value() || stopped_) return;
  if (parts_.progress != nullptr) parts_.progress->OnCommitted(ready_.storage_apply->entries);
  Apply(*std::exchange(ready_.storage_apply, std::nullopt));
}

void RaftLoop::Apply(raft::Message apply) {
  if (waiting_applies_.empty()) {
    const size_t applied = parts_.application->Apply(apply.entries);
    if (applied == apply.entries.size()) return Deliver(std::move(apply.responses));
    apply.entries.erase(apply.entries.begin(),
                        apply.entries.begin() + static_cast<ptrdiff_t>(applied));
  }
  waiting_applies_.push_back(std::move(apply));
}

void RaftLoop::ContinueApply() {
  if (stopped_) return;
  for (raft::Message& apply : std::exchange(waiting_applies_, {})) Apply(std::move(apply));
  InstallNext();
  ScheduleDrive();
}

// A mark goes with the next job, so steady writes cannot starve it.
void RaftLoop::StartWalJob() {
  if (stopped_) return;
  if (!writer_.busy()) {
    std::optional<WalWriter::Mark> mark;
    while (!mark && !waiting_marks_.empty() && !installing() && !writer_.has_snapshot()) {
      mark = std::move(waiting_marks_.front());
      waiting_marks_.pop_front();
      if (mark->record.index >= received_index_) break;
      // A received snapshot has overtaken it: the WAL no longer leads from this mark to the end.
      if (mark->done) mark->done();
      mark.reset();
    }
    if (mark.has_value() || writer_.waiting_bytes() > 0) {
      // A leader's own sync runs while the others do theirs, and it must hear their answers.
      writer_.Start(std::move(mark), node_->state() != raft::StateType::kLeader || IsAlone());
    }
  }
  JudgeWal();
}

void RaftLoop::JudgeWal() {
  const absl::Duration wait = writer_.Wait();
  if (node_->committed() <= storage_->LastIndex()) wait_before_commit_ = wait;
  wal_blocks_apply_ = wait - wait_before_commit_ > options_.stall_timeout;
  node_->SetStorageSlow(std::max(wait, writer_.last_sync()) > options_.tick_interval / 2 &&
                        !IsAlone());
  bool full = writer_.waiting_bytes() > storage_->limits().unsaved_bytes;
  // Each member limits what its clients wait for. A leader needs a limit of its own only once they
  // get answers without its disk, or give up.
  if (full && node_->state() == raft::StateType::kLeader) {
    full = node_->committed() >= writer_.first_waiting() || wait > options_.request_timeout / 2;
  }
  node_->SetStorageFull(full);
}

bool RaftLoop::IsAlone() const {
  const raft::ConfState& state = node_->conf_state();
  return state.voters == std::vector<raft::NodeId>{node_->id()} && state.learners.empty();
}

void RaftLoop::FinishWalJob(WalJob& job) {
  if (stopped_) return;
  if (!job.status.ok()) return Fail(job.status);
  wait_before_commit_ = absl::ZeroDuration();
  if (!job.appends.empty()) FinishAppends(job);
  if (stopped_) return;
  if (job.mark.has_value()) FinishMark(*job.mark);
  Drive();
}

void RaftLoop::FinishAppends(WalJob& job) {
  ETCDD_FAILPOINT(raftBeforeAdvance);
  auto saved = job.saved.begin();
  for (raft::Message& append : job.appends) {
    if (parts_.progress != nullptr) parts_.progress->OnSaved(append.entries, job.took);
    const auto snapshot = std::exchange(append.snapshot, nullptr);
    if (snapshot != nullptr) {
      ETCDD_FAILPOINT(raftBeforeApplySnap);
      const absl::Status status = storage_->ApplySnapshot(snapshot);
      ETCDD_CHECK_MSG(status.ok(), std::string(status.message()));
      ETCDD_FAILPOINT(raftAfterApplySnap);
      received_index_ = snapshot->index;
      holds_.clear();
    }
    const raft::HardState hard_state{append.term, append.vote, append.commit};
    if (!hard_state.empty()) storage_->SetHardState(hard_state);
    for (; saved != job.saved.end() && saved->append == &append; ++saved) {
      storage_->Append(saved->entries, saved->place, std::move(saved->segment));
    }
    if (snapshot != nullptr) {
      CloseDroppedFiles();
      next_to_install_ = snapshot;  // instead of an older one
      InstallNext();
    }
    Deliver(installing() ? TakeVotes(std::move(append.responses)) : std::move(append.responses));
  }
  storage_->Shrink(node_->applied());
}

// Raft hands out no committed entries until it hears that the newest snapshot is in place.
void RaftLoop::InstallNext() {
  // What was committed before it is applied first.
  if (next_to_install_ == nullptr || install_running_ || !waiting_applies_.empty()) return;
  install_running_ = true;
  proposals_.OnImage(next_to_install_->term);
  parts_.application->InstallSnapshot(std::exchange(next_to_install_, nullptr),
                                      lifetime_.Guard([this] {
                                        if (stopped_) return;
                                        install_running_ = false;
                                        if (next_to_install_ != nullptr) return InstallNext();
                                        Deliver(std::exchange(held_responses_, {}));
                                        ScheduleDrive();
                                      }));
}

// An image may take minutes to install. Meanwhile this member votes, or the others could be left
// without a leader. All else waits: raft wants to hear of the snapshot first, and entries that were
// acknowledged now would pile up in memory.
std::vector<raft::Message> RaftLoop::TakeVotes(std::vector<raft::Message> responses) {
  std::vector<raft::Message> votes;
  for (raft::Message& message : responses) {
    const bool is_vote = message.type == raft::MessageType::kVoteResp ||
                         message.type == raft::MessageType::kPreVoteResp;
    (is_vote ? votes : held_responses_).push_back(std::move(message));
  }
  return votes;
}

void RaftLoop::FinishMark(WalWriter::Mark& mark) {
  const uint64_t index = mark.record.index;
  const absl::Status status = storage_->CreateSnapshot(index, mark.conf_state);
  // Refused only when a newer one is there already, which then serves as well.
  if (!status.ok()) {
    ETCDD_LOG(kDebug, "snapshot mark is older than the newest one", {base::LogField(status)});
  }
  marked_index_ = index;
  LimitKeptEntries();
  if (mark.done) mark.done();
}

uint64_t RaftLoop::DiskFreeBytes() const {
  return parts_.disk_free_bytes ? parts_.disk_free_bytes() : UINT64_MAX;
}

void RaftLoop::LimitKeptEntries() {
  const uint64_t index = marked_index_;
  const uint64_t free = free_bytes_at_limit_ = DiskFreeBytes();
  const uint64_t room = std::min(kKeptFileBytesMax, base::DivideDisk(free).optional_bytes);
  const uint64_t by_count = index - std::min(index, options_.catch_up_entries);
  const uint64_t by_size = storage_->FirstWithin(std::min(storage_->limits().catch_up_bytes, room));
  droppable_before_ = std::max(by_count, std::min(index, by_size));
  const uint64_t kept = IsAlone() ? 0 : std::min(parts_.kept_bytes(), room);
  files_kept_from_ = kept == 0 ? UINT64_MAX : storage_->FirstWithin(kept);
  std::erase_if(holds_, [&](const auto& hold) { return !MayHold(hold.first, hold.second, free); });
  DropEntries();
}

void RaftLoop::HoldEntries(const std::string& holder, uint64_t first) {
  holds_[holder] = first;
  DropEntries();
}

void RaftLoop::ReleaseEntries(const std::string& holder) {
  holds_.erase(holder);
  DropEntries();
}

void RaftLoop::WithholdEntries(uint64_t last) {
  if (last <= withheld_last_) return;
  withheld_last_ = last;
  DropEntries();
}

bool RaftLoop::MayHold(const std::string& holder, uint64_t first, uint64_t disk_free_bytes) const {
  const uint64_t in_files = storage_->FileBytesFrom(first);
  const uint64_t granted = base::DivideDisk(disk_free_bytes).backlog_bytes;
  if (in_files <= std::min(kHeldFileBytesMax, granted)) return true;
  ETCDD_LOG(kWarn,
            "too many entries to keep for a member that takes in a snapshot; if it lags behind, it "
            "will get another one. Fewer writes, or more free disk space, let it catch up",
            {{"holder", holder},
             {"first-index", first},
             {"wal-bytes", in_files},
             {"disk-free-bytes", disk_free_bytes}});
  return false;
}

void RaftLoop::DropEntries() {
  uint64_t index = droppable_before_;  // of the first entry that stays
  for (const auto& [holder, first] : holds_) index = std::min(index, first);
  const uint64_t behind_withheld = std::min(withheld_last_, node_->applied()) + 1;
  index = std::max(index, behind_withheld);
  const uint64_t step = std::min(index, storage_->memory_first() + kReleasedEntriesMax);
  storage_->ShrinkTo(step);
  const uint64_t first = std::min(step, std::max(files_kept_from_, behind_withheld));
  if (first > storage_->FirstIndex()) {
    const absl::Status compacted = storage_->Compact(first - 1);
    ETCDD_CHECK_MSG(compacted.ok(), std::string(compacted.message()));
    CloseDroppedFiles();
  }
  if (step == index) return;
  parts_.strand->Post(lifetime_.Guard([this] {
    if (!stopped_) DropEntries();
  }));
}

void RaftLoop::CloseDroppedFiles() {
  if (stopped_) return;  // the reader may be gone
  std::vector<SavedEntries::Segment> files = storage_->TakeDroppedFiles();
  if (!files.empty()) parts_.reader->Post([files = std::move(files)] {});
}

absl::Status RaftLoop::ReadEntries(uint64_t first, uint64_t last, uint64_t bytes_max,
                                   std::vector<raft::Entry>* entries) const {
  return storage_->Entries(first, last + 1, bytes_max, entries);
}

void RaftLoop::OnEntriesRead() {
  if (stopped_) return;
  node_->OnEntriesRead();
  for (base::Task& task : std::exchange(entry_readers_, {})) task();
  Drive();
}

void RaftLoop::SetLogLimits(const LogLimits& limits) {
  storage_->SetLimits(limits);
  node_->SetCommittedBytesMax(limits.apply_bytes);
}

uint64_t RaftLoop::MemoryBytes() const {
  uint64_t bytes = storage_->memory_bytes() + node_->UnstableBytes();
  bytes += proposals_.MemoryBytes() + throttle_->MemoryBytes();
  for (const raft::Message& apply : waiting_applies_) {
    for (const raft::Entry& entry : apply.entries) {
      if (entry.index < storage_->memory_first()) bytes += entry.data.size();
    }
  }
  return bytes;
}

void RaftLoop::Deliver(std::vector<raft::Message> messages) {
  for (raft::Message& message : messages) {
    if (message.to == node_->id()) {
      StepLocal(std::move(message));
    } else if (transport_ == nullptr ||
               !PassSendFailpoints(message, node_->state() == raft::StateType::kLeader)) {
      continue;
    } else if (message.type == raft::MessageType::kSnap) {
      parts_.application->SendSnapshot(std::move(message));
    } else {
      transport_->Send(std::move(message));
    }
  }
}

void RaftLoop::StepLocal(raft::Message message) {
  const absl::Status status = node_->Step(std::move(message));
  if (absl::IsDataLoss(status)) Fail(status);
}

void RaftLoop::Tick() {
  if (stopped_) return;
  const absl::Duration now = parts_.clock->Monotonic();
  const absl::Duration late = now - tick_due_;
  if (node_->state() == raft::StateType::kLeader &&
      late > kLateTickIntervals * options_.tick_interval) {
    if (parts_.late_ticks != nullptr) parts_.late_ticks->Add();
    ETCDD_LOG(kWarn,
              "leader failed to send out heartbeat on time; took too long, leader is overloaded "
              "likely from slow disk",
              {{"heartbeat-interval", base::LogDuration(options_.tick_interval)},
               {"exceeded-duration", base::LogDuration(late)}});
  }
  node_->Tick();
  proposals_.OnTick();
  throttle_->OnTick();
  // A disk can fill up long before the next mark.
  if (DiskFreeBytes() < free_bytes_at_limit_ / 2) LimitKeptEntries();
  // Due times are kept on the grid, but a late tick is not made up for by a burst.
  tick_due_ = std::max(tick_due_ + options_.tick_interval, now);
  tick_timer_ = parts_.strand->PostAfter(tick_due_ - now, [this] { Tick(); });
  ScheduleDrive();
}

void RaftLoop::Fail(const absl::Status& status) {
  if (stopped_) return;
  Stop();
  parts_.application->OnFatal(status);
}

}  // namespace etcdd::consensus
