#include "server/apply/quota.h"

#include <algorithm>

#include "server/apply/txn_ops.h"

namespace etcdd::apply {
namespace {

// From docs/reference/bbolt-format.md: an empty file has four pages, and an element's header has
// 16 bytes. A revision adds its name of 17 bytes and the tags of its fields; a lease adds its id.
constexpr uint64_t kEmptyDatabaseBytes = 16 << 10;
constexpr uint64_t kBytesPerRevision = 16 + 17 + 3;
constexpr uint64_t kBytesPerLease = 16 + 8 + 4;

uint64_t WithoutIndex(uint64_t bytes, const mvcc::Backend& backend) {
  return bytes - std::min(bytes, backend.IndexBytes());
}

int64_t CostOfPut(const etcdserverpb::RequestOp& op) {
  const etcdserverpb::PutRequest& put = op.request_put();
  return op.has_request_put() ? PutCost(put.key().size(), put.value().size()) : 0;
}

int64_t OuterCost(const google::protobuf::RepeatedPtrField<etcdserverpb::RequestOp>& ops) {
  int64_t cost = 0;
  for (const auto& op : ops) cost += CostOfPut(op);
  return cost;
}

}  // namespace

int64_t PutCost(size_t key_bytes, size_t value_bytes) {
  return kPutCostBytes + static_cast<int64_t>(key_bytes + value_bytes);
}

int64_t TxnCost(const etcdserverpb::TxnRequest& txn) {
  return CostOfWorstPath<int64_t>(txn, CostOfPut);
}

int64_t OuterTxnCost(const etcdserverpb::TxnRequest& txn) {
  return std::max(OuterCost(txn.success()), OuterCost(txn.failure()));
}

uint64_t DataBytes(uint64_t pair_bytes, uint64_t revisions, uint64_t leases) {
  return kEmptyDatabaseBytes + pair_bytes + revisions * kBytesPerRevision + leases * kBytesPerLease;
}

bool Quota::Available(int64_t cost) const {
  // The backend's size is an upper bound that needs no lock.
  return cost == 0 || static_cast<int64_t>(backend_->SizeBytes()) + cost < limit_bytes_ ||
         std::cmp_less(cost, free_bytes());
}

int64_t Quota::used_bytes() const {
  const uint64_t stored = WithoutIndex(backend_->SizeInUseBytes(), *backend_);
  return static_cast<int64_t>(data_bytes_ ? std::min(stored, data_bytes_()) : stored);
}

int64_t Quota::allocated_bytes() const {
  return static_cast<int64_t>(WithoutIndex(backend_->SizeBytes(), *backend_));
}

}  // namespace etcdd::apply
