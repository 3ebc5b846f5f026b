#include "server/member/member_events.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "mvcc/watch/watch_hub.h"
#include "server/apply/quota.h"
#include "server/base/failpoint.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/cluster/bootstrap_agreement.h"
#include "server/member/cluster/leader_priority.h"
#include "server/member/cluster/versions.h"
#include "server/member/etcd_server_limits.h"
#include "server/member/memory_accounting.h"
#include "server/start/applied_revision.h"
#include "server/start/damage.h"
#include "server/upkeep/compaction_runner.h"
#include "server/upkeep/defragmenter.h"
#include "snap/membership_json.h"

namespace etcdd::server {

void MemberEvents::OnMessage(raft::Message message) {
  if (own_.stopped && !own_.leadership->giving_up()) return;
  if (message.type == raft::MessageType::kHeartbeatResp && message.term == member_.raft_term()) {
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
  own_.raft->Step(std::move(message));
}

// The snapshot's database is on disk already. Raft ignores a snapshot from a former leader, and one
// whose last entry the log has.
void MemberEvents::StepSnapshot(raft::Message message) {
  const uint64_t index = message.snapshot->index;
  const auto is_in_log = [&node = own_.raft->node(), index, term = message.snapshot->term] {
    return index <= node.committed() || node.EntryTerm(index).value_or(0) == term;
  };
  const bool was_in_log = is_in_log();
  own_.raft->Step(std::move(message));
  const bool is_accepted = !was_in_log && is_in_log();
  if (is_accepted || own_.host.discard_image == nullptr) return;
  own_.host.background->Post([discard = own_.host.discard_image, index] { discard(index); });
}

void MemberEvents::OnUnreachable(raft::NodeId id) {
  if (!own_.stopped) own_.raft->ReportUnreachable(id);
}

void MemberEvents::OnGone(raft::NodeId id) {
  if (!own_.stopped) own_.raft->ReportGone(id);
}

// The others send this member nothing more, so it may never apply its own removal.
void MemberEvents::OnRemovedByOthers() {
  const bool has_replies =
      own_.proposals->AnswerOwnRemoval() || own_.raft->node().committed() > member_.applied_index();
  has_replies ? OnSelfRemoved() : stop_as_removed_();
}

void MemberEvents::OnReadStates(absl::Span<const raft::ReadState> states) {
  if (own_.stopped) return;
  const bool overtakes = own_.apply->suspended() && own_.apply->IsSoleSourceOfReplies();
  if (!overtakes) return own_.reader->OnReadStates(states);
  // So nobody has heard of what waits for a long entry, and reads need not wait for it either.
  std::vector<raft::ReadState> seen(states.begin(), states.end());
  for (raft::ReadState& state : seen) state.index = std::min(state.index, member_.applied_index());
  own_.reader->OnReadStates(seen);
}

void MemberEvents::OnSoftState(const raft::SoftState& state) {
  const bool leads = state.state == raft::StateType::kLeader;
  if (own_.stopped) {
    if (!leads) own_.leadership->OnSuccessor();
    return;
  }
  own_.leases->OnLeader(state.leader);
  own_.leader_priority->OnLeader(state.leader);
  if (state.leader == member_.leader()) return;
  own_.leadership->OnLeader(state.leader);
  if (member_.has_leader()) own_.reader->OnNewLeader();
  if (member_.has_leader()) own_.bootstrap->OnLeader();
}

// Of the raft loop: whatever is lost there is the log's.
void MemberEvents::OnFatal(const absl::Status& status) {
  member_.Fail(absl::IsDataLoss(status) ? DamageOf(DamagedPart::kLog, status) : status);
}

void MemberEvents::InstallSnapshot(std::shared_ptr<const raft::Snapshot> snapshot,
                                   absl::AnyInvocable<void()> done) {
  own_.compactions->Stop();
  own_.apply->Install(std::move(snapshot), [this, done = std::move(done)]() mutable {
    own_.host.background->Post([purge = own_.host.purge_files] { purge(UINT64_MAX); });
    done();
    own_.bootstrap->OnLeader();
  });
}

void MemberEvents::OnCommitted(ApplyLoop::Effects& effects, absl::Duration now) {
  WithholdOldLog();
  own_.bootstrap->OnApplied();
  own_.reader->OnApplied(member_.applied_index());
  for (auto& [id, result] : effects.results) own_.proposals->Finish(id, std::move(result), now);
  own_.raft->OnApplied(member_.applied_term(), effects.write_ids);
  if (effects.schedules_compaction) {
    ETCDD_FAILPOINT(compactAfterCommitScheduledCompact);
    own_.compactions->Kick();
  }
  own_.compactions->OnBatchEnded();
  if (own_.raft->IsBacklog(member_.applied_index() + 1)) {
    own_.compactions->OnBacklogApplied(effects.bytes);
  }
  // A member replays its WAL before it is ready.
  if (effects.exceeds_quota && member_.ready() && !own_.raft->IsBacklog(member_.applied_index())) {
    own_.no_space->OnQuotaExceeded();
  }
  // It may run another program than before.
  if (effects.other_member_started && !own_.stopped) own_.versions->Ask();
  own_.memory->OnWritten(effects.bytes);
  if (own_.stopped || member_.store().holds_writes()) return;
  if (own_.snapshots->Due(member_.applied_index())) own_.snapshots->Start(PresentState());
}

void MemberEvents::OnSwitched() {
  own_.quota->SetBackend(*own_.state->backend());
  own_.watch_hub->OnRestore(member_.store().revision());
  auto waiting = own_.compactions->TakeWaiting();
  MakeCompactionRunner();
  for (auto& [revision, finished] : waiting) {
    own_.compactions->WhenFinished(revision, std::move(finished));
  }
  own_.compactions->Kick();
  own_.defragmenter->OnSwitched();
  own_.snapshots->OnInstalled(member_.applied_index());
  own_.reader->OnApplied(member_.applied_index());
}

void MemberEvents::OnSelfRemoved() {
  own_.host.strand->PostAfter(kRemovalGrace, lifetime_.Guard([this] { stop_as_removed_(); }));
}

// Late replies that wait for admission hold what they have read so far, and it is not counted.
uint64_t MemberEvents::RoomForResults() const {
  if (own_.read_admission->has_waiting()) return 0;
  return std::min(own_.read_admission->Room(nullptr), own_.budget.replies_bytes_max);
}

bool MemberEvents::AwaitsCompaction() const {
  return own_.compactions->holds_up_backlog() && own_.raft->IsBacklog(member_.applied_index() + 1);
}

SnapshotPoint MemberEvents::PresentState() const {
  snap::Membership document;
  for (const membership::Member& member : member_.cluster().members()) {
    document.members.push_back(
        {member.id, member.peer_urls, member.is_learner, member.name, member.client_urls});
  }
  document.removed_ids = member_.cluster().removed_ids();
  document.cluster_version = member_.cluster().version();
  return {own_.apply->index(), own_.apply->term(), own_.apply->conf_state(),
          snap::MembershipJson(document), own_.state->backend()};
}

// The log does not say by the rules of which patch etcd applied it. So no member may apply that
// part again: neither one that joins or lags, nor this one after it has lost its storage.
void MemberEvents::WithholdOldLog() {
  // Once the log names the rules only a new member lacks them, and it needs the first entry.
  const uint64_t finished =
      member_.cluster().migration_finished() || member_.cluster().met_etcd() ? 1 : 0;
  const uint64_t last = std::max(own_.options.etcd_log_end, finished);
  own_.raft->WithholdEntries(last);
  own_.snapshots->Require(last);
}

void MemberEvents::MakeCompactionRunner() {
  own_.compactions = std::make_unique<CompactionRunner>(
      CompactionRunner::Parts{own_.host.strand, own_.host.background, own_.host.clock,
                              &member_.store(), own_.state->backend().get(), own_.metrics,
                              [this](const absl::Status& status) { member_.Fail(status); },
                              [this](mvcc::Batch* batch) {
                                PutAppliedRevision(member_.applied_index(), member_.store(), batch);
                              },
                              own_.host.database_free_bytes},
      own_.options.compaction_pause_max, own_.options.compaction_pause);
}

}  // namespace etcdd::server
