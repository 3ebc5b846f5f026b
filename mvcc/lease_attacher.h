#pragma once

// What mvcc asks of leases: which exist, and to be told which keys hang on them. Called on the
// loop (and during restore, before the server runs).

#include <cstdint>
#include <functional>
#include <string_view>

namespace etcdd::mvcc {

class LeaseAttacher {
 public:
  virtual ~LeaseAttacher() = default;
  virtual bool Exists(int64_t lease_id) const = 0;
  // The key hangs on the lease from now on. Unknown leases are ignored (behaviour: a restored key
  // whose lease is gone only logs).
  virtual void Attach(int64_t lease_id, std::string_view key) = 0;
  virtual void Detach(int64_t lease_id, std::string_view key) = 0;
  // A sweep detaches its keys late. Until the next call, a key for which `is_deleted` holds hangs
  // on no lease. Null: all that are attached do.
  using KeyTest = std::function<bool(std::string_view key)>;
  virtual void SetDeletedKeys(const KeyTest& /*is_deleted*/) {}
};

}  // namespace etcdd::mvcc
