#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/config/url.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using server::EtcdServer;

// The header and the members, as every answer of this service has them.
template <typename Response>
void Fill(const EtcdServer& server, Response* response) {
  // KV-008: revision 0.
  response->mutable_header()->set_cluster_id(server.identity().cluster_id);
  response->mutable_header()->set_member_id(server.identity().member_id);
  response->mutable_header()->set_raft_term(server.applied_term());
  for (const membership::Member& member : server.cluster().members()) {
    auto* out = response->add_members();
    out->set_id(member.id);
    out->set_name(member.name);
    for (const std::string& url : member.peer_urls) out->add_peerurls(url);
    for (const std::string& url : member.client_urls) out->add_clienturls(url);
    out->set_islearner(member.is_learner);
  }
}

std::string MemberListReply(const EtcdServer& server) {
  etcdserverpb::MemberListResponse response;
  Fill(server, &response);
  return response.SerializeAsString();
}

void MemberList(Request request) {
  etcdserverpb::MemberListRequest list;
  if (!request.Parse(&list)) return;
  EtcdServer* const server =
      request.Admit(list.linearizable() ? Effect::kRead : Effect::kLocalRead);
  if (server == nullptr) return;
  if (!list.linearizable()) return request.Finish(absl::OkStatus(), MemberListReply(*server));
  server->LinearizableRead([server, request = std::move(request)](absl::Status status) {
    if (!status.ok()) return request.Finish(std::move(status));
    request.Finish(absl::OkStatus(), MemberListReply(*server));
  });
}

// CLUS-010, CLUS-011. Sorted and without duplicates, as everywhere.
template <typename Message>
absl::StatusOr<std::vector<std::string>> PeerUrls(const Message& request) {
  std::vector<std::string> texts;
  for (const std::string& text : request.peerurls()) {
    const auto url = server::ParseUrl(text);
    if (!url.ok() || (!url->IsUnix() && url->port == 0)) {
      return base::ApiError(base::ErrorId::kMemberBadURLs);
    }
    texts.push_back(url->ToString());
  }
  if (texts.empty()) return base::ApiError(base::ErrorId::kMemberBadURLs);
  std::sort(texts.begin(), texts.end());
  return texts;
}

// A member without a majority cannot catch up, so it first tells what `check` finds by itself.
template <typename Check>
EtcdServer* AdmitChange(const Request& request, const Check& check) {
  EtcdServer* const server =
      request.Admit(request.is_cut_off() ? Effect::kLocalRead : Effect::kRead);
  if (server == nullptr) return nullptr;
  absl::Status status = check(*server);
  if (status.ok()) return request.Admit(Effect::kChange);
  request.Finish(std::move(status));
  return nullptr;
}

void MemberAdd(Request request) {
  etcdserverpb::MemberAddRequest add;
  if (!request.Parse(&add)) return;
  auto urls = PeerUrls(add);
  if (!urls.ok()) return request.Finish(urls.status());
  EtcdServer* const server = AdmitChange(request, [&](const EtcdServer& member) {
    return member.members().CheckAdd(*urls, add.islearner());
  });
  if (server == nullptr) return;
  server->members().Add(*std::move(urls), add.islearner(),
                        [server, request = std::move(request)](absl::StatusOr<uint64_t> id) {
                          if (!id.ok()) return request.Finish(id.status());
                          etcdserverpb::MemberAddResponse response;
                          Fill(*server, &response);
                          for (const auto& member : response.members()) {
                            if (member.id() == *id) *response.mutable_member() = member;
                          }
                          request.Finish(absl::OkStatus(), response.SerializeAsString());
                        });
}

// A member that hears of its own removal from the others still lists itself.
template <typename Response>
server::Done FinishWithMembers(EtcdServer* server, Request request, uint64_t removed = 0) {
  return [server, request = std::move(request), removed](absl::Status status, std::string) {
    if (!status.ok()) return request.Finish(std::move(status));
    Response response;
    Fill(*server, &response);
    auto& members = *response.mutable_members();
    const auto is_removed = [removed](const auto& member) { return member.id() == removed; };
    members.erase(std::remove_if(members.begin(), members.end(), is_removed), members.end());
    request.Finish(absl::OkStatus(), response.SerializeAsString());
  };
}

void MemberRemove(Request request) {
  etcdserverpb::MemberRemoveRequest remove;
  if (!request.Parse(&remove)) return;
  EtcdServer* const server = AdmitChange(
      request, [&](const EtcdServer& member) { return member.members().CheckRemove(remove.id()); });
  if (server == nullptr) return;
  server->members().Remove(remove.id(), FinishWithMembers<etcdserverpb::MemberRemoveResponse>(
                                            server, std::move(request), remove.id()));
}

void MemberUpdate(Request request) {
  etcdserverpb::MemberUpdateRequest update;
  if (!request.Parse(&update)) return;
  auto urls = PeerUrls(update);
  if (!urls.ok()) return request.Finish(urls.status());
  EtcdServer* const server = request.Admit(Effect::kChange);
  if (server == nullptr) return;
  server->members().Update(
      update.id(), *std::move(urls),
      FinishWithMembers<etcdserverpb::MemberUpdateResponse>(server, std::move(request)));
}

void MemberPromote(Request request) {
  etcdserverpb::MemberPromoteRequest promote;
  if (!request.Parse(&promote)) return;
  EtcdServer* const server = AdmitChange(request, [](const EtcdServer& member) {
    return member.expects_leader() ? absl::OkStatus() : base::ApiError(base::ErrorId::kNoLeader);
  });
  if (server == nullptr) return;
  const std::string token(request.token());
  server->members().Promote(
      promote.id(),
      FinishWithMembers<etcdserverpb::MemberPromoteResponse>(server, std::move(request)), token);
}

}  // namespace

void RegisterCluster(ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdserverpb.Cluster/MemberList", MemberList);
  dispatcher->Serve("/etcdserverpb.Cluster/MemberAdd", MemberAdd);
  dispatcher->Serve("/etcdserverpb.Cluster/MemberRemove", MemberRemove);
  dispatcher->Serve("/etcdserverpb.Cluster/MemberUpdate", MemberUpdate);
  dispatcher->Serve("/etcdserverpb.Cluster/MemberPromote", MemberPromote);
}

}  // namespace etcdd::rpc
