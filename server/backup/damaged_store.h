#pragma once

// What the records of a damaged storage say, and which are missing among them. For check_dir.h and
// salvage.h.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/backend/rocks_rescue.h"
#include "mvcc/index/inventory.h"
#include "server/backup/check_dir.h"

namespace etcdd::backup {

// The key bucket's records as they pass by, in order.
class RecordReview {
 public:
  RecordReview(int64_t compact_revision, std::string path)
      : compact_revision_(compact_revision), path_(std::move(path)) {}

  void Add(std::string_view key, std::string_view value);

  const mvcc::Inventory& inventory() const { return inventory_; }
  int64_t revision() const { return last_; }
  // Revisions that must be there and are not, and records that make no sense.
  std::vector<Finding> TakeFindings() { return std::move(findings_); }

 private:
  const int64_t compact_revision_;
  const std::string path_;
  mvcc::Inventory inventory_;
  int64_t last_ = 0;
  std::vector<Finding> findings_;
};

// The meta bucket's facts; 0 or -1 when absent.
struct StoreFacts {
  uint64_t index = 0;
  uint64_t term = 0;
  int64_t compact_revision = -1;
};
absl::StatusOr<StoreFacts> ReadFacts(const mvcc::View& view);

// `directory` is where the damaged files are.
Finding Describe(const mvcc::Damage& damage, const std::string& directory);

}  // namespace etcdd::backup
