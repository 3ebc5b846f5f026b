#pragma once

// Stands in for a call that hangs: threads wait in Pass until the test lets them through. Share it
// by shared_ptr with calls that may outlive the test.
//
// Thread-safe.

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"

namespace etcdd::testing {

class HeldCall {
 public:
  void Pass() {
    const absl::MutexLock lock(&mu_);
    ++calls_;
    mu_.Await(absl::Condition(&open_));
  }
  // Calls pass at first.
  void Hold() { SetOpen(false); }
  void Release() { SetOpen(true); }
  // Those that have begun.
  int calls() {
    const absl::MutexLock lock(&mu_);
    return calls_;
  }

 private:
  void SetOpen(bool open) {
    const absl::MutexLock lock(&mu_);
    open_ = open;
  }

  absl::Mutex mu_;
  bool open_ ABSL_GUARDED_BY(mu_) = true;
  int calls_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace etcdd::testing
