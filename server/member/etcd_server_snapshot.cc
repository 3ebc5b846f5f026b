// The whole state at once: put into snapshots, and replaced by another member's (BOOT-054).

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/store_history.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/member/etcd_server.h"
#include "server/start/applied_revision.h"
#include "snap/membership_json.h"

namespace etcdd::server {

SnapshotPoint EtcdServer::PresentState() const {
  snap::Membership document;
  for (const membership::Member& member : cluster_->members()) {
    document.members.push_back(
        {member.id, member.peer_urls, member.is_learner, member.name, member.client_urls});
  }
  document.removed_ids = cluster_->removed_ids();
  document.cluster_version = cluster_->version();
  return {applied_, applied_term_, conf_state_, snap::MembershipJson(document), backend_};
}

absl::StatusOr<SnapshotPoint> EtcdServer::StateToSend() const {
  if (stopped_ || installer_->installing() || long_change_ != nullptr) {
    return absl::UnavailableError("this member cannot send an image now");
  }
  return PresentState();
}

void EtcdServer::MaybeSnapshot() {
  if (!stopped_ && snapshots_->Due(applied_)) snapshots_->Start(PresentState());
}

// The log does not say by the rules of which patch etcd applied it. So no member may apply that
// part again: neither one that joins or lags, nor this one after it has lost its storage.
void EtcdServer::WithholdOldLog() {
  // Once the log names the rules only a new member lacks them, and it needs the first entry.
  const uint64_t finished = cluster_->migration_finished() || cluster_->met_etcd() ? 1 : 0;
  const uint64_t last = std::max(options_.etcd_log_end, finished);
  raft_->WithholdEntries(last);
  snapshots_->Require(last);
}

void EtcdServer::InstallSnapshot(std::shared_ptr<const raft::Snapshot> snapshot,
                                 absl::AnyInvocable<void()> done) {
  ETCDD_LOG(kInfo, "applying snapshot",
            {{"current-applied-index", applied_},
             {"incoming-leader-snapshot-index", snapshot->index},
             {"incoming-leader-snapshot-term", snapshot->term}});
  ETCDD_CHECK_MSG(snapshot->index > applied_,
                  absl::StrCat("snapshot ", snapshot->index, " is behind ", applied_));
  compactions_->Stop();
  installer_->Install(snapshot->index, [this, snapshot, done = std::move(done)](
                                           absl::StatusOr<InstalledImage> image) mutable {
    const absl::Status status =
        image.ok() ? SwitchTo(*snapshot, *std::move(image)) : image.status();
    if (!status.ok()) return Fail(status);
    done();
    members_->Publish([this] { BecomeReady(); });
  });
}

void EtcdServer::MakeCompactionRunner() {
  compactions_ = std::make_unique<CompactionRunner>(
      CompactionRunner::Parts{
          parts_.strand, parts_.background, parts_.clock, store_.get(), backend_.get(), metrics_,
          [this](const absl::Status& status) { Fail(status); },
          [this](mvcc::Batch* batch) { PutAppliedRevision(applied_, *store_, batch); }},
      options_.compaction_pause_max, options_.compaction_pause);
}

// All parts change over within one turn of the strand: no request sees a mix.
absl::Status EtcdServer::SwitchTo(const raft::Snapshot& snapshot, InstalledImage fresh) {
  const std::vector<membership::Member> former = cluster_->members();
  const std::unique_ptr<mvcc::View> view = fresh.backend->NewView();
  ETCDD_RETURN_IF_ERROR(lessor_->Restore(*view));  // before the store, which attaches keys to it
  ETCDD_RETURN_IF_ERROR(auth_->Restore(*view));
  ShowAlarms(false);
  ETCDD_RETURN_IF_ERROR(alarms_.Restore(*view));
  ShowAlarms(true);
  const std::string version = cluster_->version();
  ETCDD_RETURN_IF_ERROR(cluster_->Restore(*view));
  metrics_->SetClusterVersion(version, cluster_->version());
  store_->Restore(fresh.content);
  ETCDD_RETURN_IF_ERROR(CheckAppliedRevision(*view, snapshot.index, *store_));
  // Destroying the previous index and backend takes too long for the strand.
  parts_.background->Post(
      [content = std::move(fresh.content), old = std::exchange(backend_, store_->backend())] {});
  quota_->SetBackend(*backend_);
  batch_ = backend_->NewBatch();
  applied_ = snapshot.index;
  applied_term_ = snapshot.term;
  conf_state_ = snapshot.conf_state;
  watch_hub_->OnRestore(store_->revision());
  auto waiting = compactions_->TakeWaiting();
  MakeCompactionRunner();
  for (auto& [revision, finished] : waiting) {
    compactions_->WhenFinished(revision, std::move(finished));
  }
  compactions_->Kick();
  snapshots_->OnInstalled(snapshot.index);
  members_->Connect(former);
  ETCDD_LOG(kInfo, "applied snapshot",
            {{"current-snapshot-index", snapshot.index},
             {"current-applied-index", applied_},
             {"current-rev", store_->revision()}});
  if (cluster_->IsRemoved(identity_.member_id)) OnSelfRemoved();
  parts_.background->Post([purge = parts_.purge_files] { purge(); });
  reader_->OnApplied(applied_);
  TellAuthChanged();
  return absl::OkStatus();
}

}  // namespace etcdd::server
