#include <string>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/apply/access.h"
#include "server/rpc/keepalive_stream.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using server::EtcdServer;

void Grant(Request request) {
  etcdserverpb::LeaseGrantRequest grant;
  if (!request.Parse(&grant)) return;
  EtcdServer* const server = request.Admit(Effect::kChange);
  if (server == nullptr) return;
  std::move(request).AnswerWrite([&](server::Done done) {
    return server->leases().Grant(grant.id(), grant.ttl(), std::move(done));
  });
}

// Apply checks the lease's keys, but lets anybody revoke a lease that has none.
void Revoke(Request request) {
  etcdserverpb::LeaseRevokeRequest revoke;
  if (!request.Parse(&revoke)) return;
  EtcdServer* const server = request.Admit(Effect::kChange);
  if (server == nullptr) return;
  const auth::AuthInfo& who = request.who();
  // Revocations in the log can delay an expiry (LeaseBacklog), so denied ones stay out of it.
  absl::Status may =
      apply::Access(&server->auth(), &server->lessor(), who).Revoke(revoke.id(), /*as_etcd=*/true);
  if (absl::IsPermissionDenied(may)) return request.Finish(std::move(may));
  std::move(request).AnswerWrite([&](server::Done done) {
    return server->leases().Revoke(revoke.id(), std::move(done), who);
  });
}

// The caller at the auth revision at which it was judged just now. That is not always its own: a
// token of etcd keeps an older one.
auth::AuthInfo AuthorizedCaller(const EtcdServer& server, const auth::AuthInfo& who) {
  return server.auth().enabled() ? server.auth().AsOfNow(who) : auth::kNobody;
}

// AUTH-063. The keys are those the leader told; that they may be seen is for this member to say.
absl::Status MayRead(const EtcdServer& server, const auth::AuthInfo& who,
                     const server::LeaseInfo& lease) {
  if (!server.auth().enabled()) return absl::OkStatus();
  return lease.ForEachKey([&](std::string_view key) {
    return server.auth().CheckPermission(who, auth::Access::kRead, {key, {}});
  });
}

void TimeToLive(Request request) {
  etcdserverpb::LeaseTimeToLiveRequest question;
  if (!request.Parse(&question)) return;
  EtcdServer* const server = request.Admit(Effect::kRead);
  if (server == nullptr) return;
  const auth::AuthInfo authorized = AuthorizedCaller(*server, request.who());
  auto answer = [server, id = question.id(),
                 request = std::move(request)](absl::StatusOr<server::LeaseInfo> lease) {
    if (!lease.ok()) return request.Finish(lease.status());
    absl::Status may = MayRead(*server, request.who(), *lease);
    if (!may.ok()) return request.Finish(std::move(may));
    std::string header;
    server->AppendHeader(&header);
    request.Finish(absl::OkStatus(),
                   server::LeaseInfoResponse(std::move(header), id, *std::move(lease)));
  };
  server->leases().TimeToLive(question.id(), question.keys(), std::move(answer), authorized);
}

void List(Request request) {
  EtcdServer* const server = request.Admit(Effect::kLocalRead);
  if (server == nullptr) return;
  server->leases().ListForReply(
      [server, request = std::move(request)](absl::Status status, base::Reply leases) {
        if (!status.ok()) return request.Finish(std::move(status));
        base::Reply reply;
        server->AppendHeader(&reply.text());
        reply.Append(std::move(leases));
        request.Finish(absl::OkStatus(), std::move(reply));
      });
}

}  // namespace

void RegisterLease(ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdserverpb.Lease/LeaseGrant", Grant);
  dispatcher->Serve("/etcdserverpb.Lease/LeaseRevoke", Revoke);
  dispatcher->Serve("/etcdserverpb.Lease/LeaseTimeToLive", TimeToLive);
  dispatcher->Serve("/etcdserverpb.Lease/LeaseLeases", List);
  dispatcher->ServeStream("/etcdserverpb.Lease/LeaseKeepAlive", ServeKeepAlives);
}

}  // namespace etcdd::rpc
