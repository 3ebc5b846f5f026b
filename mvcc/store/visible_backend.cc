#include "mvcc/store/visible_backend.h"

namespace etcdd::mvcc {
namespace {

class SharedView final : public View {
 public:
  explicit SharedView(std::shared_ptr<const View> view) : view_(std::move(view)) {}

  absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const override {
    return view_->Get(bucket, key);
  }
  absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    return view_->Scan(bucket, begin, end, visit);
  }

 private:
  const std::shared_ptr<const View> view_;
};

}  // namespace

void VisibleBackend::HideWrites() {
  const absl::MutexLock lock(&mu_);
  shown_ = ForwardingBackend::NewView();
}

void VisibleBackend::ShowWrites() {
  const absl::MutexLock lock(&mu_);
  shown_ = nullptr;
}

std::unique_ptr<View> VisibleBackend::NewView() const {
  // Made under the lock, or a write could be hidden and done between the test and the view.
  const absl::ReaderMutexLock lock(&mu_);
  if (shown_ == nullptr) return ForwardingBackend::NewView();
  return std::make_unique<SharedView>(shown_);
}

}  // namespace etcdd::mvcc
