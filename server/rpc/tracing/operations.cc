#include "server/rpc/tracing/operations.h"

#include <utility>

#include "proto/parse.h"
#include "proto/parse_request.h"
#include "proto/rpc.pb.h"
#include "server/apply/wire.h"
#include "server/rpc/validation.h"

namespace etcdd::tracing {
namespace {

using etcdserverpb::RequestOp;
using Described = std::optional<Operation>;

Described DescribeRange(std::string_view message, bool streams) {
  const auto range = apply::ParseRange(message);
  if (!range) return std::nullopt;
  Span span{streams ? "range_streaming" : "range",
            {{"range_begin", AsText(range->key)},
             {"range_end", AsText(range->range_end)},
             {"rev", range->revision},
             {"limit", range->limit},
             {"count_only", range->count_only}}};
  if (!streams) span.attributes.push_back({"keys_only", range->keys_only});
  return Operation{std::move(span)};
}

Described DescribePut(std::string_view message) {
  const auto put = apply::ParsePut(message);
  if (!put) return std::nullopt;
  return Operation{{"put", {{"key", AsText(put->key)}}}};
}

Described DescribeDeleteRange(std::string_view message) {
  const auto deletion = apply::ParseDeleteRange(message);
  if (!deletion) return std::nullopt;
  return Operation{
      {"delete_range",
       {{"range_begin", AsText(deletion->key)}, {"range_end", AsText(deletion->range_end)}}}};
}

// The type and the key.
std::pair<std::string_view, std::string_view> DescribeOp(const RequestOp& op) {
  if (op.has_request_put()) return {"put", op.request_put().key()};
  if (op.has_request_range()) return {"range", op.request_range().key()};
  if (op.has_request_delete_range()) return {"delete_range", op.request_delete_range().key()};
  return {op.has_request_txn() ? "txn" : "", ""};
}

Described Describe(const etcdserverpb::TxnRequest& txn) {
  std::string_view compared;
  for (const etcdserverpb::Compare& compare : txn.compare()) {
    if (compared.empty()) compared = compare.key();
  }
  std::string_view type;
  std::string_view key;
  std::optional<int64_t> lease;
  for (const RequestOp& op : txn.success()) {
    if (type.empty()) type = DescribeOp(op).first;
    if (key.empty()) key = DescribeOp(op).second;
    if (!lease.has_value() && op.has_request_put()) lease = op.request_put().lease();
  }
  return Operation{{"txn",
                    {{"compare_first_key", AsText(compared)},
                     {"success_first_key", AsText(key)},
                     {"success_first_type", std::string(type)},
                     {"success_first_lease", lease.value_or(-1)},
                     {"compare_len", int64_t{txn.compare_size()}},
                     {"success_len", int64_t{txn.success_size()}},
                     {"failure_len", int64_t{txn.failure_size()}},
                     {"read_only", rpc::IsReadOnlyTxn(txn)}}}};
}

Described Describe(const etcdserverpb::CompactionRequest& compaction) {
  return Operation{
      {"compact", {{"is_physical", compaction.physical()}, {"rev", compaction.revision()}}}};
}

Described Describe(const etcdserverpb::LeaseGrantRequest& grant) {
  return Operation{{"lease_grant", {{"id", grant.id()}, {"ttl", grant.ttl()}}}};
}

Described Describe(const etcdserverpb::LeaseRevokeRequest& revoke) {
  return Operation{{"lease_revoke", {{"id", revoke.id()}}}};
}

Described Describe(const etcdserverpb::LeaseKeepAliveRequest& renewal) {
  return Operation{{"lease_renew", {{"id", renewal.id()}}}, Operation::Ends::kWithAnswer};
}

Described Describe(const etcdserverpb::WatchRequest& request) {
  if (!request.has_create_request()) return std::nullopt;
  const etcdserverpb::WatchCreateRequest& create = request.create_request();
  return Operation{{"watch",
                    {{"key", AsText(create.key())},
                     {"range_end", AsText(create.range_end())},
                     {"start_rev", create.start_revision()},
                     {"progress_notify", create.progress_notify()},
                     {"prev_kv", create.prev_kv()},
                     {"fragment", create.fragment()}}},
                   Operation::Ends::kWithHandler};
}

template <typename Request>
Described Read(std::string_view message) {
  Request request;
  return proto::ParseRequest(message, &request) ? Describe(request) : std::nullopt;
}

}  // namespace

std::optional<Operation> DescribeOperation(std::string_view method, std::string_view message) {
  if (method == "/etcdserverpb.KV/Range") return DescribeRange(message, /*streams=*/false);
  if (method == "/etcdserverpb.KV/RangeStream") return DescribeRange(message, /*streams=*/true);
  if (method == "/etcdserverpb.KV/Put") return DescribePut(message);
  if (method == "/etcdserverpb.KV/DeleteRange") return DescribeDeleteRange(message);
  if (method == "/etcdserverpb.KV/Txn") return Read<etcdserverpb::TxnRequest>(message);
  if (method == "/etcdserverpb.KV/Compact") return Read<etcdserverpb::CompactionRequest>(message);
  if (method == "/etcdserverpb.Lease/LeaseGrant")
    return Read<etcdserverpb::LeaseGrantRequest>(message);
  if (method == "/etcdserverpb.Lease/LeaseRevoke")
    return Read<etcdserverpb::LeaseRevokeRequest>(message);
  if (method == "/etcdserverpb.Lease/LeaseKeepAlive")
    return Read<etcdserverpb::LeaseKeepAliveRequest>(message);
  if (method == "/etcdserverpb.Watch/Watch") return Read<etcdserverpb::WatchRequest>(message);
  return std::nullopt;
}

void DescribeReply(const base::Reply& reply, Span* span) {
  // The member may have chosen the id.
  etcdserverpb::LeaseGrantResponse granted;
  if (span->name == "lease_grant" && proto::Parse(reply.ToString(), &granted) &&
      granted.id() != 0) {
    span->attributes.front().value = granted.id();
  }
}

}  // namespace etcdd::tracing
