#include "tests/sim/wire.h"

#include <algorithm>
#include <cstdint>
#include <initializer_list>

#include <google/protobuf/io/coded_stream.h>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "proto/v3election.pb.h"
#include "proto/v3lock.pb.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/retry_elsewhere.h"

namespace etcdd::sim {
namespace {

using base::ErrorId;
using etcdserverpb::RequestOp;

// Of messages within messages; each level of a Txn takes two.
constexpr int kNestingMax = 1000;

// Errors that say: not done, and will not be. Others leave it open.
bool IsRefusal(const absl::Status& status) {
  if (IsAccessError(std::string(status.message()))) return true;
  if (absl::StartsWith(status.message(), "etcdserver: quota of prefix")) return true;
  if (absl::EndsWith(status.message(), "retry through another member")) return true;
  if (base::IsRetryElsewhere(status)) return true;
  const auto refusals = {ErrorId::kCompacted,
                         ErrorId::kFutureRev,
                         ErrorId::kLeaseNotFound,
                         ErrorId::kLeaseExist,
                         ErrorId::kTooManyRequests,
                         ErrorId::kNoLeader,
                         ErrorId::kNotSupportedForLearner,
                         ErrorId::kKeyNotFound,
                         ErrorId::kUserAlreadyExist,
                         ErrorId::kUserNotFound,
                         ErrorId::kRoleAlreadyExist,
                         ErrorId::kRoleNotFound,
                         ErrorId::kRoleNotGranted,
                         ErrorId::kPermissionNotGranted,
                         ErrorId::kInvalidAuthMgmt};
  return std::any_of(refusals.begin(), refusals.end(),
                     [&status](ErrorId id) { return base::IsApiError(status, id); });
}

// A Txn of one operation travels as that operation. Null: it is another one.
const RequestOp* OnlyOp(const etcdserverpb::TxnRequest& txn) {
  const bool single = txn.compare().empty() && txn.success_size() == 1 && txn.failure().empty();
  return single && !txn.success(0).has_request_txn() ? &txn.success(0) : nullptr;
}

WireRequest KvToWire(const Operation& operation) {
  const RequestOp* const op = OnlyOp(operation.request);
  if (op == nullptr) return {"/etcdserverpb.KV/Txn", operation.request.SerializeAsString()};
  if (op->has_request_put()) return {"/etcdserverpb.KV/Put", op->request_put().SerializeAsString()};
  if (op->has_request_delete_range()) {
    return {"/etcdserverpb.KV/DeleteRange", op->request_delete_range().SerializeAsString()};
  }
  return {operation.streamed ? "/etcdserverpb.KV/RangeStream" : "/etcdserverpb.KV/Range",
          op->request_range().SerializeAsString()};
}

WireRequest AuthRequest(const char* method, const google::protobuf::MessageLite& request) {
  return {std::string("/etcdserverpb.Auth/") + method, request.SerializeAsString()};
}

template <typename Request>
Request Named(const std::string& name) {
  Request request;
  request.set_name(name);
  return request;
}

WireRequest ChangeToWire(const AuthChange& change) {
  using Kind = AuthChange::Kind;
  switch (change.kind) {
    case Kind::kEnable:
      return AuthRequest("AuthEnable", etcdserverpb::AuthEnableRequest());
    case Kind::kDisable:
      return AuthRequest("AuthDisable", etcdserverpb::AuthDisableRequest());
    case Kind::kUserAdd: {
      auto request = Named<etcdserverpb::AuthUserAddRequest>(change.user);
      request.set_password(change.password.value_or(""));
      return AuthRequest("UserAdd", request);
    }
    case Kind::kUserDelete:
      return AuthRequest("UserDelete", Named<etcdserverpb::AuthUserDeleteRequest>(change.user));
    case Kind::kPassword: {
      auto request = Named<etcdserverpb::AuthUserChangePasswordRequest>(change.user);
      request.set_hashedpassword(absl::Base64Escape(change.hash));
      if (change.hash.empty()) request.set_password(change.password.value_or(""));
      return AuthRequest("UserChangePassword", request);
    }
    case Kind::kGrantRole: {
      etcdserverpb::AuthUserGrantRoleRequest request;
      request.set_user(change.user);
      request.set_role(change.role);
      return AuthRequest("UserGrantRole", request);
    }
    case Kind::kRevokeRole: {
      auto request = Named<etcdserverpb::AuthUserRevokeRoleRequest>(change.user);
      request.set_role(change.role);
      return AuthRequest("UserRevokeRole", request);
    }
    case Kind::kRoleAdd:
      return AuthRequest("RoleAdd", Named<etcdserverpb::AuthRoleAddRequest>(change.role));
    case Kind::kRoleDelete: {
      etcdserverpb::AuthRoleDeleteRequest request;
      request.set_role(change.role);
      return AuthRequest("RoleDelete", request);
    }
    case Kind::kGrantPermission: {
      auto request = Named<etcdserverpb::AuthRoleGrantPermissionRequest>(change.role);
      request.mutable_perm()->set_permtype(change.type);
      request.mutable_perm()->set_key(change.span.first);
      request.mutable_perm()->set_range_end(change.span.second);
      return AuthRequest("RoleGrantPermission", request);
    }
    case Kind::kRevokePermission: {
      etcdserverpb::AuthRoleRevokePermissionRequest request;
      request.set_role(change.role);
      request.set_key(change.span.first);
      request.set_range_end(change.span.second);
      return AuthRequest("RoleRevokePermission", request);
    }
  }
  return {};
}

template <typename Request>
Request AsLeader(const Operation& operation) {
  Request request;
  v3electionpb::LeaderKey& leader = *request.mutable_leader();
  leader.set_name(operation.name);
  leader.set_key(operation.QueueKey());
  leader.set_rev(operation.pair.create_revision());
  leader.set_lease(operation.lease);
  return request;
}

WireRequest QueueToWire(const Operation& operation) {
  switch (operation.kind) {
    case OperationKind::kLock: {
      auto request = Named<v3lockpb::LockRequest>(operation.name);
      request.set_lease(operation.lease);
      return {"/v3lockpb.Lock/Lock", request.SerializeAsString()};
    }
    case OperationKind::kUnlock: {
      v3lockpb::UnlockRequest request;
      request.set_key(operation.QueueKey());
      return {"/v3lockpb.Lock/Unlock", request.SerializeAsString()};
    }
    case OperationKind::kCampaign: {
      auto request = Named<v3electionpb::CampaignRequest>(operation.name);
      request.set_lease(operation.lease);
      request.set_value(operation.value);
      return {"/v3electionpb.Election/Campaign", request.SerializeAsString()};
    }
    case OperationKind::kProclaim: {
      auto request = AsLeader<v3electionpb::ProclaimRequest>(operation);
      request.set_value(operation.value);
      return {"/v3electionpb.Election/Proclaim", request.SerializeAsString()};
    }
    case OperationKind::kResign:
      return {"/v3electionpb.Election/Resign",
              AsLeader<v3electionpb::ResignRequest>(operation).SerializeAsString()};
    default:
      return {operation.kind == OperationKind::kLeader ? "/v3electionpb.Election/Leader"
                                                       : "/v3electionpb.Election/Observe",
              Named<v3electionpb::LeaderRequest>(operation.name).SerializeAsString()};
  }
}

template <typename Request>
Request AboutLease(const Operation& operation) {
  Request request;
  request.set_id(operation.lease);
  return request;
}

// Reads the message into `response`, and its header's revision into the operation.
template <typename Response>
void Read(const std::string& message, Operation* operation, Response* response) {
  google::protobuf::io::CodedInputStream input(reinterpret_cast<const uint8_t*>(message.data()),
                                               static_cast<int>(message.size()));
  input.SetRecursionLimit(kNestingMax);
  ETCDD_CHECK_MSG(response->ParseFromCodedStream(&input), operation->Describe());
  operation->revision = response->header().revision();
}

template <typename Response>
Response Read(const std::string& message, Operation* operation) {
  Response response;
  Read(message, operation, &response);
  return response;
}

// KV-062: the chunks together are the answer of a Range.
void TakeChunk(const std::string& message, Operation* operation) {
  etcdserverpb::RangeStreamResponse chunk;
  ETCDD_CHECK(chunk.ParseFromString(message));
  etcdserverpb::TxnResponse& whole = operation->response;
  whole.set_succeeded(true);
  if (whole.responses().empty()) whole.add_responses();
  whole.mutable_responses(0)->mutable_response_range()->MergeFrom(chunk.range_response());
  operation->revision = chunk.range_response().header().revision();
}

void TakeKvMessage(const std::string& message, Operation* operation) {
  if (operation->streamed) return TakeChunk(message, operation);
  const RequestOp* const op = OnlyOp(operation->request);
  if (op == nullptr) return Read(message, operation, &operation->response);
  operation->response.set_succeeded(true);
  etcdserverpb::ResponseOp* const slot = operation->response.add_responses();
  if (op->has_request_put()) return Read(message, operation, slot->mutable_response_put());
  if (op->has_request_delete_range()) {
    return Read(message, operation, slot->mutable_response_delete_range());
  }
  Read(message, operation, slot->mutable_response_range());
}

}  // namespace

WireRequest ToWire(const Operation& operation) {
  switch (operation.kind) {
    case OperationKind::kKv:
      return KvToWire(operation);
    case OperationKind::kCompact: {
      etcdserverpb::CompactionRequest request;
      request.set_revision(operation.compact_revision);
      request.set_physical(operation.id % 2 == 0);
      return {"/etcdserverpb.KV/Compact", request.SerializeAsString()};
    }
    case OperationKind::kLeaseGrant: {
      auto request = AboutLease<etcdserverpb::LeaseGrantRequest>(operation);
      request.set_ttl(operation.ttl_seconds);
      return {"/etcdserverpb.Lease/LeaseGrant", request.SerializeAsString()};
    }
    case OperationKind::kLeaseRevoke:
      return {"/etcdserverpb.Lease/LeaseRevoke",
              AboutLease<etcdserverpb::LeaseRevokeRequest>(operation).SerializeAsString()};
    case OperationKind::kLeaseRenew:
      return {"/etcdserverpb.Lease/LeaseKeepAlive",
              AboutLease<etcdserverpb::LeaseKeepAliveRequest>(operation).SerializeAsString()};
    case OperationKind::kLeaseTimeToLive: {
      auto request = AboutLease<etcdserverpb::LeaseTimeToLiveRequest>(operation);
      request.set_keys(operation.with_keys);
      return {"/etcdserverpb.Lease/LeaseTimeToLive", request.SerializeAsString()};
    }
    case OperationKind::kLeaseList:
      return {"/etcdserverpb.Lease/LeaseLeases", ""};
    case OperationKind::kAuthChange:
      return ChangeToWire(operation.change);
    case OperationKind::kLogin: {
      auto request = Named<etcdserverpb::AuthenticateRequest>(operation.name);
      request.set_password(operation.value);
      return AuthRequest("Authenticate", request);
    }
    case OperationKind::kUserGet:
      return AuthRequest("UserGet", Named<etcdserverpb::AuthUserGetRequest>(operation.name));
    default:
      return QueueToWire(operation);
  }
}

void TakeMessage(const std::string& message, Operation* operation) {
  switch (operation->kind) {
    case OperationKind::kKv:
      return TakeKvMessage(message, operation);
    case OperationKind::kLeaseGrant:
      operation->ttl_seconds = Read<etcdserverpb::LeaseGrantResponse>(message, operation).ttl();
      return;
    case OperationKind::kLeaseRenew:
      operation->ttl_seconds = Read<etcdserverpb::LeaseKeepAliveResponse>(message, operation).ttl();
      return;
    case OperationKind::kLeaseTimeToLive: {
      const auto response = Read<etcdserverpb::LeaseTimeToLiveResponse>(message, operation);
      operation->ttl_seconds = response.ttl();
      operation->names.assign(response.keys().begin(), response.keys().end());
      return;
    }
    case OperationKind::kLeaseList: {
      const auto response = Read<etcdserverpb::LeaseLeasesResponse>(message, operation);
      for (const auto& lease : response.leases()) operation->leases.push_back(lease.id());
      return;
    }
    case OperationKind::kLogin:
      operation->token = Read<etcdserverpb::AuthenticateResponse>(message, operation).token();
      return;
    case OperationKind::kUserGet: {
      const auto response = Read<etcdserverpb::AuthUserGetResponse>(message, operation);
      operation->names.assign(response.roles().begin(), response.roles().end());
      return;
    }
    case OperationKind::kLock:
      operation->pair.set_key(Read<v3lockpb::LockResponse>(message, operation).key());
      return;
    case OperationKind::kCampaign: {
      const auto response = Read<v3electionpb::CampaignResponse>(message, operation);
      operation->pair.set_key(response.leader().key());
      operation->pair.set_create_revision(response.leader().rev());
      return;
    }
    case OperationKind::kLeader:
    case OperationKind::kObserve:
      operation->pair = Read<v3electionpb::LeaderResponse>(message, operation).kv();
      return;
    default:  // the others hold a header and nothing else, as this one does
      Read<etcdserverpb::CompactionResponse>(message, operation);
      return;
  }
}

void TakeStatus(const absl::Status& status, Operation* operation) {
  operation->error = std::string(status.message());
  // Observe has no good end.
  if (status.ok() && operation->kind != OperationKind::kObserve) {
    operation->result = Result::kOk;
  } else {
    const bool definite = IsRefusal(status) || operation->read_only;
    operation->result = definite ? Result::kRefused : Result::kUnknown;
  }
}

}  // namespace etcdd::sim
