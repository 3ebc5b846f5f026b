#include <string>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/apply/access.h"
#include "server/member/leases/leases.h"
#include "server/rpc/keepalive_stream.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using server::LocalMember;

void Grant(RequestTo<LeaseParts> request, const etcdserverpb::LeaseGrantRequest& grant) {
  const LeaseParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  const auth::AuthInfo& who = request.who();
  std::move(request).AnswerWrite([&](server::Done done) {
    return parts->leases->Grant(grant.id(), grant.ttl(), std::move(done), who);
  });
}

// Apply checks the lease's keys, but lets anybody revoke a lease that has none.
void Revoke(RequestTo<LeaseParts> request, const etcdserverpb::LeaseRevokeRequest& revoke) {
  const LeaseParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  const auth::AuthInfo& who = request.who();
  // Revocations in the log can delay an expiry (LeaseBacklog), so denied ones stay out of it.
  absl::Status may = apply::Access(&parts->member->auth(), &parts->member->lessor(), who)
                         .Revoke(revoke.id(), /*as_etcd=*/true);
  if (absl::IsPermissionDenied(may)) return request.Finish(std::move(may));
  request.ChargeKeysOf(revoke.id());
  std::move(request).AnswerWrite(
      [&](server::Done done) { return parts->leases->Revoke(revoke.id(), std::move(done), who); });
}

// The caller at the auth revision at which it was authorized just now. That is not always its own:
// a token of etcd keeps an older one.
auth::AuthInfo AuthorizedCaller(const LocalMember& server, const auth::AuthInfo& who) {
  return server.auth().enabled() ? server.auth().AsOfNow(who) : auth::kNobody;
}

// AUTH-063. The keys are those the leader told; that they may be seen is for this member to say.
absl::Status MayRead(const LocalMember& server, const auth::AuthInfo& who,
                     const server::LeaseInfo& lease) {
  if (!server.auth().enabled()) return absl::OkStatus();
  return lease.ForEachKey([&](std::string_view key) {
    return server.auth().CheckPermission(who, auth::Access::kRead, {key, {}});
  });
}

void TimeToLive(RequestTo<LeaseParts> request,
                const etcdserverpb::LeaseTimeToLiveRequest& question) {
  const LeaseParts* const parts = request.Admit(Effect::kRead);
  if (parts == nullptr) return;
  if (question.keys()) request.ChargeKeysOf(question.id());
  const auth::AuthInfo authorized = AuthorizedCaller(*parts->member, request.who());
  auto answer = [parts, id = question.id(), request](absl::StatusOr<server::LeaseInfo> lease) {
    if (!lease.ok()) return request.Finish(lease.status());
    absl::Status may = MayRead(*parts->member, request.who(), *lease);
    if (!may.ok()) return request.Finish(std::move(may));
    std::string header;
    parts->member->AppendHeader(&header);
    request.Finish(absl::OkStatus(),
                   server::LeaseInfoResponse(std::move(header), id, *std::move(lease)));
  };
  parts->leases->TimeToLive(question.id(), question.keys(), std::move(answer), authorized,
                            request.memory_owner());
}

void List(RequestTo<LeaseParts> request) {
  const LeaseParts* const parts = request.Admit(Effect::kLocalRead);
  if (parts == nullptr) return;
  parts->leases->ListForReply(
      [parts, request](absl::Status status, base::Reply leases) {
        if (!status.ok()) return request.Finish(std::move(status));
        base::Reply reply;
        parts->member->AppendHeader(&reply.text());
        reply.Append(std::move(leases));
        request.Finish(absl::OkStatus(), std::move(reply));
      },
      request.memory_owner());
}

}  // namespace

void RegisterLease(const LeaseParts& parts, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdserverpb.Lease/LeaseGrant", parts, Grant);
  dispatcher->Serve("/etcdserverpb.Lease/LeaseRevoke", parts, Revoke);
  dispatcher->Serve("/etcdserverpb.Lease/LeaseTimeToLive", parts, TimeToLive);
  dispatcher->Serve("/etcdserverpb.Lease/LeaseLeases", parts, List);
  dispatcher->ServeStream("/etcdserverpb.Lease/LeaseKeepAlive",
                          [parts](const auto& stream) { ServeKeepAlives(parts.leases, stream); });
}

}  // namespace etcdd::rpc
