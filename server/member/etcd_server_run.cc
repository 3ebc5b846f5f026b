// Starts and stops a member's components, and passes to them the events of the timer, the
// transport, raft and the apply loop.

#include <algorithm>
#include <utility>
#include <vector>

#include "mvcc/watch/watch_hub.h"
#include "server/apply/quota.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/config/version.h"
#include "server/images/snapshot_provider.h"
#include "server/member/admission/disk_guard.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/cluster/bootstrap_agreement.h"
#include "server/member/cluster/leader_priority.h"
#include "server/member/cluster/members.h"
#include "server/member/cluster/standbys.h"
#include "server/member/cluster/versions.h"
#include "server/member/etcd_server.h"
#include "server/member/etcd_server_limits.h"
#include "server/member/leases/leases.h"
#include "server/member/memory_accounting.h"
#include "server/member/proposals.h"
#include "server/member/requests/key_usage.h"
#include "server/member/requests/quota_changes.h"
#include "server/member/requests/users.h"
#include "server/member/status/disk_watch.h"
#include "server/member/status/overview.h"
#include "server/member/status/serving.h"
#include "server/start/damage.h"
#include "server/start/stop_reason.h"
#include "server/upkeep/compaction_runner.h"
#include "server/upkeep/defragmenter.h"
#include "snap/membership_json.h"

namespace etcdd::server {
namespace {

using base::ApiError;
using base::ErrorId;

// In this time connections to the others stand, if they run.
constexpr absl::Duration kPeersAwaited = absl::Seconds(5);

}  // namespace

void EtcdServer::SetNetwork(consensus::Transport* transport, PeerClient* peers) {
  own_.network = {transport, peers};
  if (peers != nullptr) {
    peers->Identify([this](uint64_t to) {
      membership::PeerIdentity self = own_.bootstrap->IdentityFor(to);
      self.log_index = own_.raft->node().last_index();
      self.log_term = own_.raft->node().EntryTerm(self.log_index).value_or(0);
      self.raft_term = raft_term();
      self.revision = store().revision();
      self.leads = is_leader();
      self.name_tag = membership::NameTag(own_.options.name);
      self.token_tag = own_.options.token_tag;
      if (const membership::Member* own = cluster().member(self.member_id)) {
        self.urls_tag = membership::UrlsTag(own->peer_urls);
      }
      if (const membership::Member* listed = cluster().member(to)) {
        self.to_name_tag = membership::NameTag(listed->name);
        self.to_urls_tag = membership::UrlsTag(listed->peer_urls);
      }
      if (ready() && self.revision == 1 && lessor().size() == 0 && auth().revision() <= 1) {
        self.data = membership::DataStatus::kUnused;
      }
      return self;
    });
  }
  own_.raft->SetTransport(transport);
  own_.images->SetNetwork(transport, peers);
  for (const membership::Member& remote : own_.remotes) {
    if (remote.id != own_.identity.member_id) transport->AddRemote(remote.id, remote.peer_urls);
  }
  // etcd counts a member among its own peers.
  own_.metrics->SetKnownPeer(own_.identity.member_id, own_.identity.member_id, true);
  own_.members->Connect({});
}

void EtcdServer::Start(absl::AnyInvocable<void()> on_ready) {
  own_.on_ready = std::move(on_ready);
  ETCDD_LOG(
      kInfo, "starting etcd server",
      {{"local-member-id", base::LogId(own_.identity.member_id)},
       {"local-server-version", kEtcdVersion},
       {"cluster-id", base::LogId(own_.identity.cluster_id)},
       {"cluster-version", cluster().version().empty() ? "to_be_decided" : cluster().version()}});
  WithholdOldLog();
  own_.leadership->Start();
  own_.bootstrap->Start();
  own_.raft->Start();
  Housekeeping(parts_.clock->Monotonic());
  own_.compactions->Kick();
  own_.disk_guard->OnTick();
  own_.versions->Start();
  if (!options_.initial_election_tick_advance) return;
  const auto fast_forward = lifetime_.Guard([this] {
    if (!own_.stopped) FastForwardElection();
  });
  parts_.strand->PostAfter(kPeersAwaited, fast_forward);
  // After a restart, clients may be waiting for the quorum. A pre-vote cannot disturb a leader.
  if (options_.pre_vote && raft_term() > 1) {
    parts_.strand->PostAfter(2 * options_.tick_interval, fast_forward);
  }
}

// A member that has had its time to hear of a leader and has not need not wait out a whole election
// timeout on top (--initial-election-tick-advance).
void EtcdServer::FastForwardElection() {
  if (has_leader() || own_.network.transport == nullptr || options_.election_ticks <= 2) return;
  bool any = false;
  for (uint64_t id : cluster().Voters()) any |= own_.network.ActiveSince(id).has_value();
  if (!any) return;
  const int ticks = options_.election_ticks - 2;
  ETCDD_LOG(
      kInfo, "initialized peer connections; fast-forwarding election ticks",
      {{"local-member-id", base::LogId(own_.identity.member_id)},
       {"forward-ticks", ticks},
       {"forward-duration", base::LogDuration(ticks * options_.tick_interval)},
       {"election-ticks", options_.election_ticks},
       {"election-timeout", base::LogDuration(options_.election_ticks * options_.tick_interval)}});
  own_.raft->AdvanceTicks(ticks);
}

void EtcdServer::Stop(const absl::Status& status) {
  own_.raft->Stop();
  EndService(status);
}

void EtcdServer::EndService(const absl::Status& status) {
  if (own_.stopped) return;
  own_.stopped = true;
  own_.apply->Stop();
  parts_.strand->Cancel(housekeeping_timer_);
  own_.leases->Stop();
  own_.versions->Stop();
  own_.compactions->Stop();
  own_.defragmenter->Stop(status);
  own_.key_usage->Stop(status);
  own_.reader->Stop(status);
  own_.proposals->FailLateReplies(status);
  own_.read_admission->Stop(status);
  own_.memory->parse_admission().Stop(status);
  own_.users->Stop(status);
  store().EndReads();
  own_.proposals->FailAll(status);
  own_.images->Stop();
  own_.installer->Stop();
  own_.leadership->OnStop();
}

void EtcdServer::BecomeReady() {
  own_.memory->Measure();
  own_.versions->Ask();
  if (own_.on_ready) std::exchange(own_.on_ready, nullptr)();
}

ServingFacts EtcdServer::GatherServingFacts() const {
  return {.is_ready = ready(),
          .has_leader = has_leader(),
          .lacks_leader = own_.leadership->LacksLeader(),
          .is_leader = is_leader(),
          .is_standby = is_standby(),
          .is_corrupt = own_.standbys->is_corrupt(),
          .is_stuck = own_.disk_guard->stops_apply(),
          .waits_for_wal = own_.apply->blocked_by_wal(),
          .disk_stall = own_.disk->Stall(),
          .disk_is_full = own_.disk_guard->is_full(),
          .disk_awaits_space = own_.disk_guard->awaits_space(),
          .needs_no_space_alarm = own_.disk_guard->NeedsAlarm(),
          .has_no_space_alarm = alarms().Active(apply::kAlarmNoSpace),
          .quota_is_reached = is_standby() && !quota().Available(apply::kPutCostBytes),
          .memory_is_full = memory().index_guard().state() >= IndexGuard::State::kRefusingLeases};
}

// etcd applies its own limit to an addition, and counts every learner.
std::vector<uint64_t> EtcdServer::UncountedLearners() const {
  if (own_.versions->beside_etcd()) return {};
  return own_.standbys->Ids();
}

// --- The end -------------------------------------------------------------------------------------

void EtcdServer::StopAsRemoved() {
  own_.leases->WhenTimesAreHandedOver([this] {
    if (own_.stopped) return;
    ETCDD_LOG(kWarn, "server error",
              {{"error", "the member has been permanently removed from the cluster"}});
    if (!options_.join_rules.has_value()) {  // with `auto` it waits, and keeps its files
      ETCDD_LOG(kWarn, "data-dir used by this member must be removed",
                {{"advice",
                  "keep it, because it may be newer than the cluster's. The next start says how to "
                  "join again"}});
    }
    Stop(ApiError(ErrorId::kStopped));
    parts_.on_removed();
  });
}

void EtcdServer::Fail(const absl::Status& status) {
  if (own_.stopped) return;
  if (IsRestart(status)) {
    ETCDD_LOG(kWarn, "this member restarts", {base::LogField(status)});
  } else if (IsDiskFull(status)) {
    ETCDD_LOG(kError, "this member restarts", {base::LogField(status)});
  } else {
    ETCDD_LOG(kFatal, "this member cannot go on and stops", {base::LogField(status)});
  }
  // With a damaged log it must not say anything more.
  if (PartDamagedBy(status) == DamagedPart::kStorage && is_leader()) {
    EndService(ApiError(ErrorId::kStopped));
    return own_.leadership->GiveUp([this, status] {
      own_.raft->Stop();
      parts_.on_fatal(status);
    });
  }
  Stop(ApiError(ErrorId::kStopped));
  parts_.on_fatal(status);
}

// --- Timers --------------------------------------------------------------------------------------

// It keeps in step with raft's tick, so that the loop wakes up once for both.
void EtcdServer::Housekeeping(absl::Duration last_due) {
  const absl::Duration now = parts_.clock->Monotonic();
  const absl::Duration due = std::max(last_due + kHousekeepingInterval, now);
  housekeeping_timer_ = parts_.strand->PostAfter(due - now, lifetime_.Guard([this, due] {
    if (own_.stopped) return;
    own_.reader->OnTick();
    own_.disk->OnTick();
    own_.leadership->OnTick();
    own_.members->NoteEtcd(own_.versions->beside_etcd());
    own_.compactions->Kick();  // a read may have held one up
    own_.defragmenter->OnTick();
    own_.memory->OnTick();
    own_.disk_guard->OnTick();
    own_.no_space->OnTick();
    own_.quota_changes->OnTick();
    own_.overview->OnTick();
    own_.leader_priority->OnTick();
    own_.standbys->OnTick();
    own_.serving->OnTick();
    // These reads start again, and their clients may then be sent to another member.
    if (own_.apply->blocked_by_wal() || serving().obstacle() == Obstacle::kDiskFull) {
      own_.reader->TimeOutUnapplied();
    }
    own_.proposals->FailExpired(parts_.clock->Monotonic());
    Housekeeping(due);
  }));
}

void EtcdServer::CheckInvariants() const {
  own_.raft->node().CheckInvariants();
  own_.state->CheckInvariants();
  own_.apply->CheckInvariants();
  own_.proposals->waiter().CheckInvariants();
  own_.reader->CheckInvariants(applied_index());
  ETCDD_CHECK(own_.snapshots->last_index() <= applied_index());
  ETCDD_CHECK(!own_.stopped || own_.proposals->waiter().size() == 0);
}

// --- Events of the transport ---------------------------------------------------------------------

void EtcdServer::OnMessage(raft::Message message) {
  if (own_.stopped && !own_.leadership->giving_up()) return;
  if (message.type == raft::MessageType::kHeartbeatResp && message.term == raft_term()) {
    own_.leases->OnHeartbeatAnswer(message.from);
    own_.leadership->OnHeartbeatAnswer(message.from);
  }
  if (message.type == raft::MessageType::kVote &&
      message.context.view() == raft::kCampaignTransfer) {
    own_.leader_priority->OnTransfer(message.from, message.term);
  }
  if (message.type == raft::MessageType::kSnap && message.snapshot != nullptr) {
    return StepSnapshot(std::move(message));
  }
  Step(std::move(message));
}

// Other members may lag behind the addition of their leader, but nobody is added without the only
// voter. So the sender's log is not this member's, and raft must not merge the two.
void EtcdServer::Step(raft::Message message) {
  if (cluster().member(message.from) != nullptr ||
      cluster().Voters() != std::vector<uint64_t>{own_.identity.member_id}) {
    return own_.raft->Step(std::move(message));
  }
  using enum raft::MessageType;
  const bool is_leader = message.type == kHeartbeat || message.type == kApp;
  if (parts_.on_unlisted_sender) parts_.on_unlisted_sender(message.from, is_leader);
}

// The snapshot's database is on disk already. Raft ignores a snapshot from a former leader, and one
// whose last entry the log has.
void EtcdServer::StepSnapshot(raft::Message message) {
  const uint64_t index = message.snapshot->index;
  const auto is_in_log = [&node = own_.raft->node(), index, term = message.snapshot->term] {
    return index <= node.committed() || node.EntryTerm(index).value_or(0) == term;
  };
  const bool was_in_log = is_in_log();
  Step(std::move(message));
  const bool is_accepted = !was_in_log && is_in_log();
  if (is_accepted || parts_.discard_image == nullptr) return;
  parts_.background->Post([discard = parts_.discard_image, index] { discard(index); });
}

SnapshotInstaller::Sink EtcdServer::OnImage(const raft::Message& message) {
  return own_.installer->Receive(message);
}

void EtcdServer::OnSnapshotSent(raft::NodeId id, bool ok) { own_.images->OnSent(id, ok); }

void EtcdServer::OnUnreachable(raft::NodeId id) {
  if (own_.stopped) return;
  own_.raft->ReportUnreachable(id);
  if (id == leader()) own_.members->OnLeaderUnreachable();
}

void EtcdServer::OnGone(raft::NodeId id) {
  if (!own_.stopped) own_.raft->ReportGone(id);
}

// The others send this member nothing more, so it may never apply its own removal. It does not
// wait for other replies: after a failover, it would meanwhile acknowledge writes that are lost.
void EtcdServer::OnRemovedByOthers() {
  own_.proposals->AnswerOwnRemoval() ? OnSelfRemoved() : StopAsRemoved();
}

// --- Events of raft ------------------------------------------------------------------------------

size_t EtcdServer::Apply(absl::Span<const raft::Entry> entries) {
  return own_.apply->Apply(entries);
}
void EtcdServer::SendSnapshot(raft::Message message) { own_.images->Send(std::move(message)); }
bool EtcdServer::IsAwaited(uint64_t id) const { return own_.proposals->waiter().Contains(id); }
bool EtcdServer::IsWanted(uint64_t id) const { return own_.proposals->waiter().IsWanted(id); }
bool EtcdServer::MarkSent(uint64_t id) { return own_.proposals->MarkSent(id); }

void EtcdServer::OnLost(uint64_t id, consensus::ProposalQueue::Loss loss) {
  own_.proposals->OnLost(id, loss);
}

void EtcdServer::OnAppended(uint64_t index, std::string_view data) {
  own_.leases->OnAppended(index, data);
}

void EtcdServer::OnRemovalProposed() {
  own_.leadership->HandOver([] {});
}

void EtcdServer::OnReadStates(absl::Span<const raft::ReadState> states) {
  if (own_.stopped) return;
  const bool overtakes = own_.apply->suspended() && own_.apply->IsSoleSourceOfReplies();
  if (!overtakes) return own_.reader->OnReadStates(states);
  // So nobody has heard of what waits for a long entry, and reads need not wait for it either.
  std::vector<raft::ReadState> seen(states.begin(), states.end());
  for (raft::ReadState& state : seen) state.index = std::min(state.index, applied_index());
  own_.reader->OnReadStates(seen);
}

void EtcdServer::OnSoftState(const raft::SoftState& state) {
  const bool leads = state.state == raft::StateType::kLeader;
  if (own_.stopped) {
    if (!leads) own_.leadership->OnSuccessor();
    return;
  }
  own_.leases->OnLeader(state.leader);
  own_.leader_priority->OnLeader(state.leader);
  if (state.leader == leader()) return;
  own_.leadership->OnLeader(state.leader);
  if (has_leader()) own_.reader->OnNewLeader();
  if (has_leader()) own_.bootstrap->OnLeader();
}

// Of the raft loop: whatever is lost there is the log's.
void EtcdServer::OnFatal(const absl::Status& status) {
  Fail(absl::IsDataLoss(status) ? DamageOf(DamagedPart::kLog, status) : status);
}

void EtcdServer::InstallSnapshot(std::shared_ptr<const raft::Snapshot> snapshot,
                                 absl::AnyInvocable<void()> done) {
  own_.compactions->Stop();
  own_.apply->Install(std::move(snapshot), [this, done = std::move(done)]() mutable {
    parts_.background->Post([purge = parts_.purge_files] { purge(UINT64_MAX); });
    done();
    own_.bootstrap->OnLeader();
  });
}

// --- Events of the apply loop --------------------------------------------------------------------

void EtcdServer::OnCommitted(ApplyLoop::Effects& effects, absl::Duration now) {
  WithholdOldLog();
  own_.bootstrap->OnApplied();
  own_.reader->OnApplied(applied_index());
  for (auto& [id, result] : effects.results) own_.proposals->Finish(id, std::move(result), now);
  own_.raft->OnApplied(applied_term(), effects.write_ids);
  if (effects.schedules_compaction) {
    ETCDD_FAILPOINT(compactAfterCommitScheduledCompact);
    own_.compactions->Kick();
  }
  own_.compactions->OnBatchEnded();
  if (own_.raft->IsBacklog(applied_index() + 1)) {
    own_.compactions->OnBacklogApplied(effects.bytes);
  }
  // A member replays its WAL before it is ready.
  if (effects.exceeds_quota && ready() && !own_.raft->IsBacklog(applied_index())) {
    own_.no_space->OnQuotaExceeded();
  }
  // It may run another program than before.
  if (effects.other_member_started && !own_.stopped) own_.versions->Ask();
  own_.memory->OnWritten(effects.bytes);
  if (own_.stopped || store().holds_writes()) return;
  if (own_.snapshots->Due(applied_index())) own_.snapshots->Start(PresentState());
}

void EtcdServer::OnSwitched() {
  own_.quota->SetBackend(*own_.state->backend());
  own_.watch_hub->OnRestore(store().revision());
  auto waiting = own_.compactions->TakeWaiting();
  MakeCompactionRunner();
  for (auto& [revision, finished] : waiting) {
    own_.compactions->WhenFinished(revision, std::move(finished));
  }
  own_.compactions->Kick();
  own_.defragmenter->OnSwitched();
  own_.snapshots->OnInstalled(applied_index());
  own_.reader->OnApplied(applied_index());
}

void EtcdServer::OnSelfRemoved() {
  parts_.strand->PostAfter(kRemovalGrace, lifetime_.Guard([this] { StopAsRemoved(); }));
}

// Late replies that wait for admission hold what they have read so far, and it is not counted.
uint64_t EtcdServer::RoomForResults() const {
  if (own_.read_admission->has_waiting()) return 0;
  return std::min(own_.read_admission->Room(nullptr), own_.budget.replies_bytes_max);
}

bool EtcdServer::AwaitsCompaction() const {
  return own_.compactions->holds_up_backlog() && own_.raft->IsBacklog(applied_index() + 1);
}

SnapshotPoint EtcdServer::PresentState() const {
  snap::Membership document;
  for (const membership::Member& member : cluster().members()) {
    document.members.push_back(
        {member.id, member.peer_urls, member.is_learner, member.name, member.client_urls});
  }
  document.removed_ids = cluster().removed_ids();
  document.cluster_version = cluster().version();
  return {own_.apply->index(), own_.apply->term(), own_.apply->conf_state(),
          snap::MembershipJson(document), own_.state->backend()};
}

// The log does not say by the rules of which patch etcd applied it. So no member may apply that
// part again: neither one that joins or lags, nor this one after it has lost its storage.
void EtcdServer::WithholdOldLog() {
  // Once the log names the rules only a new member lacks them, and it needs the first entry.
  const uint64_t finished = cluster().migration_finished() || cluster().met_etcd() ? 1 : 0;
  const uint64_t last = std::max(options_.etcd_log_end, finished);
  own_.raft->WithholdEntries(last);
  own_.snapshots->Require(last);
}

}  // namespace etcdd::server
