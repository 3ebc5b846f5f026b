#include "server/member/admission/disk_guard.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "server/apply/quota.h"
#include "server/apply/request_reader.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/base/retry_elsewhere.h"
#include "server/consensus/throttle.h"
#include "server/health/facts.h"
#include "server/images/snapshot_installer.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/local_member.h"
#include "server/member/member_events.h"
#include "server/member/proposals.h"
#include "server/member/status/overview.h"

namespace etcdd::server {
namespace {

// About what a record takes beside its key and value. A compaction writes as much to delete it.
constexpr uint64_t kDiskBytesPerRecord = 32;
// A disk that cannot take a put of this size is full, also if none waits.
constexpr uint64_t kCapacityBytesMin = 256 << 10;
// Puts wait so long before they are refused. A purge or the cleanup may be about to free space.
constexpr absl::Duration kSpaceAwaited = absl::Seconds(2);
constexpr absl::Duration kSlowdownShownFor = absl::Seconds(5);

}  // namespace

bool EntryHasPuts(std::string_view entry) {
  const auto request = apply::ParseInternalRequest(entry);
  if (!request) return false;
  if (request->kind != apply::RequestKind::kTxn) return request->kind == apply::RequestKind::kPut;
  const auto txn = apply::ReadRequest(request->kind, request->body);
  return txn && apply::TxnCost(txn->as<etcdserverpb::TxnRequest>()) > 0;
}

DiskGuard::DiskGuard(LocalMember* member, Components* own) : member_(*member), own_(*own) {
  base::Metrics& metrics = own_.metrics->registry;
  metrics.AddGaugeFunction(
      "etcdd_disk_full", "1 while the member refuses puts because its disk is full, else 0.", {},
      [this, alive = lifetime_.token()] { return alive && is_full() ? 1.0 : 0.0; });
  metrics.AddGaugeFunction(
      "etcdd_put_limit_bytes_per_second",
      "The rate to which puts are slowed while the database removes garbage; 0: none wait.", {},
      [this, alive = lifetime_.token()] { return alive ? static_cast<double>(slowed_to_) : 0.0; });
}

void DiskGuard::OnTick() {
  UpdateGrants();
  const uint64_t capacity = std::min(database_.put_bytes, fuller_.put_bytes);
  NoteSlowdown();
  UpdateFull(capacity);
  if (short_since_ != absl::InfiniteDuration()) {
    // A snapshot may free a WAL file, but its flush must fit.
    const uint64_t unflushed = UnflushedBytes();
    if (unflushed > kCapacityBytesMin && unflushed < fuller_.copy_bytes) RequireSnapshot();
  }
  const uint64_t allowed = full_.has_value() ? RefusePuts(*full_) : MakeSpace(capacity);
  own_.raft->LimitPuts(member_.backend().PutBytesPerSecondMax(), allowed);
}

uint64_t DiskGuard::FreeBytes() const {
  if (own_.host.measure_disks == nullptr) return UINT64_MAX;
  return std::min(own_.host.disk_free_bytes(), own_.host.database_free_bytes());
}

std::string DiskGuard::DescribeDisk() const {
  const bool is_wal = own_.host.disk_free_bytes() < own_.host.database_free_bytes();
  return absl::StrCat("the disk of the ", is_wal ? "WAL" : "data directory", " has ",
                      base::ShortSize(FreeBytes()), " free");
}

bool DiskGuard::OthersHaveQuorum() const {
  const ClusterFacts& facts = own_.overview->facts();
  int majority = 0;
  for (const MemberFacts& each : facts.members) {
    if (each.is_learner) continue;
    const bool has_space = each.id == own_.identity.member_id
                               ? short_since_ == absl::InfiniteDuration()
                               : !each.disk_is_full;
    majority += each.is_reachable && has_space ? 1 : -1;
  }
  return majority > 0 || !facts.is_known();
}

bool DiskGuard::NeedsAlarm() const {
  if (!is_full() || member_.is_learner()) return false;
  return !OthersHaveQuorum() || (member_.is_leader() && member_.raft_term() == tried_term_);
}

bool DiskGuard::MayRaiseAlarm() const {
  if (!full_.has_value() || !NeedsAlarm()) return false;
  if (member_.is_leader()) return true;
  // The alarm is of no use while this member cannot store the entries before it.
  if (own_.raft->IsBacklog(member_.applied_index() + 1)) return false;
  const consensus::Throttle& throttle = own_.raft->throttle();
  return throttle.next_bytes() == 0 ||
         (throttle.MemoryBytes() < full_->overdraft_bytes &&
          !own_.overview->facts().Of(own_.identity.member_id).is_behind);
}

void DiskGuard::Refuse(absl::AnyInvocable<void(absl::Status)> done) {
  auto answer = [this, done = std::move(done)]() mutable {
    done(member_.alarms().Active(apply::kAlarmNoSpace) ? base::ApiError(base::ErrorId::kNoSpace)
                                                       : base::RetryElsewhere());
  };
  if (!MayRaiseAlarm()) return answer();
  own_.no_space->Raise(/*cost=*/0, std::move(answer));
}

bool DiskGuard::IsLeftBehind(uint64_t member_id) const {
  const MemberFacts& facts = own_.overview->facts().Of(member_id);
  return facts.disk_is_full && facts.is_behind && OthersHaveQuorum();
}

void DiskGuard::UpdateGrants() {
  const mvcc::Store& store = member_.store();
  const uint64_t record_bytes = kDiskBytesPerRecord * store.records();
  const uint64_t live_bytes = member_.backend().SizeInUseBytes();
  // A delete writes each key, and the cleanup copies it. Keys may be compressed on the disk.
  const uint64_t key_bytes = std::min(store.stats().key_bytes, live_bytes);
  const uint64_t data = store.UsageOf({}).all_bytes() + record_bytes;
  least_data_bytes_ = std::min(least_data_bytes_, data);
  const auto& free = own_.host.database_free_bytes;
  database_ =
      base::DivideDisk(free ? free() : UINT64_MAX, {.delete_bytes = 2 * key_bytes + record_bytes,
                                                    .grown_bytes = data - least_data_bytes_,
                                                    .live_bytes = live_bytes});
  if (database_.has_plenty) least_data_bytes_ = data;
  fuller_ = base::DivideDisk(FreeBytes());
}

uint64_t DiskGuard::UnflushedBytes() const {
  return own_.raft->FileBytesFrom(own_.snapshots->last_index() + 1) +
         own_.raft->node().UnstableBytes();
}

void DiskGuard::RequireSnapshot() {
  SnapshotPolicy& snapshots = *own_.snapshots;
  const uint64_t applied = member_.applied_index();
  if (applied <= snapshots.last_index()) return;
  if (required_snapshot_ <= snapshots.last_index()) required_snapshot_ = applied;
  snapshots.Require(required_snapshot_);
  const bool is_busy =
      own_.apply->suspended() || own_.installer->installing() || member_.store().holds_writes();
  if (!is_busy && snapshots.Due(applied)) snapshots.Start(own_.events->PresentState());
}

void DiskGuard::UpdateFull(uint64_t capacity_bytes) {
  const absl::Duration now = member_.clock().Monotonic();
  const uint64_t needed = std::max(kCapacityBytesMin, own_.raft->throttle().next_bytes());
  if (full_.has_value()) {
    if (now - short_since_ > kRefusalRemembered) full_->refused_bytes = 0;
    // With a margin, or the next put would fill it again.
    if (capacity_bytes < 2 * std::max(needed, full_->refused_bytes)) return;
    full_.reset();
    ETCDD_LOG(kInfo, "the disk has free space again", {{"free-bytes", FreeBytes()}});
  }
  // On an exhausted disk etcd exits, and its clients move at once.
  const bool may_wait = FreeBytes() >= base::kDiskBytesToStart ||
                        !own_.overview->facts().is_known() || !OthersHaveQuorum();
  if (capacity_bytes >= needed) {
    short_since_ = absl::InfiniteDuration();
  } else if (short_since_ == absl::InfiniteDuration()) {
    short_since_ = now;
    own_.host.background->Post(
        [purge = own_.host.purge_files, seq = own_.raft->first_segment_seq()] { purge(seq); });
  } else if (now - short_since_ >= kSpaceAwaited || !may_wait) {
    full_ = Full{needed, fuller_.overdraft_bytes};
    tried_term_ = 0;
    ETCDD_LOG(kWarn, "the disk is full; this member refuses puts until it has free space",
              {{"error", DescribeDisk()}});
  }
}

uint64_t DiskGuard::MakeSpace(uint64_t capacity_bytes) {
  if (short_since_ != absl::InfiniteDuration()) return 0;
  const uint64_t next = own_.raft->throttle().next_bytes();
  const uint64_t allowed = capacity_bytes - std::min(capacity_bytes, UnflushedBytes());
  if (allowed >= std::max(next, capacity_bytes / 3)) return allowed;
  RequireSnapshot();
  const uint64_t applied = member_.applied_index();
  if (applied != own_.snapshots->last_index()) return allowed;
  // No snapshot can help. A leader waits until its log is committed, but a follower's entries may
  // need the next one for that.
  const bool awaits_commit = member_.is_leader() && own_.raft->node().last_index() > applied;
  return awaits_commit ? allowed : std::max(allowed, next);
}

uint64_t DiskGuard::RefusePuts(Full& full) {
  consensus::Throttle& throttle = own_.raft->throttle();
  if (std::exchange(full.uses_overdraft, false)) full.overdraft_bytes = throttle.allowed_bytes();
  if (member_.is_leader() && OthersHaveQuorum()) HandOver();
  for (const uint64_t id : throttle.TakeOwn()) {
    Refuse([this, id](absl::Status status) {
      apply::ApplyResult refusal;
      refusal.status = std::move(status);
      own_.proposals->Finish(id, std::move(refusal), member_.clock().Monotonic());
    });
  }
  if (MayRaiseAlarm()) own_.no_space->Raise(/*cost=*/0, [] {});
  if (member_.is_leader()) {
    // Only the log can tell another member that its put is refused.
    full.uses_overdraft = member_.alarms().Active(apply::kAlarmNoSpace);
  } else {
    // A member that is not needed follows too, since a delete may come soon. But first the overview
    // must show who else is full. Otherwise the cluster may commit new puts with this overdraft,
    // and leave none of it for the alarm.
    const bool knows_others = member_.clock().Monotonic() - short_since_ >
                              2 * kSpaceAwaited + own_.options.timeouts().Question();
    full.uses_overdraft = NeedsAlarm() || (knows_others && fuller_.follows_when_full);
  }
  return full.uses_overdraft ? full.overdraft_bytes : 0;
}

void DiskGuard::HandOver() {
  if (member_.clock().Monotonic() < next_transfer_at_) return;
  next_transfer_at_ = absl::InfiniteDuration();
  own_.leadership->HandOver(lifetime_.Guard([this, term = member_.raft_term()] {
    tried_term_ = term;
    // The successor may be full too, which the next round of the overview shows.
    next_transfer_at_ = member_.clock().Monotonic() + own_.options.timeouts().Question();
  }));
}

void DiskGuard::NoteSlowdown() {
  const absl::Duration now = member_.clock().Monotonic();
  const uint64_t rate = own_.raft->throttle().TakeEnforcedRate();
  if (rate != 0) {
    slowed_at_ = now;
    if (std::exchange(slowed_to_, rate) != 0) return;
    ETCDD_LOG(kWarn, "puts are slowed until the database has removed its garbage",
              {{"bytes-per-second", rate}});
  } else if (slowed_to_ != 0 && now - slowed_at_ > kSlowdownShownFor) {
    slowed_to_ = 0;
    ETCDD_LOG(kInfo, "puts run at full speed again");
  }
}

void DiskGuard::Report(base::Conditions* out) const {
  if (is_full()) out->push_back({base::ConditionKind::kDiskFull, DescribeDisk()});
  if (slowed_to_ == 0) return;
  out->push_back({base::ConditionKind::kPutsSlowed,
                  absl::StrCat("the limit is ", base::ShortSize(slowed_to_), " a second")});
}

}  // namespace etcdd::server
