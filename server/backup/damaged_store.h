#pragma once

// Examines the readable records of a corrupt database, and describes which revisions are missing or
// invalid. Shared by check_dir.h and salvage.h.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/backend/rocks_rescue.h"
#include "mvcc/index/inventory.h"
#include "server/backup/check_dir.h"

namespace etcdd::backup {

// Checks the key bucket for gaps and malformed records. Call Add for each record, in key order.
class RecordReview {
 public:
  RecordReview(int64_t compact_revision, std::string path)
      : compact_revision_(compact_revision), path_(std::move(path)) {}

  void Add(std::string_view key, std::string_view value);

  const mvcc::Inventory& inventory() const { return inventory_; }
  int64_t revision() const { return last_; }
  // Returns the missing revisions and the malformed records.
  std::vector<Finding> TakeFindings() { return std::move(findings_); }

 private:
  const int64_t compact_revision_;
  const std::string path_;
  mvcc::Inventory inventory_;
  int64_t last_ = 0;
  std::vector<Finding> findings_;
};

// The applied index, term and compaction revision from the meta bucket; the defaults if absent.
struct StoreFacts {
  uint64_t index = 0;
  uint64_t term = 0;
  int64_t compact_revision = -1;
};
absl::StatusOr<StoreFacts> ReadFacts(const mvcc::View& view);

// Converts `damage` to a finding for the operator. `directory` is that of the database.
Finding Describe(const mvcc::Damage& damage, const std::string& directory);

}  // namespace etcdd::backup
