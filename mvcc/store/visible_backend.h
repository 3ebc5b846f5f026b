#pragma once

// A backend whose views contain only writes that the store has made visible. A long batch is
// written on another thread, and becomes visible to reads some loop iterations later. Until then a
// hash, a backup or a snapshot must not contain it, so new views show the state before the batch.
//
// Thread-safe. Internal to mvcc; other code gets it from Store::backend.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "mvcc/backend/backend.h"

namespace etcdd::mvcc {

class VisibleBackend final : public Backend {
 public:
  explicit VisibleBackend(std::shared_ptr<Backend> backend) : backend_(std::move(backend)) {}

  // Until ShowWrites, new views show the state at the time of this call.
  void HideWrites();
  void ShowWrites();

  std::unique_ptr<View> NewView() const override;

  // The other methods forward to the wrapped backend.
  std::unique_ptr<Batch> NewBatch() override { return backend_->NewBatch(); }
  absl::Status Write(Batch& batch) override { return backend_->Write(batch); }
  bool HasRoom() override { return backend_->HasRoom(); }
  absl::Duration DiskWait() const override { return backend_->DiskWait(); }
  std::unique_ptr<Loader> NewLoader() override { return backend_->NewLoader(); }
  absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const override {
    return backend_->Get(bucket, key);
  }
  void GetMany(Bucket bucket, absl::Span<const std::string> keys,
               absl::FunctionRef<void(size_t place, const absl::StatusOr<std::string_view>& value)>
                   take) const override {
    backend_->GetMany(bucket, keys, take);
  }
  absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    return backend_->Scan(bucket, begin, end, visit);
  }
  absl::Status Flush() override { return backend_->Flush(); }
  void CompactHint(std::string_view key_bucket_end) override {
    backend_->CompactHint(key_bucket_end);
  }
  void WhenCompacted(base::Task done) override { backend_->WhenCompacted(std::move(done)); }
  uint64_t SizeBytes() const override { return backend_->SizeBytes(); }
  uint64_t SizeInUseBytes() const override { return backend_->SizeInUseBytes(); }
  uint64_t MemoryBytes() const override { return backend_->MemoryBytes(); }
  void SetMemory(const BackendMemory& memory) override { backend_->SetMemory(memory); }

 private:
  const std::shared_ptr<Backend> backend_;
  mutable absl::Mutex mu_;
  // The view taken by HideWrites, shared with the views made since. Null if no write is hidden.
  std::shared_ptr<const View> shown_ ABSL_GUARDED_BY(mu_);
};

}  // namespace etcdd::mvcc
