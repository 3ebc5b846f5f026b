#pragma once

// A backend whose views contain only writes that the store has made visible. A long batch is
// written on another thread, and becomes visible to reads some loop iterations later. Until then a
// hash, a backup or a snapshot must not contain it, so new views show the state before the batch.
//
// Thread-safe. Internal to mvcc; other code gets it from Store::backend.

#include <memory>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "mvcc/backend/backend.h"

namespace etcdd::mvcc {

class VisibleBackend final : public ForwardingBackend {
 public:
  using ForwardingBackend::ForwardingBackend;

  // Until ShowWrites, new views show the state at the time of this call.
  void HideWrites();
  void ShowWrites();

  std::unique_ptr<View> NewView() const override;

 private:
  mutable absl::Mutex mu_;
  // The view taken by HideWrites, shared with the views made since. Null if no write is hidden.
  std::shared_ptr<const View> shown_ ABSL_GUARDED_BY(mu_);
};

}  // namespace etcdd::mvcc
