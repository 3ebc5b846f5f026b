#include "server/member/admission/disk_guard.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "server/apply/quota.h"
#include "server/apply/request_reader.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/retry_elsewhere.h"
#include "server/consensus/raft_loop.h"
#include "server/consensus/throttle.h"
#include "server/health/facts.h"
#include "server/images/snapshot_policy.h"
#include "server/member/state/apply_loop.h"
#include "server/member/state/replicated_state.h"

namespace etcdd::server {
namespace {

// About what a record takes beside its key and value. A compaction writes as much to delete it.
constexpr uint64_t kDiskBytesPerRecord = 32;
constexpr uint64_t kMegabyte = 1'000'000;
constexpr absl::Duration kSlowdownShownFor = absl::Seconds(5);

}  // namespace

bool EntryHasPuts(std::string_view entry) {
  const auto request = apply::ParseInternalRequest(entry);
  if (!request) return false;
  if (request->kind != apply::RequestKind::kTxn) return request->kind == apply::RequestKind::kPut;
  const auto txn = apply::ReadRequest(request->kind, request->body);
  return txn && apply::TxnCost(txn->as<etcdserverpb::TxnRequest>()) > 0;
}

DiskGuard::DiskGuard(Parts parts, const Options& options)
    : parts_(std::move(parts)), options_(options) {
  parts_.metrics->AddGaugeFunction(
      "etcdd_disk_full", "1 while the member refuses puts because its disk is full, else 0.", {},
      [this, alive = lifetime_.token()] { return alive && is_full() ? 1.0 : 0.0; });
  parts_.metrics->AddGaugeFunction(
      "etcdd_put_limit_bytes_per_second",
      "The rate to which puts are slowed while the database removes garbage; 0: none wait.", {},
      [this, alive = lifetime_.token()] { return alive ? static_cast<double>(slowed_to_) : 0.0; });
}

void DiskGuard::OnTick() {
  NoteSlowdown();
  MeasureSpace();
  consensus::Throttle& throttle = parts_.raft->throttle();
  // An overdraft is granted once, and only shrinks.
  status_.overdraft_bytes -= lent_bytes_ - std::min(lent_bytes_, throttle.allowed_bytes());
  MoveTo(NextDiskStatus(status_, Facts()));
  if (RefusesWaitingPuts(status_.state, Facts())) RefuseWaitingPuts();
  if (ShouldRestart(status_, Facts())) {
    parts_.restart(absl::ResourceExhaustedError(
        "the memtables are full, and their flush needs the space of the preallocated WAL: No space "
        "left on device"));
  }

  const DiskFacts facts = Facts();
  SteerSnapshots(DecideSnapshot(status_, facts));
  if (ShouldTransferLeadership(status_.state, facts)) TransferLeadership();
  if (DecideAlarm(status_, facts) == AlarmNeed::kNow) parts_.raise_alarm([] {});
  const uint64_t allowed = AllowedPutBytes(status_, facts);
  lent_bytes_ = is_full() ? allowed : 0;
  throttle.NarrowWindow(InFlightBytesMax(status_.state, facts.voters));
  parts_.raft->LimitPuts(parts_.state->backend()->PutBytesPerSecondMax(), allowed);
}

bool DiskGuard::NeedsAlarm() const {
  return is_full() && DecideAlarm(status_, Facts()) != AlarmNeed::kNone;
}

void DiskGuard::Refuse(absl::AnyInvocable<void(absl::Status)> done) {
  ETCDD_CHECK(is_full() || parts_.state->alarms().Active(apply::kAlarmNoSpace));
  auto answer = [this, done = std::move(done)]() mutable {
    const bool has_alarm = parts_.state->alarms().Active(apply::kAlarmNoSpace);
    done(has_alarm ? base::ApiError(base::ErrorId::kNoSpace) : base::RetryElsewhere());
  };
  if (DecideAlarm(status_, Facts()) != AlarmNeed::kNow) return answer();
  parts_.raise_alarm(std::move(answer));
}

uint64_t DiskGuard::pinned_bytes_max() const {
  return base::DivideDisk(space_.database_free_bytes, space_.demands).pinned_bytes;
}

bool DiskGuard::IsLeftBehind(uint64_t member_id) const {
  const MemberFacts& member = parts_.cluster->Of(member_id);
  return member.disk_is_full && member.is_behind &&
         QuorumStoresPuts(status_.state, SummarizeVoters(*parts_.cluster, options_.member_id));
}

void DiskGuard::Report(base::Conditions* out) const {
  using enum base::ConditionKind;
  if (is_out_of_space()) out->push_back({is_full() ? kDiskFull : kDiskOutOfSpace, DescribeDisk()});
  if (slowed_to_ == 0) return;
  out->push_back(
      {kPutsSlowed, absl::StrCat("the limit is ", base::ShortSize(slowed_to_), " a second")});
}

// --- Facts ---------------------------------------------------------------------------------------

void DiskGuard::MeasureSpace() {
  const mvcc::Store& store = parts_.state->store();
  mvcc::Backend& backend = *parts_.state->backend();
  const uint64_t record_bytes = kDiskBytesPerRecord * store.records();
  const uint64_t live_bytes = backend.SizeInUseBytes();
  // A delete writes each key, and the cleanup copies it. Keys may be compressed on the disk.
  const uint64_t key_bytes = std::min(store.stats().key_bytes, live_bytes);
  const uint64_t data = store.UsageOf({}).all_bytes() + record_bytes;
  least_data_bytes_ = std::min(least_data_bytes_, data);
  const wal::Preallocation wal = parts_.raft->wal_preallocation();
  const mvcc::MemtableUsage memtables = backend.Memtables();
  const bool shares_blocks = parts_.wal_shares_blocks && parts_.wal_shares_blocks();
  measured_free_bytes_ = parts_.database_free_bytes ? parts_.database_free_bytes() : UINT64_MAX;
  // A flush that waits has a newer measurement than this member's.
  const uint64_t database_free_bytes = std::min(
      measured_free_bytes_, memtables.flush_awaits_space ? memtables.all_bytes : UINT64_MAX);
  space_ = {.wal_free_bytes = parts_.wal_free_bytes ? parts_.wal_free_bytes() : UINT64_MAX,
            .database_free_bytes = database_free_bytes,
            .demands = {.delete_bytes = 2 * key_bytes + record_bytes,
                        .grown_bytes = data - least_data_bytes_,
                        .live_bytes = live_bytes},
            .wal_left_bytes = shares_blocks ? 0 : wal.left_bytes,
            .wal_segment_bytes = wal.segment_bytes,
            .memtables_bytes = memtables.all_bytes,
            .memtable_bytes_max = memtables.memtable_bytes_max,
            .apply_awaits_space = memtables.flush_awaits_space && !backend.HasRoom()};
  if (base::DivideDisk(database_free_bytes, space_.demands).has_plenty) {
    least_data_bytes_ = data;
  }
}

DiskFacts DiskGuard::Facts() const {
  consensus::RaftLoop& loop = *parts_.raft;
  const raft::RawNode& node = loop.node();
  const auto bytes_after = [&](uint64_t index) {
    return loop.FileBytesFrom(index + 1) + node.UnstableBytes();
  };
  const uint64_t applied = parts_.apply->index();
  const uint64_t snapshot = parts_.snapshots->last_index();
  return {.now = parts_.clock->Monotonic(),
          .overview_interval = options_.overview_interval,
          .space = space_,
          .log = {.snapshot_index = snapshot,
                  .applied_index = applied,
                  .committed_index = node.committed(),
                  .last_index = node.last_index(),
                  .bytes_after_snapshot = bytes_after(snapshot),
                  // The files are counted in whole pieces.
                  .bytes_after_applied = applied < node.last_index() ? bytes_after(applied) : 0,
                  .next_put_bytes = loop.throttle().next_bytes(),
                  .waiting_bytes = loop.throttle().MemoryBytes(),
                  .applies_backlog = loop.IsBacklog(applied + 1)},
          .voters = SummarizeVoters(*parts_.cluster, options_.member_id),
          .is_leader = node.state() == raft::StateType::kLeader,
          .is_learner = node.IsLearner(),
          .has_tried_transfer = node.term() == tried_term_,
          .has_alarm = parts_.state->alarms().Active(apply::kAlarmNoSpace)};
}

std::string DiskGuard::DescribeDisk() const {
  const LackingBytes lacking = FindLackingBytes(status_, Facts());
  const auto in_megabytes = [](uint64_t bytes) {
    return absl::StrCat((bytes + kMegabyte - 1) / kMegabyte, " MB");
  };
  const bool is_wal = lacking.database == 0;
  const uint64_t free = is_wal ? space_.wal_free_bytes : measured_free_bytes_;
  const uint64_t needed =
      is_wal ? space_.wal_free_bytes + lacking.wal : space_.database_free_bytes + lacking.database;
  if (!is_wal && free >= needed) {
    return absl::StrCat("the disk of the data directory takes no more data, although it last had ",
                        base::ShortSize(free), " free; check `df`, `df -i` and disk quotas");
  }
  // On ext4, root may have used its reserved blocks. Freeing those makes no space available.
  std::string text =
      absl::StrCat("the disk of the ", is_wal ? "WAL" : "data directory", " has ",
                   base::ShortSize(free), " free; free at least ", in_megabytes(needed - free),
                   " on it, until `df` shows ", in_megabytes(needed), " available");
  if (is_wal || lacking.wal == 0) return text;
  return absl::StrCat(text, ", and ", in_megabytes(lacking.wal),
                      " on the WAL's if that is another");
}

// --- Decisions -----------------------------------------------------------------------------------

void DiskGuard::MoveTo(const DiskStatus& next) {
  if (std::exchange(status_, next).state == next.state) return;
  tried_term_ = 0;
  switch (next.state) {
    case DiskState::kHasSpace:
      parts_.purge_files();  // also reserves the space for a start again
      if (!std::exchange(has_warned_, false)) break;
      ETCDD_LOG(kInfo, "the disk has free space again",
                {{"free-bytes", std::min(space_.wal_free_bytes, space_.database_free_bytes)}});
      break;
    case DiskState::kShort:
    case DiskState::kAwaitsSpace:
      parts_.purge_files();
      break;
    case DiskState::kOutOfSpace:
      has_warned_ = true;
      ETCDD_LOG(kWarn, "the disk is full; this member goes on in its preallocated WAL",
                {{"error", DescribeDisk()}});
      break;
    case DiskState::kFull:
      has_warned_ = true;
      ETCDD_LOG(kWarn, "the disk is full; this member refuses puts until it has free space",
                {{"error", DescribeDisk()}});
      break;
  }
}

void DiskGuard::SteerSnapshots(SnapshotNeed need) {
  SnapshotPolicy& snapshots = *parts_.snapshots;
  snapshots.SetPostponed(need == SnapshotNeed::kPostpone);
  if (need != SnapshotNeed::kNow) return;
  // One that is under way may be enough.
  if (required_snapshot_ <= snapshots.last_index()) required_snapshot_ = parts_.apply->index();
  snapshots.Require(required_snapshot_);
  parts_.take_due_snapshot();
}

void DiskGuard::TransferLeadership() {
  if (parts_.clock->Monotonic() < next_transfer_at_) return;
  next_transfer_at_ = absl::InfiniteDuration();
  parts_.transfer_leadership(lifetime_.Guard([this, term = parts_.raft->node().term()] {
    tried_term_ = term;
    // The successor may be full too, which the next round of the overview shows.
    next_transfer_at_ = parts_.clock->Monotonic() + options_.overview_interval;
  }));
}

// A proposal never returns to the throttle, so neither raft nor a peer has seen these.
void DiskGuard::RefuseWaitingPuts() {
  for (const uint64_t id : parts_.raft->throttle().TakeOwn()) {
    Refuse([this, id](absl::Status status) { parts_.fail_unsent(id, std::move(status)); });
  }
}

void DiskGuard::NoteSlowdown() {
  const absl::Duration now = parts_.clock->Monotonic();
  const uint64_t rate = parts_.raft->throttle().TakeEnforcedRate();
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

}  // namespace etcdd::server
