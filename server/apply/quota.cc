#include "server/apply/quota.h"

#include <algorithm>

#include "mvcc/backend/backend.h"
#include "server/apply/txn_ops.h"

namespace etcdd::apply {
namespace {

// From docs/spec/bbolt-format.md: an empty file has four pages, and an element's header has
// 16 bytes. A revision adds its name of 17 bytes and the tags of its fields; a lease adds its id.
constexpr uint64_t kEmptyDatabaseBytes = 16 << 10;
constexpr uint64_t kBytesPerRevision = 16 + 17 + 3;
constexpr uint64_t kBytesPerLease = 16 + 8 + 4;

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

uint64_t UncompressedBytes(const StoredData& data) {
  return kEmptyDatabaseBytes + data.pair_bytes + data.revisions * kBytesPerRevision;
}

bool Quota::Available(int64_t cost) const {
  if (cost == 0 || limit_bytes_ < 0) return true;
  // The exact size needs the store's lock. The files are a cheap upper bound.
  if (std::cmp_less(backend_->SizeBytes(), limit_bytes_ - cost)) return true;
  // In this order, a measurement between the two calls cannot cause a refusal.
  const uint64_t unmeasured = backend_->UnmeasuredGarbageBytes();
  const uint64_t stored = backend_->SizeInUseBytes();
  return UsedWith(stored - std::min(stored, unmeasured)) + cost < limit_bytes_;
}

int64_t Quota::used_bytes() const {
  const uint64_t unmeasured = backend_->UnmeasuredGarbageBytes();
  auto stored = static_cast<double>(backend_->SizeInUseBytes());
  // Until it is measured, new garbage counts as if it compressed as well as the live data.
  if (data_ && unmeasured > 0 && unmeasured < UINT64_MAX) {
    const auto live = static_cast<double>(UncompressedBytes(data_()));
    stored *= live / (live + static_cast<double>(unmeasured));
  }
  return UsedWith(static_cast<uint64_t>(stored));
}

int64_t Quota::UsedWith(uint64_t stored_bytes) const {
  if (!data_) return static_cast<int64_t>(stored_bytes);
  const StoredData data = data_();
  return static_cast<int64_t>(std::min(stored_bytes, UncompressedBytes(data)) +
                              data.leases * kBytesPerLease);
}

}  // namespace etcdd::apply
