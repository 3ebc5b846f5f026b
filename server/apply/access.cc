#include "server/apply/access.h"

#include <string>

#include "absl/container/flat_hash_set.h"
#include "proto/rpc.pb.h"
#include "server/base/status_macros.h"

namespace etcdd::apply {

namespace {

// A lease may have many keys, so `leases` collects those that are checked already.
absl::Status CheckTxn(const Access& may, const etcdserverpb::TxnRequest& request,
                      absl::flat_hash_set<int64_t>* leases) {
  for (const auto& compare : request.compare()) {
    ETCDD_RETURN_IF_ERROR(may.Range(compare.key(), compare.range_end()));
  }
  for (const auto* ops : {&request.success(), &request.failure()}) {
    for (const etcdserverpb::RequestOp& op : *ops) {
      if (op.has_request_range()) {
        ETCDD_RETURN_IF_ERROR(may.Range(op.request_range().key(), op.request_range().range_end()));
      } else if (op.has_request_put()) {
        const auto& put = op.request_put();
        const bool is_new_lease = put.lease() != 0 && leases->insert(put.lease()).second;
        ETCDD_RETURN_IF_ERROR(may.Put(
            {put.key(), put.value(), is_new_lease ? put.lease() : 0, put.prev_kv(), false, false}));
      } else if (op.has_request_delete_range()) {
        const auto& erased = op.request_delete_range();
        ETCDD_RETURN_IF_ERROR(
            may.DeleteRange({erased.key(), erased.range_end(), erased.prev_kv()}));
      } else if (op.has_request_txn()) {
        ETCDD_RETURN_IF_ERROR(CheckTxn(may, op.request_txn(), leases));
      }
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status Access::Range(std::string_view key, std::string_view range_end) const {
  return auth_->CheckPermission(who_, auth::Access::kRead, {key, range_end});
}

absl::Status Access::Put(const PutView& put) const {
  ETCDD_RETURN_IF_ERROR(auth_->CheckPermission(who_, auth::Access::kWrite, {put.key, {}}));
  if (put.prev_kv) ETCDD_RETURN_IF_ERROR(Range(put.key, {}));
  return put.lease == 0 ? absl::OkStatus() : Lease(put.lease, auth::Access::kWrite);
}

absl::Status Access::DeleteRange(const DeleteRangeView& request) const {
  ETCDD_RETURN_IF_ERROR(
      auth_->CheckPermission(who_, auth::Access::kWrite, {request.key, request.range_end}));
  return request.prev_kv ? Range(request.key, request.range_end) : absl::OkStatus();
}

absl::Status Access::Txn(const etcdserverpb::TxnRequest& request) const {
  absl::flat_hash_set<int64_t> leases;
  return CheckTxn(*this, request, &leases);
}

absl::Status Access::Lease(int64_t id, auth::Access access) const {
  const auto bounds = lessor_->KeyBounds(id);
  if (!bounds || auth_->MayEverything(who_)) return absl::OkStatus();
  // Mostly one permission covers them all, and a large lease costs no more than a small one.
  const std::string end = std::string(bounds->second) + '\0';
  absl::Status may = auth_->CheckPermission(who_, access, {bounds->first, end});
  if (may.ok()) return may;
  // All keys may be deleted, and a member that has detached them already refuses nobody.
  may = absl::OkStatus();
  lessor_->ForEachKey(id, "", [&](const std::string& key) {
    may = auth_->CheckPermission(who_, access, {key, {}});
    return may.ok();
  });
  return may;
}

absl::Status Access::Revoke(int64_t id, bool as_etcd) const {
  if (as_etcd && auth_->CheckAdmin(who_).ok()) return absl::OkStatus();
  return Lease(id, auth::Access::kWrite);
}

uint64_t RevisionForLog(RequestKind kind, const auth::AuthInfo& who, const auth::AuthStore& auth) {
  const bool by_root =
      kind == RequestKind::kLeaseRevoke && auth.HasRole(who.username, auth::kRootRole);
  return by_root ? UINT64_MAX : who.revision;
}

}  // namespace etcdd::apply
