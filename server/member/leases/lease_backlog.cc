#include "server/member/leases/lease_backlog.h"

#include "proto/rpc.pb.h"
#include "server/apply/auth_requests.h"
#include "server/apply/request_reader.h"

namespace etcdd::server {

void LeaseBacklog::OnAppended(uint64_t index, std::string_view data) {
  const auto request = apply::ParseInternalRequest(data);
  if (!request) return;
  const apply::RequestKind kind = request->kind;
  const bool grants = kind == apply::RequestKind::kLeaseGrant;
  if (grants || kind == apply::RequestKind::kLeaseRevoke) {
    const auto parsed = apply::ReadRequest(kind, request->body, /*of_old_etcd=*/true);
    if (!parsed) return;
    const int64_t id = grants ? parsed->as<etcdserverpb::LeaseGrantRequest>().id()
                              : parsed->as<etcdserverpb::LeaseRevokeRequest>().id();
    Trim();
    Changes& changes = by_id_[id];
    (grants ? changes.grant : changes.revocation) = index;
    by_index_.emplace_back(index, id);
  } else if (apply::IsAuthRequest(kind) &&
             kind != apply::ToRequestKind(apply::AuthRequestKind::kAuthenticate)) {
    Trim();
    auth_change_ = index;
  }
}

void LeaseBacklog::Trim() {
  const uint64_t term = parts_.member->raft_term();
  const uint64_t last = std::exchange(term_, term) == term ? parts_.progress().applied : UINT64_MAX;
  if (auth_change_ <= last) auth_change_ = 0;
  for (; !by_index_.empty() && by_index_.front().first <= last; by_index_.pop_front()) {
    const auto found = by_id_.find(by_index_.front().second);
    if (found == by_id_.end()) continue;
    Changes& changes = found->second;
    if (changes.grant <= last) changes.grant = 0;
    if (changes.revocation <= last) changes.revocation = 0;
    if (changes.grant == 0 && changes.revocation == 0) by_id_.erase(found);
  }
}

bool LeaseBacklog::Affects(int64_t id) {
  Trim();
  return auth_change_ != 0 || by_id_.contains(id);
}

// A grant alone fails, since the lease exists. A client that repeats it must not delay the expiry.
bool LeaseBacklog::MayReplace(int64_t id) {
  Trim();
  const auto found = by_id_.find(id);
  return found != by_id_.end() && found->second.grant != 0 && found->second.revocation != 0;
}

}  // namespace etcdd::server
