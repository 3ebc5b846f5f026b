#include "tests/mvcc/plain_backend.h"

#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

constexpr size_t kLoadBatchBytes = 1 << 20;

class BatchLoader final : public Loader {
 public:
  explicit BatchLoader(Backend* backend) : backend_(backend), batch_(backend->NewBatch()) {}

  absl::Status Add(Bucket bucket, std::string_view key, std::string_view value) override {
    batch_->Put(bucket, key, value);
    return batch_->bytes() < kLoadBatchBytes ? absl::OkStatus() : Finish();
  }
  absl::Status Finish() override {
    if (batch_->count() == 0) return absl::OkStatus();
    ETCDD_RETURN_IF_ERROR(backend_->Write(*batch_));
    batch_->Clear();
    return absl::OkStatus();
  }

 private:
  Backend* const backend_;
  const std::unique_ptr<Batch> batch_;
};

}  // namespace

std::unique_ptr<Loader> PlainBackend::NewLoader() { return std::make_unique<BatchLoader>(this); }

void PlainBackend::GetMany(
    Bucket bucket, absl::Span<const std::string> keys,
    absl::FunctionRef<void(size_t place, const absl::StatusOr<std::string_view>& value)> take)
    const {
  for (size_t place = 0; place < keys.size(); ++place) {
    const absl::StatusOr<std::string> value = Get(bucket, keys[place]);
    take(place, value.ok() ? absl::StatusOr<std::string_view>(*value) : value.status());
  }
}

}  // namespace etcdd::mvcc
