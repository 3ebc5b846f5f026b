#include "server/apply/disputed.h"

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "proto/parse.h"
#include "proto/rpc.pb.h"
#include "server/apply/auth_requests.h"
#include "server/apply/etcd_log.h"
#include "server/apply/quota.h"
#include "server/base/status_macros.h"
#include "server/membership/etcd_release.h"

namespace etcdd::apply {
namespace {

// AUTH-016: etcd replaces only the first range from a key, in an order that etcdd cannot predict.
// Otherwise it adds a duplicate. That matters also with the same type: it survives a later grant.
absl::Status CheckGrant(std::string_view body, const auth::AuthStore& auth) {
  etcdserverpb::AuthRoleGrantPermissionRequest request;
  if (!request.ParseFromArray(body.data(), static_cast<int>(body.size()))) return absl::OkStatus();
  const auto held = auth.RoleGet(request.name());
  if (!held.ok()) return absl::OkStatus();
  const authpb::Permission& wanted = request.perm();
  int from_key = 0;
  bool is_held = false;
  for (const authpb::Permission& one : *held) {
    if (one.key() != wanted.key()) continue;
    ++from_key;
    is_held |= one.range_end() == wanted.range_end();
  }
  if (from_key < 2 || !is_held) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("etcdserver: role \"", absl::CHexEscape(request.name()),
                   "\" has several ranges from key \"", absl::CHexEscape(wanted.key()),
                   "\", and members of etcd in this cluster may keep this one twice: revoke the "
                   "permission, then grant it"));
}

// etcd never permits an inverted range that etcdd denies, so only permitted ones count.
bool HasPermittedInvertedRange(const etcdserverpb::TxnRequest& request, const auth::AuthInfo& who,
                               auth::AuthStore& auth) {
  const auto is_one = [&](const auto& range, auth::Access access) {
    const std::string& end = range.range_end();
    return !end.empty() && end != mvcc::kToTheEnd && end < range.key() &&
           auth.CheckPermission(who, access, {range.key(), end}).ok();
  };
  for (const auto& compare : request.compare()) {
    if (is_one(compare, auth::Access::kRead)) return true;
  }
  for (const auto* ops : {&request.success(), &request.failure()}) {
    for (const etcdserverpb::RequestOp& op : *ops) {
      if (is_one(op.request_range(), auth::Access::kRead) ||
          is_one(op.request_delete_range(), auth::Access::kWrite) ||
          (op.has_request_txn() && HasPermittedInvertedRange(op.request_txn(), who, auth))) {
        return true;
      }
    }
  }
  return false;
}

}  // namespace

absl::Status CheckUndisputed(RequestKind kind, std::string_view body, const auth::AuthInfo& who,
                             auth::AuthStore& auth) {
  if (kind == ToRequestKind(AuthRequestKind::kRoleGrantPermission) && auth.CheckAdmin(who).ok()) {
    return CheckGrant(body, auth);
  }
  if (kind != RequestKind::kTxn || auth.MayEverything(who)) return absl::OkStatus();
  etcdserverpb::TxnRequest request;
  if (!proto::Parse(body, &request) || !HasPermittedInvertedRange(request, who, auth)) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      "etcdserver: a range of this transaction ends before its key, and members of etcd in this "
      "cluster may deny it: leave the range out");
}

absl::Status CheckAlikeInAllReleases(RequestKind kind, std::string_view body,
                                     const Access& access) {
  etcdserverpb::TxnRequest request;
  if (kind != RequestKind::kTxn || !proto::Parse(body, &request)) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(access.Txn(request));
  ETCDD_RETURN_IF_ERROR(CheckTxnForLog(membership::kEtcd36, request));
  // Also without the NOSPACE alarm: it may be raised before this entry is applied.
  if (OuterTxnCost(request) > 0 || TxnCost(request) == 0) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "etcdserver: members of this cluster run releases that can disagree about a transaction "
      "whose puts are all nested: bring all members to one release");
}

}  // namespace etcdd::apply
