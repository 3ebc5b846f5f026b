#include "server/member/admission/disk_guard.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/apply/quota.h"
#include "server/apply/request_reader.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/consensus/throttle.h"
#include "server/health/facts.h"
#include "server/health/member/overview.h"
#include "server/images/snapshot_installer.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/local_member.h"
#include "server/member/member_events.h"
#include "server/member/proposals.h"

namespace etcdd::server {
namespace {

// Stays free on both disks, for small deletes and a restart.
constexpr uint64_t kDiskReserveBytes = 4 << 20;
// For a step of the cleanup, and for the puts that are in the leader's log before the alarm.
constexpr uint64_t kRecoveryBytesMin = 48 << 20;
// About what a record takes beside its key and value. A compaction writes as much to delete it.
constexpr uint64_t kDiskBytesPerRecord = 32;
// A byte of a put goes into the WAL, the database and perhaps its index. One more is the margin.
constexpr uint64_t kDiskBytesPerPutByte = 4;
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
  uint64_t free = FreeBytes();
  if (free != UINT64_MAX) {
    const uint64_t of_database = own_.host.database_free_bytes();
    free = std::min(free, of_database - std::min(of_database, UpdateRecoveryBytes()));
  }
  const uint64_t capacity = (free - std::min(free, kDiskReserveBytes)) / kDiskBytesPerPutByte;
  NoteSlowdown();
  UpdateFull(capacity);
  if (short_since_ != absl::InfiniteDuration()) {
    // A snapshot may free a WAL file, but its flush must fit.
    const uint64_t unflushed = UnflushedBytes();
    if (unflushed > kCapacityBytesMin && kDiskReserveBytes + 2 * unflushed < FreeBytes()) {
      RequireSnapshot();
    }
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
    const bool has_space = each.id == own_.identity.member_id ? !is_full() : !each.disk_is_full;
    majority += each.is_reachable && has_space ? 1 : -1;
  }
  return majority > 0 || !facts.is_known();
}

bool DiskGuard::NeedsAlarm() const {
  return is_full() && !member_.is_learner() && (member_.is_leader() || !OthersHaveQuorum());
}

bool DiskGuard::IsLeftBehind(uint64_t member_id) const {
  const MemberFacts& facts = own_.overview->facts().Of(member_id);
  return facts.disk_is_full && facts.is_behind && OthersHaveQuorum();
}

uint64_t DiskGuard::UpdateRecoveryBytes() {
  const mvcc::Store& store = member_.store();
  const uint64_t record_bytes = kDiskBytesPerRecord * store.records();
  // A delete writes each key, and the cleanup copies it. Keys may be compressed on the disk.
  const uint64_t key_bytes = std::min(store.stats().key_bytes, member_.backend().SizeInUseBytes());
  const uint64_t wanted = kRecoveryBytesMin + 2 * key_bytes + record_bytes;
  const uint64_t data = store.UsageOf({}).all_bytes() + record_bytes;
  const bool has_plenty = own_.host.database_free_bytes() >= 2 * wanted;
  least_data_bytes_ = has_plenty ? data : std::min(least_data_bytes_, data);
  // If other files have taken that space, puts go on as long as the data hardly grows.
  return std::min(wanted, kDiskBytesPerPutByte * (data - least_data_bytes_));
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
  if (capacity_bytes >= needed) {
    short_since_ = absl::InfiniteDuration();
  } else if (short_since_ == absl::InfiniteDuration()) {
    short_since_ = now;
    own_.host.background->Post(
        [purge = own_.host.purge_files, seq = own_.raft->first_segment_seq()] { purge(seq); });
  } else if (now - short_since_ >= kSpaceAwaited) {
    // On a disk without a free byte, the WAL still has what it has preallocated.
    full_ = Full{needed, std::max(FreeBytes() / 3, kDiskReserveBytes / 2)};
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
  for (const uint64_t id : throttle.TakeOwn()) {
    apply::ApplyResult refusal;
    refusal.status = base::ApiError(base::ErrorId::kNoSpace);
    own_.proposals->Finish(id, std::move(refusal), member_.clock().Monotonic());
  }
  const bool had_quorum = std::exchange(full.others_had_quorum, OthersHaveQuorum());
  if (full.others_had_quorum && !had_quorum && full.transfer == Full::Transfer::kTried) {
    full.transfer = Full::Transfer::kNotTried;
  }
  if (!member_.is_leader()) {
    // The alarm is of no use while this member cannot store the entries before it.
    const bool is_behind =
        throttle.next_bytes() > 0 || own_.raft->IsBacklog(member_.applied_index() + 1);
    if (NeedsAlarm() && !is_behind) own_.no_space->Raise(/*cost=*/0, [] {});
    // The others may be full a moment later, and the delete that follows must reach this member.
    full.uses_overdraft = NeedsAlarm() || FreeBytes() > kRecoveryBytesMin / 2;
  } else if (full.transfer == Full::Transfer::kNotTried) {
    // Only once until the others have space again, since all disks may be full.
    full.transfer = Full::Transfer::kRunning;
    own_.leadership->HandOver(lifetime_.Guard([this] {
      if (full_.has_value()) full_->transfer = Full::Transfer::kTried;
    }));
  } else if (full.transfer == Full::Transfer::kTried) {
    own_.no_space->Raise(/*cost=*/0, [] {});
    // Only the log can tell another member that its put is refused.
    full.uses_overdraft = member_.alarms().Active(apply::kAlarmNoSpace);
  }
  return full.uses_overdraft ? full.overdraft_bytes : 0;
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
