#include "server/apply/etcd_log.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "mvcc/read_options.h"
#include "proto/membership.pb.h"
#include "proto/raft_internal.pb.h"
#include "proto/rpc.pb.h"
#include "server/apply/auth_requests.h"
#include "server/apply/txn_ops.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"
#include "server/base/text/utf8.h"
#include "server/membership/etcd_release.h"
#include "server/membership/member.h"

namespace etcdd::apply {
namespace {

using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;

absl::Status NotInEtcd34(const char* what) {
  return absl::FailedPreconditionError(
      absl::StrCat("etcdserver: ", what, ": there are members of etcd 3.4 in this cluster"));
}

absl::StatusOr<base::Bytes> Attributes(uint64_t id, std::string_view body) {
  membershippb::ClusterMemberAttrSetRequest request;
  if (!request.ParseFromArray(body.data(), static_cast<int>(body.size()))) {
    return absl::InternalError("member attributes that cannot be read");
  }
  membership::Member member;
  member.id = request.member_id();
  member.name = request.member_attributes().name();
  member.client_urls = {request.member_attributes().client_urls().begin(),
                        request.member_attributes().client_urls().end()};
  return EncodeV2Put(id, membership::AttributesPath(member.id),
                     membership::AttributesToJson(member));
}

// From which key on a Txn has deleted everything so far.
using DeletedFrom = std::optional<std::string_view>;

void Extend(DeletedFrom with, DeletedFrom* deleted) {
  if (with.has_value()) *deleted = deleted->has_value() ? std::min(**deleted, *with) : *with;
}

// A key that a Txn deletes and then puts on top of its old value is gone by then: etcd relies on
// finding it. Only a deletion to the end of all keys is not refused before.
bool MissesWhatItDeleted(const google::protobuf::RepeatedPtrField<RequestOp>& ops,
                         DeletedFrom* deleted) {
  for (const RequestOp& op : ops) {
    const auto& erased = op.request_delete_range();
    if (erased.range_end() == mvcc::kToTheEnd) Extend(erased.key(), deleted);
    const auto& put = op.request_put();
    const bool keeps_a_part = put.ignore_value() || put.ignore_lease();
    if (keeps_a_part && deleted->has_value() && put.key() >= **deleted) return true;
    if (!op.has_request_txn()) continue;
    DeletedFrom then = *deleted;
    DeletedFrom otherwise = *deleted;
    if (MissesWhatItDeleted(op.request_txn().success(), &then) ||
        MissesWhatItDeleted(op.request_txn().failure(), &otherwise)) {
      return true;
    }
    Extend(then, deleted);
    Extend(otherwise, deleted);
  }
  return false;
}

// In a range that RemoveRanges would remove.
bool ReadsThePast(const TxnRequest& request) {
  for (const auto* ops : {&request.success(), &request.failure()}) {
    for (const RequestOp& op : *ops) {
      if (op.request_range().revision() != 0) return true;
    }
  }
  return false;
}

absl::Status CheckAlarm(std::string_view body) {
  etcdserverpb::AlarmRequest request;
  const bool known = request.ParseFromArray(body.data(), static_cast<int>(body.size())) &&
                     etcdserverpb::AlarmRequest::AlarmAction_IsValid(request.action()) &&
                     (request.action() != etcdserverpb::AlarmRequest::ACTIVATE ||
                      request.alarm() == etcdserverpb::NOSPACE ||
                      request.alarm() == etcdserverpb::CORRUPT);
  if (known) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "etcdserver: an alarm needs a known action and a type: members of etcd in this cluster "
      "would crash on any other");
}

absl::Status CheckPermission(std::string_view body) {
  etcdserverpb::AuthRoleGrantPermissionRequest request;
  const bool whole =
      request.ParseFromArray(body.data(), static_cast<int>(body.size())) && request.has_perm();
  return whole ? absl::OkStatus() : NotInEtcd34("permission not given");
}

// They hash the password themselves, and take a request without one for an empty password.
absl::Status CheckNewUser(std::string_view body) {
  etcdserverpb::AuthUserAddRequest request;
  const bool without = request.ParseFromArray(body.data(), static_cast<int>(body.size())) &&
                       request.options().no_password();
  return without ? absl::OkStatus() : NotInEtcd34("set passwords through a member of etcd");
}

absl::Status CheckKnown(RequestKind kind, std::string_view body) {
  switch (kind) {
    case RequestKind::kAlarm:
      return CheckAlarm(body);
    case RequestKind::kClusterVersionSet:
      return NotInEtcd34("the version is theirs to set");
    case RequestKind::kDowngradeInfoSet:
      return NotInEtcd34("a downgrade is not possible");
    default:
      break;
  }
  if (kind == ToRequestKind(AuthRequestKind::kRoleGrantPermission)) return CheckPermission(body);
  if (kind == ToRequestKind(AuthRequestKind::kUserAdd)) return CheckNewUser(body);
  if (kind == ToRequestKind(AuthRequestKind::kUserChangePassword)) {
    return NotInEtcd34("set passwords through a member of etcd");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckTxnForLog(membership::Version level, const TxnRequest& request) {
  DeletedFrom then;
  DeletedFrom otherwise;
  if (MissesWhatItDeleted(request.success(), &then) ||
      MissesWhatItDeleted(request.failure(), &otherwise)) {
    return base::ApiError(base::ErrorId::kKeyNotFound);
  }
  // The others would not look whether that revision is there, and go on.
  if (level <= membership::kEtcd36 && ReadsThePast(request) && MayWrite(request)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "etcdserver: a transaction that writes cannot read at a revision: there may be members of "
        "etcd ", membership::ShortText(level), " in this cluster"));
  }
  return absl::OkStatus();
}

absl::StatusOr<base::Bytes> EncodeForLog(membership::Version level, const RequestHeader& header,
                                         RequestKind kind, std::string_view body) {
  if (level == membership::kEtcd34) {
    if (kind == RequestKind::kClusterMemberAttrSet) return Attributes(header.id, body);
    ETCDD_RETURN_IF_ERROR(CheckKnown(kind, body));
  }
  if (level == membership::kEtcd35 && kind == RequestKind::kAlarm) {
    ETCDD_RETURN_IF_ERROR(CheckAlarm(body));
  }
  // A certificate can give such a name, and an older etcd such a user.
  if (level >= membership::kOwnLevel && !base::IsUtf8(header.username)) {
    return absl::InvalidArgumentError(
        "etcdserver: the user's name is not UTF-8, and etcd 3.7 cannot read it from the log: "
        "make the request as another user");
  }
  RequestHeader own = header;
  own.marked = header.marked || kind == RequestKind::kLeaseGrant ||
               kind == ToRequestKind(AuthRequestKind::kRoleGrantPermission);
  return EncodeInternalRequest(own, kind, body);
}

bool MayWrite(const TxnRequest& request) {
  return AnyOp(request, [](const RequestOp& op) {
    return op.has_request_put() || op.has_request_delete_range();
  });
}

void RemoveRanges(TxnRequest* request) {
  for (auto* ops : {request->mutable_success(), request->mutable_failure()}) {
    const auto kept = std::remove_if(ops->begin(), ops->end(),
                                     [](const RequestOp& op) { return op.has_request_range(); });
    ops->erase(kept, ops->end());
  }
}

TxnRequest CheckedPart(const TxnRequest& request) {
  TxnRequest checked = request;
  for (auto* ops : {checked.mutable_success(), checked.mutable_failure()}) {
    for (RequestOp& op : *ops) {
      if (op.has_request_txn()) op.mutable_request_txn()->Clear();
      if (!op.has_request_put()) continue;
      op.mutable_request_put()->clear_prev_kv();
      op.mutable_request_put()->clear_lease();
    }
  }
  return checked;
}

}  // namespace etcdd::apply
