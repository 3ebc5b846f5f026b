#include "server/lifecycle/repair/damage_watch.h"

#include <string>
#include <type_traits>
#include <utility>

namespace etcdd::repair {
namespace {

using Tell = std::function<void(const absl::Status&)>;

template <typename Result>
Result Noted(Result result, const Tell& tell) {
  if constexpr (std::is_same_v<Result, absl::Status>) {
    if (absl::IsDataLoss(result)) tell(result);
  } else {
    if (absl::IsDataLoss(result.status())) tell(result.status());
  }
  return result;
}

class WatchedView final : public mvcc::View {
 public:
  WatchedView(std::unique_ptr<mvcc::View> view, const Tell& tell)
      : view_(std::move(view)), tell_(tell) {}

  absl::StatusOr<std::string> Get(mvcc::Bucket bucket, std::string_view key) const override {
    return Noted(view_->Get(bucket, key), tell_);
  }
  absl::Status Scan(
      mvcc::Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    return Noted(view_->Scan(bucket, begin, end, visit), tell_);
  }

 private:
  const std::unique_ptr<mvcc::View> view_;
  const Tell& tell_;  // the backend's, which outlives its views
};

class WatchedBackend final : public mvcc::ForwardingBackend {
 public:
  WatchedBackend(std::unique_ptr<mvcc::Backend> backend, Tell tell)
      : ForwardingBackend(std::move(backend)), tell_(std::move(tell)) {}

  absl::Status Write(mvcc::Batch& batch) override {
    return Noted(ForwardingBackend::Write(batch), tell_);
  }
  absl::StatusOr<std::string> Get(mvcc::Bucket bucket, std::string_view key) const override {
    return Noted(ForwardingBackend::Get(bucket, key), tell_);
  }
  void GetMany(mvcc::Bucket bucket, absl::Span<const std::string> keys,
               absl::FunctionRef<void(size_t place, const absl::StatusOr<std::string_view>& value)>
                   take) const override {
    ForwardingBackend::GetMany(bucket, keys,
                               [&](size_t place, const absl::StatusOr<std::string_view>& value) {
                                 if (absl::IsDataLoss(value.status())) tell_(value.status());
                                 take(place, value);
                               });
  }
  absl::Status Scan(
      mvcc::Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    return Noted(ForwardingBackend::Scan(bucket, begin, end, visit), tell_);
  }
  std::unique_ptr<mvcc::View> NewView() const override {
    return std::make_unique<WatchedView>(ForwardingBackend::NewView(), tell_);
  }
  absl::Status Flush() override { return Noted(ForwardingBackend::Flush(), tell_); }

 private:
  const Tell tell_;
};

}  // namespace

std::unique_ptr<mvcc::Backend> WatchForDamage(std::unique_ptr<mvcc::Backend> backend, Tell tell) {
  return std::make_unique<WatchedBackend>(std::move(backend), std::move(tell));
}

}  // namespace etcdd::repair
