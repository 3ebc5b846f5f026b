#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/apply/quota.h"
#include "server/base/api_error.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/version.h"
#include "server/member/cluster/versions.h"
#include "server/member/requests/maintenance.h"
#include "server/rpc/services.h"
#include "server/upkeep/defragmenter.h"

namespace etcdd::rpc {
namespace {

void Status(RequestTo<MaintenanceParts> request) {
  const MaintenanceParts* const parts = request.Admit(Effect::kLocalRead);
  if (parts == nullptr) return;
  const server::LocalMember& member = *parts->member;
  etcdserverpb::StatusResponse response;
  response.set_version(std::string(server::kEtcdVersion));
  response.set_dbsize(member.quota().used_bytes());
  response.set_dbsizeinuse(response.dbsize());
  response.set_leader(member.leader());
  response.set_raftindex(member.committed_index());
  response.set_raftterm(member.raft_term());
  response.set_raftappliedindex(member.applied_index());
  if (!member.has_leader()) {
    response.add_errors(std::string(base::ApiErrorText(base::ErrorId::kNoLeader)));
  }
  for (const apply::Alarm& alarm : member.alarms().List(apply::kAlarmNone)) {
    response.add_errors(apply::AlarmText(alarm));
  }
  response.set_islearner(member.is_learner());
  response.set_storageversion(member.storage_version());
  response.set_dbsizequota(member.quota().limit_bytes());
  const membership::Downgrade& downgrade = member.cluster().downgrade();
  response.mutable_downgradeinfo()->set_enabled(downgrade.enabled);
  response.mutable_downgradeinfo()->set_targetversion(downgrade.target_version);
  request.FinishWithHeader(absl::OkStatus(), response);
}

void Alarm(RequestTo<MaintenanceParts> request, const etcdserverpb::AlarmRequest& asked) {
  if (asked.action() < 0 || asked.action() > 2) {  // MAINT-001
    return request.Finish(absl::InvalidArgumentError(
        absl::StrCat("etcdserver: unknown alarm action ", asked.action())));
  }
  const MaintenanceParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  const std::string_view body = request.body();
  const auth::AuthInfo& who = request.who();
  std::move(request).AnswerWrite(
      [&](server::Done done) { return parts->maintenance->Alarm(body, std::move(done), who); });
}

void Hash(RequestTo<MaintenanceParts> request) {
  const MaintenanceParts* const parts = request.Admit(Effect::kLocalRead);
  if (parts == nullptr) return;
  parts->maintenance->Hash([request](absl::StatusOr<uint32_t> hash) {
    if (!hash.ok()) return request.Finish(hash.status());
    etcdserverpb::HashResponse response;
    response.set_hash(*hash);
    request.FinishWithHeader(absl::OkStatus(), response);
  });
}

void HashKv(RequestTo<MaintenanceParts> request, const etcdserverpb::HashKVRequest& asked) {
  const MaintenanceParts* const parts = request.Admit(Effect::kLocalRead);
  if (parts == nullptr) return;
  parts->maintenance->HashKv(
      asked.revision(), [request = std::move(request)](absl::StatusOr<mvcc::HashKvResult> result) {
        if (!result.ok()) return request.Finish(result.status());
        etcdserverpb::HashKVResponse response;
        response.set_hash(result->hash);
        response.set_compact_revision(result->compact_revision);
        response.set_hash_revision(result->hash_revision);
        request.FinishWithHeader(absl::OkStatus(), response, result->revision);
      });
}

// Chaos tools stop etcd in the middle of it.
absl::Status PassDefragFailpoints() {
  ETCDD_RETURN_IF_ERROR(ETCDD_FAILPOINT_STATUS(defragOpenFileError));
  ETCDD_FAILPOINT(defragBeforeCopy);
  ETCDD_RETURN_IF_ERROR(ETCDD_FAILPOINT_STATUS(defragdbFail));
  ETCDD_FAILPOINT(defragBeforeRename);
  return absl::OkStatus();
}

// Nothing to rewrite: the storage engine gives space back by itself after a compaction. The answer
// waits for that, so that "compact, defrag, alarm disarm, put" works as with etcd.
void Defragment(RequestTo<MaintenanceParts> request) {
  const MaintenanceParts* const parts = request.Admit(Effect::kLocalRead);
  if (parts == nullptr) return;
  if (absl::Status status = PassDefragFailpoints(); !status.ok()) {
    return request.Finish(std::move(status));
  }
  ETCDD_LOG(kInfo, "defragmentation is not needed: freed space is returned in the background");
  parts->defragmenter->Run([request] { return request.cancelled(); },
                           [request](absl::Status status) { request.Finish(std::move(status)); });
}

void MoveLeader(RequestTo<MaintenanceParts> request, const etcdserverpb::MoveLeaderRequest& asked) {
  // Other members refuse it at once, also without a leader.
  const MaintenanceParts* const parts =
      request.Admit(request.lacks_leader() ? Effect::kLocalRead : Effect::kRead);
  if (parts == nullptr) return;
  if (parts->member->is_leader() && request.Admit(Effect::kChange) == nullptr) return;
  parts->member->leadership().Move(asked.targetid(), std::move(request).Answer());
}

void Downgrade(RequestTo<MaintenanceParts> request, const etcdserverpb::DowngradeRequest& asked) {
  const MaintenanceParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  using Action = etcdserverpb::DowngradeRequest;
  auto done = [request](absl::StatusOr<std::string> version) {
    if (!version.ok()) return request.Finish(version.status());
    etcdserverpb::DowngradeResponse response;
    response.set_version(*std::move(version));
    request.FinishWithHeader(absl::OkStatus(), response);
  };
  switch (asked.action()) {
    case Action::VALIDATE:
      return parts->versions->ValidateDowngrade(asked.version(), std::move(done));
    case Action::ENABLE:
      return parts->versions->EnableDowngrade(asked.version(), std::move(done));
    case Action::CANCEL:
      return parts->versions->CancelDowngrade(std::move(done));
    default: return done(absl::UnknownError("etcdserver: unknown method"));
  }
}

}  // namespace

void RegisterMaintenance(const MaintenanceParts& parts, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdserverpb.Maintenance/Status", parts, Status);
  dispatcher->Serve("/etcdserverpb.Maintenance/Alarm", parts, Alarm);
  dispatcher->Serve("/etcdserverpb.Maintenance/Hash", parts, Hash);
  dispatcher->Serve("/etcdserverpb.Maintenance/HashKV", parts, HashKv);
  dispatcher->Serve("/etcdserverpb.Maintenance/Defragment", parts, Defragment);
  dispatcher->Serve("/etcdserverpb.Maintenance/MoveLeader", parts, MoveLeader);
  dispatcher->Serve("/etcdserverpb.Maintenance/Downgrade", parts, Downgrade);
}

}  // namespace etcdd::rpc
