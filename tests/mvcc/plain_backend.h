#pragma once

// The base of the tests' backends: it loads by batches, reads records one by one, and scans a view.

#include <memory>
#include <string>
#include <string_view>

#include "mvcc/backend/backend.h"

namespace etcdd::mvcc {

class PlainBackend : public Backend {
 public:
  std::unique_ptr<Loader> NewLoader() override;
  void GetMany(Bucket bucket, absl::Span<const std::string> keys,
               absl::FunctionRef<void(size_t place, const absl::StatusOr<std::string_view>& value)>
                   take) const override;
  absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    return NewView()->Scan(bucket, begin, end, visit);
  }
};

}  // namespace etcdd::mvcc
