#pragma once

// One list of a resource, page by page at a fixed revision. Requests the pages, and checks them
// against a copy of the HistoryChecker's objects. Does no I/O.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "cmd/etcdd-bench/kubernetes/history_checker.h"

namespace etcdd::bench::kubernetes {

class Listing {
 public:
  // At the newest revision up to which the checker's history is complete.
  explicit Listing(HistoryChecker* checker);

  int64_t revision() const { return revision_; }
  bool done() const { return remaining_ == 0; }

  // The RangeRequest for the next page, and its reply. A wrong page is a DataLoss error.
  std::string NextRequest() const;
  absl::Status OnPage(std::string_view message);

 private:
  bool TakeObject(std::string_view kv);

  const Resource& resource_;
  const int64_t revision_;
  const std::vector<Object> objects_;
  uint32_t next_slot_ = 0;
  uint64_t remaining_;  // objects from next_slot_ on
};

}  // namespace etcdd::bench::kubernetes
