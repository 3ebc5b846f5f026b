#include "server/member/state/apply_loop.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "raft/describe.h"
#include "server/apply/auth_requests.h"
#include "server/apply/disputed.h"
#include "server/apply/request_reader.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/threads/pausable_work.h"
#include "server/images/snapshot_installer.h"
#include "server/membership/cluster_version.h"
#include "server/start/applied_revision.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {
namespace {

using apply::RequestKind;

// A reply of a write may be so long at once, however much clients have left unread. Its pairs wait
// for memory if it is longer (Reads::ReadLateReply).
constexpr uint64_t kFreeWriteReplyBytes = 4 << 10;
// A change takes this much until its batch is finished, beside its bytes in the batch.
constexpr uint64_t kBytesPerChange = 200;
// Batches of so many bytes, with those of their changes, take a millisecond or two to apply.
constexpr uint64_t kBatchBytesPerTurnMax = 1 << 20;
// To write and commit a batch takes as long as to apply so many bytes.
constexpr uint64_t kBytesPerCommit = 16 << 10;

constexpr std::string_view kStorageVersionKey = "storageVersion";
// Of the first etcd that writes it down.
constexpr membership::Version kFirstStorageVersion{3, 6};

// Databases of etcd 3.4 do not hold it.
uint64_t StoredTermOr(const mvcc::Backend& backend, uint64_t otherwise) {
  const auto bytes = backend.Get(mvcc::Bucket::kMeta, kTermKey);
  const uint64_t term = bytes.ok() && bytes->size() == 8 ? base::ReadBigEndian64(bytes->data()) : 0;
  return term != 0 ? term : otherwise;
}

// A login changes tokens only.
bool MayChangeAuth(RequestKind kind) {
  return apply::IsAuthRequest(kind) &&
         kind != apply::ToRequestKind(apply::AuthRequestKind::kAuthenticate);
}

// Has the store prefetch the keys of the puts and Txns at the front of `entries`.
void ForeseeKeys(absl::Span<const raft::Entry> entries, const mvcc::Store& store) {
  constexpr size_t kWorthIt = 4;
  if (entries.size() < kWorthIt) return;
  std::string_view keys[mvcc::Store::kForeseenKeysMax];
  size_t count = 0;
  entries = entries.subspan(0, std::size(keys));
  for (const raft::Entry& entry : entries) __builtin_prefetch(entry.data.view().data());
  for (const raft::Entry& entry : entries) {
    const auto request = apply::ParseInternalRequest(entry.data.view());
    if (!request) continue;
    if (request->kind == apply::RequestKind::kTxn) {
      keys[count++] = apply::FirstComparedKey(request->body);
    } else if (request->kind == apply::RequestKind::kPut) {
      if (const auto put = apply::ParsePut(request->body)) keys[count++] = put->key;
    }
  }
  store.Foresee({keys, count}, mvcc::Store::Access::kChange);
}

void WarnIfDisputed(const apply::InternalRequest& request, auth::AuthStore& auth) {
  const auth::AuthInfo who{std::string(request.username), request.auth_revision};
  const absl::Status agreed = apply::CheckUndisputed(request.kind, request.body, who, auth);
  if (agreed.ok()) return;
  ETCDD_LOG(kWarn, "members of etcd may apply a request differently",
            {{"user-name", who.username}, base::LogField(agreed)});
}

}  // namespace

ApplyLoop::ApplyLoop(const Parts& parts, const apply::ApplierParts& applier, uint64_t index,
                     uint64_t log_term)
    : parts_(parts),
      applier_(applier),
      index_(index),
      term_(StoredTermOr(*parts.state->backend(), log_term)),
      conf_state_(parts.raft->node().conf_state()),
      batch_(parts.state->backend()->NewBatch()) {}

ApplyLoop::~ApplyLoop() {
  lifetime_.End();
  state_ = State::kStopped;
  work_.reset();
}

size_t ApplyLoop::Apply(absl::Span<const raft::Entry> entries) {
  ETCDD_CHECK(state_ != State::kInstalling);
  uint64_t bytes_left =
      std::clamp<uint64_t>(parts_.memory->apply_bytes_max, 1, kBatchBytesPerTurnMax);
  size_t done = 0;
  while (done < entries.size() && !stopped()) {
    if (held_ && HoldsTooMuch()) held_->blocks = true;
    if (state_ == State::kWritten) {
      Commit(entries.subspan(done++, 1));
    } else if (suspended() || (!held_ && !MayBeginBatch())) {
      return done;
    } else if (bytes_left > 0) {
      done += ApplyBatch(entries.subspan(done), &bytes_left);
    } else {
      // Between two large batches replies leave, and other requests have a turn.
      parts_.strand->Post(lifetime_.Guard([this] { parts_.raft->ContinueApply(); }));
      return done;
    }
  }
  return entries.size();
}

bool ApplyLoop::MayBeginBatch() {
  if (parts_.state->backend()->HasRoom() && (observer_ == nullptr || observer_->CanFollow())) {
    awaits_room_since_.reset();
    if (!parts_.host->AwaitsCompaction()) return true;
  } else if (!awaits_room_since_.has_value()) {
    awaits_room_since_ = parts_.clock->Monotonic();
  }
  parts_.strand->PostAfter(mvcc::kRoomAwaited,
                           lifetime_.Guard([this] { parts_.raft->ContinueApply(); }));
  return false;
}

absl::Duration ApplyLoop::StorageWait() const {
  const mvcc::Backend& backend = *parts_.state->backend();
  // A disk without space for a flush is full, not stalled.
  if (backend.Memtables().flush_awaits_space) return backend.DiskWait();
  return std::max(HeldByStorage(), backend.DiskWait());
}

absl::Duration ApplyLoop::HeldByStorage() const {
  const bool awaits_worker =
      state_ == State::kDeciding || state_ == State::kWriting || (held_ && held_->blocks);
  if (awaits_worker) return parts_.state->backend()->DiskWait();
  const absl::Duration now = parts_.clock->Monotonic();
  return now - awaits_room_since_.value_or(now);
}

// Clients hear of an entry from a member that has applied it. They may have seen later entries
// before this member's restart, or from a member that was removed since.
bool ApplyLoop::IsSoleSourceOfReplies() const {
  const raft::RawNode& node = parts_.raft->node();
  const bool alone = parts_.state->cluster().Voters().size() == 1 && conf_state_.learners.empty();
  return node.state() == raft::StateType::kLeader && alone && term_ == node.term() &&
         index_ >= others_know_up_to_;
}

void ApplyLoop::Enter(State state) {
  if (!stopped()) state_ = state;
}

// --- A batch -------------------------------------------------------------------------------------

size_t ApplyLoop::ApplyBatch(absl::Span<const raft::Entry> entries, uint64_t* bytes_left) {
  mvcc::Store& store = parts_.state->store();
  OpenBatch(State::kApplying);
  Step step = Step::kApplied;
  size_t count = 0;
  // Short entries can write much: they keep a long value, or delete many keys.
  while (step == Step::kApplied && count < entries.size() && BatchBytes() < *bytes_left) {
    if (count % mvcc::Store::kForeseenKeysMax == 0) ForeseeKeys(entries.subspan(count), store);
    const raft::Entry& entry = entries[count];
    ETCDD_CHECK_MSG(entry.index == index_ + count + 1,
                    absl::StrCat("entry ", entry.index, " follows ", index_ + count));
    step = ApplyEntry(entry, /*is_first=*/count == 0);
    if (stopped()) return count;
    if (step == Step::kApplied || step == Step::kAppliedAlone) ++count;
  }
  *bytes_left -= std::min(*bytes_left, std::max(BatchBytes(), kBytesPerCommit));
  if (count == 0) {
    store.FinishBatch();
    Enter(State::kReady);
  } else {
    Write(entries[count - 1]);
    if (!stopped()) Commit(entries.first(count));
  }
  if (stopped()) return count;
  if (step == Step::kSweeps) HoldWrites();
  if (step == Step::kLong && held_) held_->blocks = true;
  if (step == Step::kLong && !held_) Suspend(entries[count]);
  return count;
}

void ApplyLoop::OpenBatch(State state) {
  Enter(state);
  began_ = parts_.clock->Monotonic();
  ETCDD_FAILPOINT(beforeStartDBTxn);
  if (!held_) batch_->Clear();
  batch_bytes_before_ = batch_->bytes() + batch_->count() * kBytesPerChange;
  parts_.state->store().BeginBatch(batch_.get());
  ETCDD_FAILPOINT(afterStartDBTxn);
  room_for_results_ = parts_.host->RoomForResults();
}

uint64_t ApplyLoop::BatchBytes() const {
  return batch_->bytes() + batch_->count() * kBytesPerChange - batch_bytes_before_;
}

ApplyLoop::Step ApplyLoop::ApplyEntry(const raft::Entry& entry, bool is_first) {
  if (entry.type == raft::EntryType::kConfChange) return ApplyConfChange(entry);
  if (entry.type != raft::EntryType::kNormal) {
    // Raft has switched to it already, and members of etcd have died of it.
    return StopAt(entry, "it is a change of several members at once");
  }
  if (entry.data.empty()) return Step::kApplied;  // the empty entry of a new leader
  const auto request = apply::ParseInternalRequest(entry.data.view());
  if (!request) return StopAt(entry, "it is no request");
  // Events leave at the commit, under the permissions of that moment.
  const bool alone = MayChangeAuth(request->kind);
  if (alone && !is_first) return Step::kNeedsOwnBatch;
  ETCDD_FAILPOINT(beforeApplyOneEntryNormal);
  if (parts_.versions->beside_etcd()) WarnIfDisputed(*request, parts_.state->auth());
  const uint64_t auth_changes = parts_.state->auth().changes();
  const Step step = ApplyRequest(*request, entry);
  if (step != Step::kApplied || !alone) return step;
  effects_.changes_auth = parts_.state->auth().changes() != auth_changes;
  return Step::kAppliedAlone;
}

ApplyLoop::Step ApplyLoop::ApplyRequest(const apply::InternalRequest& request,
                                        const raft::Entry& entry) {
  const bool awaited = parts_.host->IsAwaited(request.id);
  const apply::LogPosition position{entry.index, entry.term, awaited,
                                    std::max(room_for_results_, kFreeWriteReplyBytes), work_.get()};
  const size_t sweeps = held_ ? parts_.state->store().sweeps_begun() : 0;
  apply::ApplyResult result = observer_ == nullptr ? applier_.Apply(request, position, *batch_)
                                                   : ApplyObserved(request, position);
  if (stopped()) return Step::kFailed;  // while it was suspended
  if (result.is_long) return result.can_sweep ? Step::kSweeps : Step::kLong;
  absl::Status failure;
  if (!result.status.ok() && !base::IsRequestError(result.status)) failure = result.status;
  if (request.kind == RequestKind::kClusterVersionSet || request.kind == RequestKind::kV2) {
    effects_.sets_version = true;
    failure.Update(membership::CheckServerVersion(parts_.state->cluster()));  // CLUS-042
  }
  if (!failure.ok()) {
    parts_.host->Fail(failure);
    return Step::kFailed;
  }
  if (request.kind == RequestKind::kLeaseRevoke &&
      base::IsApiError(result.status, base::ErrorId::kAuthOldRevision) &&
      parts_.state->auth().HasRole(request.username, auth::kRootRole) &&
      parts_.versions->level() > membership::kEtcd34 && !parts_.versions->OthersSupport(1)) {
    ETCDD_LOG(kWarn,
              "refused root's revocation of a lease, which members of etcd carry out; if a member "
              "runs etcd, compare the members with etcddutl migrate-cluster",
              {{"entry-index", entry.index}, {"entry-term", entry.term}});
  }
  if (result.compaction_scheduled) {
    effects_.schedules_compaction = true;
    ETCDD_FAILPOINT(compactBeforeCommitScheduledCompact);
  }
  if (request.kind == RequestKind::kClusterMemberAttrSet && !awaited) {
    effects_.other_member_started = true;
  }
  effects_.exceeds_quota |= result.raise_no_space && !awaited;
  if (IsDataWrite(request.kind)) effects_.write_ids.push_back(request.id);
  if (!awaited) return Step::kApplied;
  // An answer that is not complete may hold all that it was allowed to.
  const uint64_t held = result.read_reply ? room_for_results_ : result.reply.size();
  room_for_results_ -= std::min(room_for_results_, held);
  result.is_swept = held_ && parts_.state->store().sweeps_begun() > sweeps;
  effects_.results.push_back({request.id, std::move(result)});
  return Step::kApplied;
}

apply::ApplyResult ApplyLoop::ApplyObserved(const apply::InternalRequest& request,
                                            apply::LogPosition position) {
  const mvcc::Store& store = parts_.state->store();
  const int64_t before = store.latest_revision();
  apply::TxnPath path;
  position.txn_path = &path;
  observer_->BeforeApply(request);
  apply::ApplyResult result = applier_.Apply(request, position, *batch_);
  if (stopped() || result.is_long || observer_ == nullptr) return result;
  const int64_t after = store.latest_revision();
  const bool happened = result.status.ok() || result.raise_no_space || after != before;
  observer_->OnApplied({request, position.index, position.awaited, result.status, happened, after,
                        after != before, path});
  return result;
}

ApplyLoop::Step ApplyLoop::ApplyConfChange(const raft::Entry& entry) {
  ETCDD_FAILPOINT(beforeApplyOneConfChange);
  auto change = raft::DecodeConfChange(entry.data.view());
  const absl::Status status =
      change.ok() ? parts_.members->Apply(*change, *batch_) : change.status();
  if (absl::IsFailedPrecondition(status) && !base::IsRequestError(status)) {
    parts_.host->Fail(absl::FailedPreconditionError(
        absl::StrCat("cannot apply entry ", entry.index, " in the log: ", status.message())));
    return Step::kFailed;
  }
  if (!status.ok() && !base::IsRequestError(status)) {
    return StopAt(entry,
                  absl::StrCat("its change of members is malformed (", status.message(), ")"));
  }
  raft::ConfChange applied = *change;
  if (!status.ok()) {
    ETCDD_LOG(kError, "Validation on configuration change failed",
              {{"shouldApplyV3", true}, base::LogField(status)});
    applied.node_id = raft::kNoNode;  // raft takes the change without effect
  }
  if (status.ok() && observer_ != nullptr) observer_->OnMembersChanged(entry.index, applied);
  others_know_up_to_ = parts_.raft->node().committed();
  conf_state_ = parts_.raft->ApplyConfChange(entry.index, applied);
  // A new voter displaces a learner at its URL that only this member had.
  for (const uint64_t learner : std::vector(conf_state_.learners)) {
    if (!parts_.state->cluster().IsRemoved(learner)) continue;
    raft::ConfChange removal;
    removal.type = raft::ConfChangeType::kRemoveNode;
    removal.node_id = learner;
    conf_state_ = parts_.raft->ApplyConfChange(entry.index, removal);
  }
  batch_->Put(mvcc::Bucket::kMeta, kConfStateKey,
              membership::ConfStateToJson(conf_state_.voters, conf_state_.learners));
  const uint64_t self = parts_.raft->node().id();
  ETCDD_LOG(kInfo, "applied a configuration change through raft",
            {{"local-member-id", base::LogId(self)},
             {"raft-conf-change", raft::Name(applied.type)},
             {"raft-conf-change-node-id", base::LogId(applied.node_id)}});
  if (applied.type == raft::ConfChangeType::kRemoveNode && applied.node_id == self) {
    parts_.host->OnSelfRemoved();
  }
  if (applied.id != 0 && parts_.host->IsAwaited(applied.id)) {
    apply::ApplyResult result;
    result.status = status;
    effects_.results.push_back({applied.id, std::move(result)});
  }
  return Step::kApplied;
}

ApplyLoop::Step ApplyLoop::StopAt(const raft::Entry& entry, std::string_view why) {
  parts_.host->Fail(apply::UnreadableEntry(entry.index, entry.term, why));
  return Step::kFailed;
}

bool ApplyLoop::IsLongBatch() const {
  if (work_ == nullptr) return false;
  return BatchBytes() >= kBatchBytesPerTurnMax ||
         std::cmp_greater(batch_->count(), parts_.options->changes_at_once_max);
}

void ApplyLoop::Write(const raft::Entry& last) {
  ETCDD_FAILPOINT(commitBeforePreCommitHook);
  PutProgress(last);
  ETCDD_FAILPOINT(commitAfterPreCommitHook);
  write_began_ = parts_.clock->Monotonic();
  ETCDD_FAILPOINT(beforeCommit);
  absl::Status written;
  const auto write = [&] { written = parts_.state->backend()->Write(*batch_); };
  // The memtables may have filled up while the entry was suspended.
  if (IsLongBatch() || (work_ != nullptr && !parts_.state->backend()->HasRoom())) {
    parts_.state->store().HideWrites();
    Enter(State::kWriting);
    if (!work_->Await(write)) return;
  } else if (!held_) {
    write();
  }
  if (!written.ok()) return parts_.host->Fail(written);
  ETCDD_FAILPOINT(afterCommit);
  Enter(State::kWritten);
}

// CONS-011: progress is part of the batch whose data it describes.
void ApplyLoop::PutProgress(const raft::Entry& last) {
  batch_->Put(mvcc::Bucket::kMeta, kConsistentIndexKey, base::BigEndian64(last.index));
  PutAppliedRevision(last.index, parts_.state->store(), batch_.get());
  if (last.term == term_ && !effects_.sets_version) return;
  batch_->Put(mvcc::Bucket::kMeta, kTermKey, base::BigEndian64(last.term));
  // A member of etcd that gets this storage does not start on one of a newer version.
  if (parts_.versions->level() < kFirstStorageVersion) {
    batch_->Delete(mvcc::Bucket::kMeta, kStorageVersionKey);
  } else {
    batch_->Put(mvcc::Bucket::kMeta, kStorageVersionKey,
                membership::StorageVersion(parts_.state->cluster()));
  }
}

void ApplyLoop::Commit(absl::Span<const raft::Entry> entries) {
  ETCDD_CHECK(state_ == State::kWritten);
  ETCDD_CHECK(entries.back().index == index_ + entries.size());
  base::Executor* const disposer = IsLongBatch() ? parts_.worker : nullptr;
  index_ = entries.back().index;
  term_ = entries.back().term;
  ETCDD_FAILPOINT(beforeWritebackBuf);
  if (std::exchange(work_, nullptr) != nullptr) parts_.state->lessor().ShowChanges(disposer);
  parts_.state->store().FinishBatch(disposer);
  ETCDD_FAILPOINT(afterWritebackBuf);
  Enter(State::kReady);
  const absl::Duration now = parts_.clock->Monotonic();
  Measure(entries, now);
  effects_.bytes = BatchBytes();
  // An emptied batch keeps its memory.
  if (!held_ && effects_.bytes > 2 * parts_.memory->apply_bytes_max) {
    batch_ = parts_.state->backend()->NewBatch();
  }
  if (effects_.changes_auth) TellAuthChanged();
  parts_.host->OnCommitted(effects_, now);
  effects_.results.clear();
  effects_.write_ids.clear();
  effects_ = {.results = std::move(effects_.results), .write_ids = std::move(effects_.write_ids)};
  TellStreams();
}

void ApplyLoop::Measure(absl::Span<const raft::Entry> entries, absl::Duration now) const {
  parts_.metrics->backend_commit_seconds.Observe(absl::ToDoubleSeconds(now - write_began_));
  const absl::Duration took = now - began_;
  const absl::Duration expected = parts_.options->warning_apply_duration;
  if (took <= expected) return;
  parts_.metrics->slow_applies.Add();
  // One line for the batch: entries of a batch are not timed one by one.
  const uint64_t bytes = raft::PayloadBytes(entries);
  ETCDD_LOG(kWarn, "apply request took too long",
            {{"took", base::LogDuration(took)},
             {"expected-duration", base::LogDuration(expected)},
             {"prefix", ""},
             {"request", absl::StrCat("entries:", entries.size(),
                                      " first_index:", entries.front().index, " size:", bytes)},
             {"response", ""}});
}

// --- A long entry --------------------------------------------------------------------------------

// It may change keys and leases: the store and the lessor hide that until the commit.
void ApplyLoop::Suspend(const raft::Entry& entry) {
  OpenBatch(State::kChanging);
  parts_.state->lessor().HideChanges();
  work_ = std::make_unique<base::PausableWork>([this, entry](base::PausableWork& /*self*/) {
    const auto request = apply::ParseInternalRequest(entry.data.view());
    ETCDD_CHECK(request.has_value());
    const Step step = ApplyRequest(*request, entry);
    ETCDD_CHECK(step != Step::kLong);
    if (step == Step::kApplied) Write(entry);
  });
  Advance();
}

void ApplyLoop::Advance() {
  if (work_->Continue()) return;
  base::Task resume = lifetime_.Guard([this] {
    if (!stopped()) Resume();
  });
  base::Task awaited = work_->TakeAwaited();
  if (awaited == nullptr) return parts_.strand->Post(std::move(resume));
  if (state_ == State::kChanging) {
    // Compactions cannot end while the store has a batch open, and compares may follow each other
    // without a gap.
    ETCDD_CHECK(batch_->count() == 0);
    parts_.state->store().FinishBatch();
    Enter(State::kDeciding);
  }
  parts_.worker->Post(
      [strand = parts_.strand, awaited = std::move(awaited), resume = std::move(resume)]() mutable {
        awaited();
        strand->Post(std::move(resume));
      });
}

void ApplyLoop::Resume() {
  if (state_ == State::kDeciding) {
    parts_.state->store().BeginBatch(batch_.get());
    Enter(State::kChanging);
  }
  Advance();
  // Raft hands over the entry again, and Apply commits it.
  if (state_ == State::kWritten) parts_.raft->ContinueApply();
}

// --- Another member's image (BOOT-054) -----------------------------------------------------------

void ApplyLoop::Install(std::shared_ptr<const raft::Snapshot> snapshot,
                        absl::AnyInvocable<void()> done) {
  if (stopped()) return;
  if (held_) {
    return WhenStored([this, snapshot, done = std::move(done)](const absl::Status&) mutable {
      Install(std::move(snapshot), std::move(done));
    });
  }
  ETCDD_LOG(kInfo, "applying snapshot",
            {{"current-applied-index", index_},
             {"incoming-leader-snapshot-index", snapshot->index},
             {"incoming-leader-snapshot-term", snapshot->term}});
  ETCDD_CHECK(state_ == State::kReady);
  ETCDD_CHECK_MSG(snapshot->index > index_,
                  absl::StrCat("snapshot ", snapshot->index, " is behind ", index_));
  Enter(State::kInstalling);
  const uint64_t index = snapshot->index;
  parts_.installer->Install(index, [this, snapshot = std::move(snapshot), done = std::move(done)](
                                       absl::StatusOr<InstalledSnapshot> image) mutable {
    const absl::Status status =
        image.ok() ? SwitchTo(*snapshot, *std::move(image)) : image.status();
    if (!status.ok()) return parts_.host->Fail(status);
    done();
  });
}

// All parts change over within one turn of the strand: no request sees a mix.
absl::Status ApplyLoop::SwitchTo(const raft::Snapshot& snapshot, InstalledSnapshot image) {
  ReplicatedState& state = *parts_.state;
  const std::vector<membership::Member> former = state.cluster().members();
  ETCDD_RETURN_IF_ERROR(state.Restore({image.backend, snapshot.index, image.content}));
  batch_ = state.backend()->NewBatch();
  const uint64_t first = std::exchange(index_, snapshot.index) + 1;
  term_ = snapshot.term;
  conf_state_ = snapshot.conf_state;
  Enter(State::kReady);
  if (observer_ != nullptr) observer_->OnSwitched(first);
  parts_.members->Connect(former);
  ETCDD_LOG(kInfo, "applied snapshot",
            {{"current-snapshot-index", snapshot.index},
             {"current-applied-index", index_},
             {"current-rev", state.store().revision()}});
  if (state.cluster().IsRemoved(parts_.raft->node().id())) parts_.host->OnSelfRemoved();
  TellAuthChanged();
  parts_.host->OnSwitched();
  // Destroying the previous index and backend takes too long for the strand.
  parts_.background->Post([content = std::move(image.content)] {});
  TellStreams();
  return absl::OkStatus();
}

// --- Listeners -----------------------------------------------------------------------------------

void ApplyLoop::TellAuthChanged() const {
  for (const auto& tell : on_auth_changed_) tell();
}

// A reader may close and open streams.
void ApplyLoop::TellStreams() const {
  for (auto next = streams_.begin(); next != streams_.end();) {
    const auto [name, tell] = *next;
    tell();
    next = streams_.upper_bound(name);
  }
}

void ApplyLoop::CheckInvariants() const {
  if (stopped()) return;
  const raft::RawNode& node = parts_.raft->node();
  ETCDD_CHECK(node.applied() <= index_);
  ETCDD_CHECK(index_ + (suspended() ? 1 : 0) <= node.committed());
  ETCDD_CHECK(term_ <= node.term());
  ETCDD_CHECK(state_ != State::kApplying && state_ != State::kWritten);
  ETCDD_CHECK((state_ == State::kInstalling) == parts_.installer->installing());
  const mvcc::Store& store = parts_.state->store();
  const bool open = state_ == State::kChanging || state_ == State::kWriting;
  ETCDD_CHECK(store.batch_open() == open);
  ETCDD_CHECK(held_.has_value() == store.holds_writes());
  ETCDD_CHECK(!held_ || state_ == State::kReady);
  ETCDD_CHECK((work_ != nullptr) == (open || state_ == State::kDeciding));
  ETCDD_CHECK((work_ != nullptr) == parts_.state->lessor().hides_changes());
  ETCDD_CHECK(store.latest_revision() <= store.revision() + (open ? 1 : 0));
  ETCDD_CHECK(store.latest_compact_revision() == store.compact_revision());
  ETCDD_CHECK(open || effects_.results.empty());
  // These would show before the commit.
  ETCDD_CHECK(!suspended() || (!effects_.changes_auth && !effects_.sets_version));
}

}  // namespace etcdd::server
