#pragma once

// Examines the readable records of a corrupt database, and describes which revisions are missing or
// invalid. Shared by check_dir.h and salvage.h.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/backend/rocks_rescue.h"
#include "server/backup/check_dir.h"

namespace etcdd::backup {

// The applied index, term and compaction revision from the meta bucket; the defaults if absent.
struct StoreFacts {
  uint64_t index = 0;
  uint64_t term = 0;
  int64_t compact_revision = -1;
};
absl::StatusOr<StoreFacts> ReadFacts(const mvcc::View& view);

struct StoreReview {
  StoreFacts facts;
  std::vector<Finding> findings;
  // These two describe the readable records.
  int64_t revision = 0;
  uint64_t records = 0;
  int64_t last_lost_revision = 0;  // no record of a key after it is lost; 0: none is lost
  bool lacks_auth_records = false;
};

// Reads all records. `directory` is that of the database. Requires: nothing has read `rescue` yet.
absl::StatusOr<StoreReview> ReviewStore(const mvcc::Rescue& rescue, const std::string& directory);

}  // namespace etcdd::backup
