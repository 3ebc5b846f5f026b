#include "server/apply/net_change.h"

#include <algorithm>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/apply/txn_ops.h"

namespace etcdd::apply {

bool PutsAny(const etcdserverpb::TxnRequest& request,
             absl::FunctionRef<bool(std::string_view key)> wanted) {
  return AnyOp(request, [wanted](const etcdserverpb::RequestOp& op) {
    return op.has_request_put() && wanted(op.request_put().key());
  });
}

NetChange::NetChange(const mvcc::Store& store, const PutView& put) : store_(store) {
  Put(put.key, put.value.size(), put.ignore_value);
}

NetChange::NetChange(const mvcc::Store& store, const etcdserverpb::TxnRequest& request,
                     const TxnPath& path)
    : store_(store) {
  size_t position = 0;
  Add(request, path, &position);
  JoinDeleted();
  const auto guards = [this](const etcdserverpb::Compare& compare) {
    return compare.target() == etcdserverpb::Compare::MOD && compare.mod_revision() > 0 &&
           compare.result() == etcdserverpb::Compare::EQUAL && compare.range_end().empty() &&
           puts_.contains(compare.key());
  };
  const bool is_update = path[0] && puts_.size() == 1 && deleted_.empty();
  if (!is_update || std::ranges::none_of(request.compare(), guards)) update_ = nullptr;
}

Growth NetChange::GrowthOf(const mvcc::KeySpan& span) const {
  mvcc::Usage gone;
  mvcc::Usage added;
  const auto is_before = [&span](const auto& each) { return each.EndsBefore(span.begin); };
  for (auto deleted = std::ranges::partition_point(deleted_, is_before);
       deleted != deleted_.end() && !span.EndsBefore(deleted->begin); ++deleted) {
    const mvcc::KeySpan part = deleted->Within(span);
    if (!part.empty()) gone += store_.UsageOf(part);
  }
  for (auto put = puts_.lower_bound(span.begin); put != puts_.end(); ++put) {
    const auto& [key, value_bytes] = *put;
    if (span.EndsBefore(key)) break;
    if (!IsDeleted(key)) gone += store_.UsageOfKey(key);
    if (value_bytes) added += {1, key.size() + *value_bytes, 0};
  }
  const mvcc::Usage growth = added - gone;
  return {static_cast<int64_t>(growth.keys), static_cast<int64_t>(growth.bytes)};
}

void NetChange::Add(const etcdserverpb::TxnRequest& request, const TxnPath& path,
                    size_t* position) {
  const bool succeeded = path[(*position)++];
  for (const etcdserverpb::RequestOp& op : succeeded ? request.success() : request.failure()) {
    if (op.has_request_txn()) {
      Add(op.request_txn(), path, position);
    } else if (op.has_request_put()) {
      Put(op.request_put().key(), op.request_put().value().size(), op.request_put().ignore_value());
      standing_.insert(op.request_put().key());
      if (!op.request_put().ignore_value()) update_ = &op.request_put();
    } else if (op.has_request_delete_range()) {
      Delete(op.request_delete_range().key(), op.request_delete_range().range_end());
    }
  }
}

// Where there is no value to keep, the request fails for that reason.
void NetChange::Put(std::string_view key, uint64_t value_bytes, bool keeps_value) {
  if (!keeps_value) {
    puts_[key] = value_bytes;
  } else if (const mvcc::Usage kept = store_.UsageOfKey(key); kept.keys > 0) {
    puts_.try_emplace(key, kept.bytes - key.size());
  }
}

void NetChange::Delete(std::string_view key, std::string_view range_end) {
  mvcc::KeySpan span = mvcc::KeySpan::OfRange(key, range_end);
  if (span.empty()) return;
  for (auto at = standing_.lower_bound(key); at != standing_.end() && span.Contains(*at);) {
    if (const auto put = puts_.find(*at); put != puts_.end()) put->second.reset();
    at = standing_.erase(at);
  }
  deleted_.push_back(std::move(span));
}

void NetChange::JoinDeleted() {
  std::sort(deleted_.begin(), deleted_.end(),
            [](const mvcc::KeySpan& a, const mvcc::KeySpan& b) { return a.begin < b.begin; });
  std::vector<mvcc::KeySpan> joined;
  for (mvcc::KeySpan& span : deleted_) {
    if (joined.empty() || joined.back().EndsBefore(span.begin)) {
      joined.push_back(std::move(span));
    } else if (span.end.empty() || joined.back().EndsBefore(span.end)) {
      joined.back().end = std::move(span.end);
    }
  }
  deleted_ = std::move(joined);
}

bool NetChange::IsDeleted(std::string_view key) const {
  const auto span = std::partition_point(deleted_.begin(), deleted_.end(),
                                         [key](const auto& each) { return each.EndsBefore(key); });
  return span != deleted_.end() && span->Contains(key);
}

}  // namespace etcdd::apply
