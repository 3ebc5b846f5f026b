#include "server/lifecycle/member_run.h"

#include <utility>

#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/datadir/owner.h"
#include "server/lifecycle/options.h"
#include "server/membership/cluster.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

constexpr char kRemovedText[] = "the member has been permanently removed from the cluster";

}  // namespace

MemberRun::MemberRun(const Config* config, RunParts parts)
    : config_(*config),
      parts_(std::move(parts)),
      dir_(config_.data_dir, config_.wal_dir),
      start_(config, &parts_, &storage_, &damage_),
      storage_({&config_, &parts_.host->fs(), &parts_.host->clock(), parts_.server.metrics,
                parts_.open_backend, parts_.receive_state,
                [this](const absl::Status& status) { OnDamagedRead(status); }, &parts_.server}) {}

absl::Status MemberRun::Open() {
  ETCDD_ASSIGN_OR_RETURN(OpenedMember member, start_.Open());
  ETCDD_RETURN_IF_ERROR(NoteDamage(MakeServer(std::move(member))));
  parts_.history->is_first_start = false;
  parts_.history->member_id = server_->identity().member_id;
  location_ = LocateFiles(*parts_.host, dir_);
  if (!damage_.doubted_note.has_value()) return absl::OkStatus();
  ETCDD_LOG(kWarn, "the damage that an earlier run has noted is not there; this member goes on",
            {{"error", std::exchange(damage_.doubted_note, std::nullopt)->found}});
  return RemoveDamageNote(parts_.host->fs(), dir_);
}

absl::Status MemberRun::MakeServer(OpenedMember member) {
  Host& host = *parts_.host;
  EtcdServerParts parts = parts_.server;
  ETCDD_ASSIGN_OR_RETURN(tokens_,
                         NewTokenProvider(config_, host.fs(), *parts.clock, *parts.random));
  parts.tokens = tokens_.get();
  storage_.AddTo(&parts);
  parts.save_identity = [this](const auto& self) {
    return WriteIdentity(parts_.host->fs(), dir_, self);
  };
  parts.on_removed = [this] {
    is_removed_ = true;
    // A member that has served stops: whoever replaces it may still be about to empty its disk.
    // With `auto` it waits instead, and keeps its files until it is added again.
    if (!served_ || config_.IsAuto()) {
      NoteDamage(RemovalError(kRemovedText)).IgnoreError();
    }
    parts_.server.on_removed();
  };
  parts.on_unlisted_sender = [this](uint64_t sender, bool is_leader) {
    if (meetings_.has_value()) meetings_->OnUnlistedSender(sender, is_leader);
  };
  parts.on_fatal = [this](const absl::Status& status) {
    parts_.server.on_fatal(NoteDamage(status));
  };
  ETCDD_ASSIGN_OR_RETURN(server_, EtcdServer::Create(std::move(parts), std::move(member.options),
                                                     std::move(member.log)));
  storage_.Close();  // the server's from now on
  server_->SetNetwork(host.transport(), host.peer_client());
  return absl::OkStatus();
}

void MemberRun::Start(absl::AnyInvocable<void()> on_ready) {
  leftovers_.emplace(&config_, &parts_, server_.get(), start_.directory());
  meetings_.emplace(&config_, &parts_, server_.get());
  promotion_.emplace(Promotion::Parts{&config_, &parts_, server_.get(), &server_->members(),
                                      &server_->overview(), &damage_});
  server_->Start([this, on_ready = std::move(on_ready)]() mutable {
    if (!meetings_->MayServe()) return;
    // Without a bump, it is the server that applies the WAL.
    if (const auto& failover = start_.directory().failover;
        failover && failover->last_revision == 0) {
      WarnOfLostWrites(*failover, server_->store().revision());
    }
    served_ = true;
    RecordOwner();
    on_ready();
    leftovers_->Start();
    meetings_->WatchListedPeers();
    promotion_->Start();
  });
}

void MemberRun::Stop(const absl::Status& status) {
  server_->Stop(status);
  storage_.GiveUpInstalling();
}

void MemberRun::Report(base::Conditions* out) const {
  if (promotion_.has_value()) promotion_->Report(out);
  if (config_.force_new_cluster) out->push_back({base::ConditionKind::kForceFlagSet, ""});
  if (leftovers_.has_value()) leftovers_->Report(out);
  if (meetings_.has_value()) meetings_->Report(out);
}

void MemberRun::Close() {
  if (std::exchange(is_removed_, false)) RecordRemoval();
  promotion_.reset();
  leftovers_.reset();
  meetings_.reset();
  server_.reset();
}

void MemberRun::OnDamagedRead(const absl::Status& status) {
  if (damage_told_.exchange(true)) return;
  parts_.server.strand->Post([this, status] {
    damage_told_ = server_ != nullptr;
    if (server_ != nullptr) server_->Fail(status);
  });
}

absl::Status MemberRun::NoteDamage(absl::Status status) {
  if (served_ || !start_.forces()) {
    damage_.Note(status, storage_.backend().get(), server_ ? &server_->cluster() : nullptr);
  }
  return status;
}

void MemberRun::RecordRemoval() {
  const membership::Cluster& cluster = server_->cluster();
  if (cluster.IsRemoved(cluster.local_member_id())) return;  // its own log says so
  DamageReport report = damage_;
  report.Note(RemovalError(kRemovedText), nullptr, &cluster);
  report.found->member_id = cluster.local_member_id();
  report.found->cluster_id = cluster.cluster_id();
  const absl::Status written = WriteDamageNote(parts_.host->fs(), dir_, *report.found);
  if (written.ok()) return;
  ETCDD_LOG(kError, "failed to record the removal; keep this member stopped",
            {base::LogField(written)});
}

void MemberRun::RecordOwner() {
  const membership::Cluster& cluster = server_->cluster();
  Owner owner{cluster.local_member_id(), cluster.cluster_id(), location_, {}};
  const membership::Member* self = cluster.member(owner.member_id);
  if (self != nullptr && cluster.members().size() > 1) owner.peer_urls = self->peer_urls;
  parts_.server.background->Post([this, owner = std::move(owner)] {
    absl::Status written = base::RemoveDurably(parts_.host->fs(), RestoredMarkPath(dir_));
    written.Update(server::RecordOwner(parts_.host->fs(), dir_, owner));
    if (!written.ok()) ETCDD_LOG(kWarn, "failed to write a note", {base::LogField(written)});
  });
}

}  // namespace etcdd::server
