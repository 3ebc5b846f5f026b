// What follows from a commit or an image for the rest of the member: replies, compactions and
// snapshots.

#include <algorithm>
#include <utility>

#include "server/base/api_error.h"
#include "server/base/failpoint.h"
#include "server/member/cluster/bootstrap_agreement.h"
#include "server/member/etcd_server.h"
#include "server/start/applied_revision.h"
#include "server/upkeep/defragmenter.h"
#include "snap/membership_json.h"

namespace etcdd::server {

void EtcdServer::OnCommitted(ApplyLoop::Effects& effects, absl::Duration now) {
  WithholdOldLog();
  bootstrap_->OnApplied();
  reader_->OnApplied(applied_index());
  for (auto& [id, result] : effects.results) FinishRequest(id, std::move(result), now);
  raft_->OnApplied(applied_term());
  if (effects.schedules_compaction) {
    ETCDD_FAILPOINT(compactAfterCommitScheduledCompact);
    compactions_->Kick();
  }
  compactions_->OnBatchEnded();
  // It may run another program than before.
  if (effects.other_member_started && !stopped_) versions_->Ask();
  bytes_unseen_by_guard_ += effects.bytes;
  if (bytes_unseen_by_guard_ > memory_.index_bytes_max / kIndexPartUnseenMax) MeasureIndex();
  if (stopped_ || store().holds_writes()) return;
  if (snapshots_->Due(applied_index())) snapshots_->Start(PresentState());
}

void EtcdServer::FinishRequest(uint64_t id, apply::ApplyResult result, absl::Duration now) {
  std::optional<RequestWaiter::Waiter> waiter = waiter_.Take(id);
  if (!waiter) return;
  if (waiter->kind != kNotTimed) {
    metrics_->request_seconds(static_cast<TimedRequest>(waiter->kind), result.status.ok())
        .Observe(absl::ToDoubleSeconds(now - waiter->started));
  }
  Done& done = waiter->done;
  if (result.is_swept) {
    // Only the reply waits. A request that is still awaited would count as lost in a new term.
    done = [this, send = std::move(done)](absl::Status status, base::Reply reply) mutable {
      apply_->WhenStored([send = std::move(send), status = std::move(status),
                          reply = std::move(reply)](const absl::Status& /*stored*/) mutable {
        send(std::move(status), std::move(reply));
      });
    };
  }
  if (result.raise_no_space) {
    RaiseNoSpace([done = std::move(done), status = std::move(result.status)]() mutable {
      done(std::move(status), {});
    });
  } else if (result.read_reply) {
    ReadLateReply(id, std::move(result.read_reply), std::move(done));
  } else if (result.wait_for_compaction > 0) {
    const int64_t revision = result.wait_for_compaction;
    compactions_->WhenFinished(revision,
                               [done = std::move(done), result = std::move(result)]() mutable {
                                 done(std::move(result.status), std::move(result.reply));
                               });
  } else {
    done(std::move(result.status), std::move(result.reply));
  }
}

void EtcdServer::ReadLateReply(ProposalId id, Reads::Attempt attempt, Done done) {
  const auto cancelled = std::make_shared<std::atomic<bool>>(false);
  late_replies_[id] = {std::move(done), cancelled};
  auto finish = [this, id, cancelled](absl::Status status, base::Reply reply) {
    auto late = late_replies_.extract(id);
    if (late.empty()) return;             // a stop has answered it
    if (!stopped_) compactions_->Kick();  // the reader holds them up no longer
    if (absl::IsResourceExhausted(status)) {
      status = base::RequestError(absl::StatusCode::kResourceExhausted,
                                  "etcdserver: the request was applied, but its reply is too large "
                                  "for this member's memory");
    } else if (base::IsApiError(status, base::ErrorId::kCompacted)) {
      // An image has replaced the store. A timeout tells the client to check what happened.
      status = base::ApiError(base::ErrorId::kTimeout);
    } else if (!status.ok() && !absl::IsCancelled(status) && !base::IsRequestError(status)) {
      Fail(status);
    }
    late.mapped().done(std::move(status), std::move(reply));
  };
  reads_->ReadLateReply(std::move(attempt), cancelled.get(), lifetime_.Guard(std::move(finish)));
}

SnapshotPoint EtcdServer::PresentState() const {
  snap::Membership document;
  for (const membership::Member& member : cluster().members()) {
    document.members.push_back(
        {member.id, member.peer_urls, member.is_learner, member.name, member.client_urls});
  }
  document.removed_ids = cluster().removed_ids();
  document.cluster_version = cluster().version();
  return {apply_->index(), apply_->term(), apply_->conf_state(), snap::MembershipJson(document),
          state_->backend()};
}

// The log does not say by the rules of which patch etcd applied it. So no member may apply that
// part again: neither one that joins or lags, nor this one after it has lost its storage.
void EtcdServer::WithholdOldLog() {
  // Once the log names the rules only a new member lacks them, and it needs the first entry.
  const uint64_t finished = cluster().migration_finished() || cluster().met_etcd() ? 1 : 0;
  const uint64_t last = std::max(options_.etcd_log_end, finished);
  raft_->WithholdEntries(last);
  snapshots_->Require(last);
}

void EtcdServer::InstallSnapshot(std::shared_ptr<const raft::Snapshot> snapshot,
                                 absl::AnyInvocable<void()> done) {
  compactions_->Stop();
  apply_->Install(std::move(snapshot), [this, done = std::move(done)]() mutable {
    parts_.background->Post([purge = parts_.purge_files] { purge(); });
    done();
    bootstrap_->OnLeader();
  });
}

void EtcdServer::OnSwitched() {
  quota_->SetBackend(*state_->backend());
  watch_hub_->OnRestore(store().revision());
  auto waiting = compactions_->TakeWaiting();
  MakeCompactionRunner();
  for (auto& [revision, finished] : waiting) {
    compactions_->WhenFinished(revision, std::move(finished));
  }
  compactions_->Kick();
  defragmenter_->OnSwitched();
  snapshots_->OnInstalled(applied_index());
  reader_->OnApplied(applied_index());
}

void EtcdServer::MakeCompactionRunner() {
  compactions_ = std::make_unique<CompactionRunner>(
      CompactionRunner::Parts{
          parts_.strand, parts_.background, parts_.clock, &store(), state_->backend().get(),
          metrics_, [this](const absl::Status& status) { Fail(status); },
          [this](mvcc::Batch* batch) { PutAppliedRevision(applied_index(), store(), batch); }},
      options_.compaction_pause_max, options_.compaction_pause);
}

}  // namespace etcdd::server
