#include "tests/sim/wire.h"

#include <algorithm>
#include <initializer_list>

#include "server/base/api_error.h"
#include "server/base/check.h"

namespace etcdd::sim {
namespace {

using base::ErrorId;
using etcdserverpb::RequestOp;

// Errors that say: not done, and will not be. Others leave it open.
bool IsRefusal(const absl::Status& status) {
  const auto refusals = {ErrorId::kCompacted,
                         ErrorId::kFutureRev,
                         ErrorId::kLeaseNotFound,
                         ErrorId::kLeaseExist,
                         ErrorId::kTooManyRequests,
                         ErrorId::kNoLeader,
                         ErrorId::kNotSupportedForLearner,
                         ErrorId::kKeyNotFound};
  return std::any_of(refusals.begin(), refusals.end(),
                     [&status](ErrorId id) { return base::IsApiError(status, id); });
}

// A Txn of one operation travels as that operation. Null: it is another one.
const RequestOp* OnlyOp(const etcdserverpb::TxnRequest& txn) {
  const bool single = txn.compare().empty() && txn.success_size() == 1 && txn.failure().empty();
  return single ? &txn.success(0) : nullptr;
}

WireRequest KvToWire(const Operation& operation) {
  const RequestOp* const op = OnlyOp(operation.request);
  if (op == nullptr) return {"/etcdserverpb.KV/Txn", operation.request.SerializeAsString()};
  if (op->has_request_put()) return {"/etcdserverpb.KV/Put", op->request_put().SerializeAsString()};
  if (op->has_request_delete_range()) {
    return {"/etcdserverpb.KV/DeleteRange", op->request_delete_range().SerializeAsString()};
  }
  return {"/etcdserverpb.KV/Range", op->request_range().SerializeAsString()};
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
  ETCDD_CHECK_MSG(response->ParseFromString(message), operation->Describe());
  operation->revision = response->header().revision();
}

template <typename Response>
Response Read(const std::string& message, Operation* operation) {
  Response response;
  Read(message, operation, &response);
  return response;
}

void TakeKvMessage(const std::string& message, Operation* operation) {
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
    case OperationKind::kLeaseTimeToLive:
      return {"/etcdserverpb.Lease/LeaseTimeToLive",
              AboutLease<etcdserverpb::LeaseTimeToLiveRequest>(operation).SerializeAsString()};
  }
  return {};
}

void TakeMessage(const std::string& message, Operation* operation) {
  switch (operation->kind) {
    case OperationKind::kKv:
      return TakeKvMessage(message, operation);
    case OperationKind::kCompact:
      Read<etcdserverpb::CompactionResponse>(message, operation);
      return;
    case OperationKind::kLeaseGrant:
      operation->ttl_seconds = Read<etcdserverpb::LeaseGrantResponse>(message, operation).ttl();
      return;
    case OperationKind::kLeaseRevoke:
      Read<etcdserverpb::LeaseRevokeResponse>(message, operation);
      return;
    case OperationKind::kLeaseRenew:
      operation->ttl_seconds = Read<etcdserverpb::LeaseKeepAliveResponse>(message, operation).ttl();
      return;
    case OperationKind::kLeaseTimeToLive:
      operation->ttl_seconds =
          Read<etcdserverpb::LeaseTimeToLiveResponse>(message, operation).ttl();
      return;
  }
}

void TakeStatus(const absl::Status& status, Operation* operation) {
  operation->error = std::string(status.message());
  if (status.ok()) {
    operation->result = Result::kOk;
  } else {
    const bool definite = IsRefusal(status) || operation->read_only;
    operation->result = definite ? Result::kRefused : Result::kUnknown;
  }
}

}  // namespace etcdd::sim
