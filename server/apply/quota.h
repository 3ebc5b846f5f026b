#pragma once

// The size limit (KV-080): a request is let through while the used bytes plus its cost stay below
// it. Only what a user can remove counts as used: neither garbage nor the stored index does.
//
// Confined to the loop.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>

#include "mvcc/backend/view.h"

namespace etcdserverpb {
class TxnRequest;
}

namespace etcdd::apply {

inline constexpr int64_t kQuotaBytesDefault = int64_t{2} << 30;

inline constexpr int64_t kPutCostBytes = 256;
inline constexpr int64_t kLeaseGrantCostBytes = 64;

int64_t PutCost(size_t key_bytes, size_t value_bytes);
// The larger branch's sum, nested puts included.
int64_t TxnCost(const etcdserverpb::TxnRequest& txn);
// Without Txns inside it, which cost nothing for lenient members (membership/etcd_release.h).
int64_t OuterTxnCost(const etcdserverpb::TxnRequest& txn);

// What a member stores for its users.
struct StoredData {
  uint64_t pair_bytes = 0;  // of the keys and values in all revisions
  uint64_t revisions = 0;
  uint64_t leases = 0;
};

// What the revisions count for at most. Leases are not included.
uint64_t UncompressedBytes(const StoredData& data);

class Quota {
 public:
  // `limit_bytes` 0 = kQuotaBytesDefault, negative = no limit. Without `data`, only the backend's
  // figures count.
  Quota(const mvcc::Backend& backend, int64_t limit_bytes,
        std::function<StoredData()> data = nullptr)
      : backend_(&backend),
        limit_bytes_(limit_bytes == 0 ? kQuotaBytesDefault : limit_bytes),
        data_(std::move(data)) {}

  // Another backend took the place of the one so far.
  void SetBackend(const mvcc::Backend& backend) { backend_ = &backend; }

  // Cost 0 always passes. So does a request that may fit once the backend has measured its garbage.
  bool Available(int64_t cost) const;
  uint64_t free_bytes() const {
    if (limit_bytes_ < 0) return UINT64_MAX;
    return static_cast<uint64_t>(std::max<int64_t>(limit_bytes_ - used_bytes(), 0));
  }
  // The data as it is, or as the backend has compressed it: the smaller. Clients see it as
  // dbSize and as dbSizeInUse.
  int64_t used_bytes() const;
  int64_t limit_bytes() const { return limit_bytes_; }

 private:
  // The used bytes, if the revisions take `stored_bytes` in the backend.
  int64_t UsedWith(uint64_t stored_bytes) const;

  const mvcc::Backend* backend_;
  const int64_t limit_bytes_;
  const std::function<StoredData()> data_;
};

}  // namespace etcdd::apply
