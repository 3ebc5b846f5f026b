#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/config/url.h"
#include "server/member/cluster/members.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using server::LocalMember;

// The header and the members, as every answer of this service has them.
template <typename Response>
void Fill(const LocalMember& server, Response* response) {
  // KV-008: revision 0.
  for (const membership::Member& member : server.cluster().members()) {
    auto* out = response->add_members();
    out->set_id(member.id);
    out->set_name(member.name);
    for (const std::string& url : member.peer_urls) out->add_peerurls(url);
    for (const std::string& url : member.client_urls) out->add_clienturls(url);
    out->set_islearner(member.is_learner);
  }
}

void FinishWithList(const LocalMember& server, const Request& request) {
  etcdserverpb::MemberListResponse response;
  Fill(server, &response);
  request.FinishWithHeader(absl::OkStatus(), response, /*revision=*/0);
}

void MemberList(RequestTo<ClusterParts> request, const etcdserverpb::MemberListRequest& list) {
  const ClusterParts* const parts =
      request.Admit(list.linearizable() ? Effect::kRead : Effect::kLocalRead);
  if (parts == nullptr) return;
  if (!list.linearizable()) return FinishWithList(*parts->member, request);
  parts->member->LinearizableRead([parts, request = std::move(request)](absl::Status status) {
    if (!status.ok()) return request.Finish(std::move(status));
    FinishWithList(*parts->member, request);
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
const ClusterParts* AdmitChange(const RequestTo<ClusterParts>& request, const Check& check) {
  const ClusterParts* const parts =
      request.Admit(request.lacks_leader() ? Effect::kLocalRead : Effect::kRead);
  if (parts == nullptr) return nullptr;
  absl::Status status = check(*parts);
  if (status.ok()) return request.Admit(Effect::kChange);
  request.Finish(std::move(status));
  return nullptr;
}

void MemberAdd(RequestTo<ClusterParts> request, const etcdserverpb::MemberAddRequest& add) {
  auto urls = PeerUrls(add);
  if (!urls.ok()) return request.Finish(urls.status());
  const ClusterParts* const parts = AdmitChange(request, [&](const ClusterParts& cluster) {
    return cluster.members->CheckAdd(*urls, add.islearner());
  });
  if (parts == nullptr) return;
  parts->members->Add(*std::move(urls), add.islearner(),
                      [parts, request = std::move(request)](absl::StatusOr<uint64_t> id) {
                        if (!id.ok()) return request.Finish(id.status());
                        etcdserverpb::MemberAddResponse response;
                        Fill(*parts->member, &response);
                        for (const auto& member : response.members()) {
                          if (member.id() == *id) *response.mutable_member() = member;
                        }
                        request.FinishWithHeader(absl::OkStatus(), response, /*revision=*/0);
                      });
}

// A member that hears of its own removal from the others still lists itself.
template <typename Response>
server::Done FinishWithMembers(const ClusterParts* parts, Request request, uint64_t removed = 0) {
  return [parts, request = std::move(request), removed](absl::Status status, std::string) {
    if (!status.ok()) return request.Finish(std::move(status));
    Response response;
    Fill(*parts->member, &response);
    auto& members = *response.mutable_members();
    const auto is_removed = [removed](const auto& member) { return member.id() == removed; };
    members.erase(std::remove_if(members.begin(), members.end(), is_removed), members.end());
    request.FinishWithHeader(absl::OkStatus(), response, /*revision=*/0);
  };
}

void MemberRemove(RequestTo<ClusterParts> request,
                  const etcdserverpb::MemberRemoveRequest& remove) {
  const ClusterParts* const parts = AdmitChange(request, [&](const ClusterParts& cluster) {
    return cluster.members->CheckRemove(remove.id());
  });
  if (parts == nullptr) return;
  parts->members->Remove(remove.id(), FinishWithMembers<etcdserverpb::MemberRemoveResponse>(
                                          parts, std::move(request), remove.id()));
}

void MemberUpdate(RequestTo<ClusterParts> request,
                  const etcdserverpb::MemberUpdateRequest& update) {
  auto urls = PeerUrls(update);
  if (!urls.ok()) return request.Finish(urls.status());
  const ClusterParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  parts->members->Update(
      update.id(), *std::move(urls),
      FinishWithMembers<etcdserverpb::MemberUpdateResponse>(parts, std::move(request)));
}

void MemberPromote(RequestTo<ClusterParts> request,
                   const etcdserverpb::MemberPromoteRequest& promote) {
  const ClusterParts* const parts = AdmitChange(request, [](const ClusterParts& cluster) {
    return cluster.member->expects_leader() ? absl::OkStatus()
                                            : base::ApiError(base::ErrorId::kNoLeader);
  });
  if (parts == nullptr) return;
  const std::string token(request.token());
  parts->members->Promote(
      promote.id(),
      FinishWithMembers<etcdserverpb::MemberPromoteResponse>(parts, std::move(request)), token);
}

}  // namespace

void RegisterCluster(const ClusterParts& parts, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdserverpb.Cluster/MemberList", parts, MemberList);
  dispatcher->Serve("/etcdserverpb.Cluster/MemberAdd", parts, MemberAdd);
  dispatcher->Serve("/etcdserverpb.Cluster/MemberRemove", parts, MemberRemove);
  dispatcher->Serve("/etcdserverpb.Cluster/MemberUpdate", parts, MemberUpdate);
  dispatcher->Serve("/etcdserverpb.Cluster/MemberPromote", parts, MemberPromote);
}

}  // namespace etcdd::rpc
