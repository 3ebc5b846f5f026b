#pragma once

// A backend in memory that counts what is read from it.

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "tests/mvcc/mem_backend.h"

namespace etcdd::server {

class CountingView final : public mvcc::View {
 public:
  CountingView(std::unique_ptr<mvcc::View> view, int* reads)
      : view_(std::move(view)), reads_(reads) {}
  absl::StatusOr<std::string> Get(mvcc::Bucket bucket, std::string_view key) const override {
    ++*reads_;
    return view_->Get(bucket, key);
  }
  absl::Status Scan(mvcc::Bucket bucket, std::string_view begin, std::string_view end,
                    absl::FunctionRef<bool(std::string_view, std::string_view)> visit)
      const override {
    ++*reads_;
    return view_->Scan(bucket, begin, end, visit);
  }

 private:
  const std::unique_ptr<mvcc::View> view_;
  int* const reads_;
};

class CountingBackend final : public mvcc::MemBackend {
 public:
  absl::StatusOr<std::string> Get(mvcc::Bucket bucket, std::string_view key) const override {
    ++reads;
    if (on_get) on_get();
    return MemBackend::Get(bucket, key);
  }
  std::unique_ptr<mvcc::View> NewView() const override {
    return std::make_unique<CountingView>(MemBackend::NewView(), &reads);
  }
  mutable int reads = 0;
  std::function<void()> on_get;
};

}  // namespace etcdd::server
