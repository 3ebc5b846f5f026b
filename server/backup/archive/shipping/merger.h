#pragma once

// Makes one log file of many small ones. The small ones are deleted later, and only after the file
// that holds their entries was read back. So a crash at any point, a reader and a second merger all
// find every entry.
//
// Used by one thread at a time; blocks on the store.

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

class Merger {
 public:
  struct Limits {
    size_t files = 0;         // this many files of one level are merged into one
    uint64_t file_bytes = 0;  // unpacked
    absl::Duration grace;     // from the first sight of a merged file to the deletion of its parts
  };
  struct Outcome {
    absl::Status failure;              // of the store
    std::vector<absl::Status> damage;  // each is reported once
    bool has_more = false;             // a later round has work, also if nothing is written
  };

  // The store outlives this object.
  Merger(objects::ObjectStore* store, const Limits& limits) : store_(*store), limits_(limits) {}

  // Merges the files that are due, and deletes those merged earlier. `now` is monotonic time.
  Outcome Round(const Timeline& timeline, absl::Duration now, uint32_t tag);

 private:
  // Runs of files that are worth a merge.
  std::vector<absl::Span<const File>> Plan(absl::Span<const File> logs) const;
  absl::Status Merge(absl::Span<const File> files, uint32_t tag);
  absl::Status DeleteSpares(const Generation& generation, absl::Duration now);
  absl::Status DeleteParts(const File& whole, const std::vector<const File*>& parts);
  // Excludes a corrupt or inaccessible `file` from merges. Returns other errors, except NotFound.
  absl::Status SetAside(const File& file, const absl::Status& status);

  objects::ObjectStore& store_;
  const Limits limits_;
  std::set<std::string> set_aside_;  // damaged, or of another history: left as they are
  // When each merged file was first listed beside its parts, as of this round and the previous one.
  std::map<std::string, absl::Duration> seen_;
  std::map<std::string, absl::Duration> seen_before_;
  Outcome outcome_;  // of the round under way
};

}  // namespace etcdd::archive
