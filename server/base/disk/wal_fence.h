#pragma once

// Keeps the storage from becoming durable ahead of the WAL. A member whose WAL stalls applies
// entries that the others have committed and that its own WAL lacks. A start must not find their
// effects in the storage.
//
//   loop:     fence.Require(index); ...writes the batch...; later fence.Reach(index);
//   storage:  if (fence.Await()) ...makes durable what was written before...
//
// Thread-safe.

#include <algorithm>
#include <cstdint>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"

namespace etcdd::base {

class WalFence {
 public:
  // Batches written from now on may hold the entries up to `index`.
  void Require(uint64_t index) {
    const absl::MutexLock lock(&mu_);
    required_ = std::max(required_, index);
  }
  // The committed entries up to `index` are durable in the WAL.
  void Reach(uint64_t index) {
    const absl::MutexLock lock(&mu_);
    reached_ = std::max(reached_, index);
  }
  // The WAL takes nothing more.
  void Close() {
    const absl::MutexLock lock(&mu_);
    closed_ = true;
  }

  // Blocks until all that was written before the call may become durable. False: it never may.
  [[nodiscard]] bool Await() const {
    const absl::MutexLock lock(&mu_);
    const uint64_t index = required_;
    const auto decided = [&]() ABSL_SHARED_LOCKS_REQUIRED(mu_) {
      return closed_ || reached_ >= index;
    };
    mu_.Await(absl::Condition(&decided));
    return reached_ >= index;
  }

  // Both only grow.
  uint64_t required() const {
    const absl::MutexLock lock(&mu_);
    return required_;
  }
  uint64_t reached() const {
    const absl::MutexLock lock(&mu_);
    return reached_;
  }

 private:
  mutable absl::Mutex mu_;
  uint64_t required_ ABSL_GUARDED_BY(mu_) = 0;
  uint64_t reached_ ABSL_GUARDED_BY(mu_) = 0;
  bool closed_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace etcdd::base
