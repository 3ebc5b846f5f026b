#pragma once

// Finds corrupt base backups and log files by reading them completely. A restore test replays only
// the newest chain, so it misses the files that earlier recovery targets need.
//
// A round reads every file that this process has not read yet, and reads others again within a
// budget, those first that were read longest ago.
//
// Used by one thread at a time; blocks on the store.

#include <atomic>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

class FileChecker {
 public:
  struct Findings {
    std::map<std::string, absl::Status> damaged;  // by name
    std::set<std::string> whole_bases;
  };

  // The store outlives this object.
  explicit FileChecker(objects::ObjectStore* store) : store_(*store) {}

  // Runs one round. The member's own timeline must be last in `timelines`. `since` is the start of
  // the retention period; files that expired long before it are skipped. `again_bytes` is the
  // budget for rereading, in stored bytes. Progress is kept after Cancelled or an object store's
  // error.
  absl::StatusOr<Findings> Round(const std::vector<const Timeline*>& timelines, absl::Time since,
                                 uint64_t again_bytes, const std::atomic<bool>& cancelled);

  // Reads only the damaged files of `known` again. Returns it without those that are intact.
  Findings Recheck(const Catalog& catalog, Findings known, const std::atomic<bool>& cancelled);

 private:
  absl::Status Read(const Timeline& timeline, const File& file, const std::atomic<bool>& cancelled);

  objects::ObjectStore& store_;
  uint64_t round_ = 0;
  uint64_t read_bytes_ = 0;                // in this round, of the files that were read before
  std::map<std::string, uint64_t> whole_;  // by name: the round that read it last
};

}  // namespace etcdd::archive
