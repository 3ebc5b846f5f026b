#include "server/backup/replay/cancellable_backend.h"

#include <string>
#include <string_view>
#include <utility>

#include "mvcc/backend/backend.h"
#include "server/base/status_macros.h"

namespace etcdd::replay {
namespace {

class CancellableView final : public mvcc::View {
 public:
  CancellableView(std::unique_ptr<mvcc::View> view, const std::atomic<bool>* cancelled)
      : view_(std::move(view)), cancelled_(cancelled) {}

  absl::StatusOr<std::string> Get(mvcc::Bucket bucket, std::string_view key) const override {
    return view_->Get(bucket, key);
  }

  absl::Status Scan(
      mvcc::Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view, std::string_view)> visit) const override {
    ETCDD_RETURN_IF_ERROR(
        view_->Scan(bucket, begin, end, [&](std::string_view key, std::string_view value) {
          return !cancelled_->load() && visit(key, value);
        }));
    return CheckCancelled(cancelled_);
  }

 private:
  const std::unique_ptr<mvcc::View> view_;
  const std::atomic<bool>* const cancelled_;
};

class CancellableBackend final : public mvcc::ForwardingBackend {
 public:
  CancellableBackend(std::shared_ptr<mvcc::Backend> backend, const std::atomic<bool>* cancelled)
      : ForwardingBackend(std::move(backend)), cancelled_(cancelled) {}

  std::unique_ptr<mvcc::View> NewView() const override {
    return std::make_unique<CancellableView>(ForwardingBackend::NewView(), cancelled_);
  }
  absl::Status Scan(
      mvcc::Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view, std::string_view)> visit) const override {
    return NewView()->Scan(bucket, begin, end, visit);
  }

 private:
  const std::atomic<bool>* const cancelled_;
};

}  // namespace

absl::Status CheckCancelled(const std::atomic<bool>* cancelled) {
  if (cancelled == nullptr || !cancelled->load()) return absl::OkStatus();
  return absl::CancelledError("stopped before it was done");
}

std::shared_ptr<mvcc::Backend> Cancellable(std::shared_ptr<mvcc::Backend> backend,
                                           const std::atomic<bool>* cancelled) {
  if (cancelled == nullptr) return backend;
  return std::make_shared<CancellableBackend>(std::move(backend), cancelled);
}

}  // namespace etcdd::replay
