#include "tests/sim/needs.h"

#include <algorithm>

namespace etcdd::sim {
namespace {

using etcdserverpb::RequestOp;

class Collector {
 public:
  explicit Collector(const LeaseKeys& lease_keys) : lease_keys_(lease_keys) {}

  void Read(const std::string& key, const std::string& end) { Add(key, end, &needs.reads); }
  void Write(const std::string& key, const std::string& end) { Add(key, end, &needs.writes); }
  void ReadLease(int64_t lease) {
    for (const std::string& key : lease_keys_(lease)) Read(key, "");
  }
  void WriteLease(int64_t lease) {
    if (lease == 0) return;
    for (const std::string& key : lease_keys_(lease)) Write(key, "");
  }
  void ReadQueue(const std::string& name) { needs.reads.push_back(QueueSpan(name)); }

  // Both branches count, whichever is taken.
  void Txn(const etcdserverpb::TxnRequest& txn) {
    for (const auto& compare : txn.compare()) Read(compare.key(), compare.range_end());
    for (const RequestOp& op : txn.success()) Op(op);
    for (const RequestOp& op : txn.failure()) Op(op);
  }

  Needs needs;

 private:
  void Add(const std::string& key, const std::string& end, std::vector<KeySpan>* spans) {
    if (!end.empty() && end != std::string(1, '\0') && end <= key) {
      needs.has_empty_range = true;
    } else {
      spans->emplace_back(key, end);
    }
  }

  void Op(const RequestOp& op) {
    if (op.has_request_range()) {
      Read(op.request_range().key(), op.request_range().range_end());
    } else if (op.has_request_put()) {
      Write(op.request_put().key(), "");
      if (op.request_put().prev_kv()) Read(op.request_put().key(), "");
      WriteLease(op.request_put().lease());
    } else if (op.has_request_delete_range()) {
      const auto& remove = op.request_delete_range();
      Write(remove.key(), remove.range_end());
      if (remove.prev_kv()) Read(remove.key(), remove.range_end());
    } else {
      Txn(op.request_txn());
    }
  }

  const LeaseKeys& lease_keys_;
};

}  // namespace

bool Needs::AreMet(const AuthState& state, const std::string& user) const {
  const auto may = [&](const std::vector<KeySpan>& spans, authpb::Permission::Type type) {
    return std::all_of(spans.begin(), spans.end(),
                       [&](const KeySpan& span) { return state.May(user, type, span); });
  };
  if (user.empty() || (admin && !state.IsAdmin(user))) return false;
  return may(reads, authpb::Permission::READ) && may(writes, authpb::Permission::WRITE);
}

Needs NeedsOf(const Operation& operation, const LeaseKeys& lease_keys) {
  Collector collector(lease_keys);
  switch (operation.kind) {
    case OperationKind::kKv:
      collector.Txn(operation.request);
      break;
    case OperationKind::kCompact:
    case OperationKind::kAuthChange:
      collector.needs.admin = true;
      break;
    case OperationKind::kUserGet:
      collector.needs.admin = operation.name != operation.caller.user;
      break;
    case OperationKind::kLeaseGrant:
    case OperationKind::kLogin:
      break;
    case OperationKind::kLeaseRevoke:
    case OperationKind::kLeaseRenew:
      collector.WriteLease(operation.lease);
      break;
    case OperationKind::kLeaseTimeToLive:
      if (operation.with_keys) collector.ReadLease(operation.lease);
      break;
    case OperationKind::kLeaseList:
      collector.ReadLease(0);
      break;
    case OperationKind::kLock:
    case OperationKind::kCampaign:
      collector.ReadQueue(operation.name);
      [[fallthrough]];
    case OperationKind::kProclaim:
      collector.WriteLease(operation.lease);
      [[fallthrough]];
    case OperationKind::kResign:
      collector.Read(operation.QueueKey(), "");
      [[fallthrough]];
    case OperationKind::kUnlock:
      collector.Write(operation.QueueKey(), "");
      break;
    case OperationKind::kLeader:
    case OperationKind::kObserve:
      collector.ReadQueue(operation.name);
      break;
  }
  return std::move(collector.needs);
}

}  // namespace etcdd::sim
