#pragma once

// Reads the log entries after a base backup, in order and one file at a time. It checks by their
// digests that they continue the base backup's history. If a file is not in the catalog, or a merge
// has deleted it, the reader lists the archive again. If a file is corrupt, it tries another one
// with the same entries.
//
// Used by one thread at a time; blocks on the store.

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

class ChainReader {
 public:
  // Reads up to `chain.end`; a caller may lower its index. The store must outlive the reader.
  ChainReader(objects::ObjectStore* store, const Timeline& timeline, const Chain& chain);

  // The next entries, about kLogFileBytes at most; none at the end. Their times never go back.
  // DataLoss names the file that is damaged or missing. Other errors are the store's; after them
  // it may be called again.
  absl::StatusOr<std::vector<ArchivedEntry>> Next();

  // The raft index of the last entry returned; at first that of the base backup.
  uint64_t index() const { return index_; }
  // The errors of the corrupt files whose entries were read from other files.
  const std::vector<absl::Status>& bypassed() const { return bypassed_; }

 private:
  // A file with the next entry that was not tried yet; null: there is none.
  const File* Choose() const;
  absl::StatusOr<std::vector<ArchivedEntry>> ReadFrom(const File& file) const;
  absl::Status ListAgain();

  objects::ObjectStore* const store_;
  const uint64_t last_index_;
  Generation generation_;
  uint64_t index_;
  uint64_t digest_;
  absl::Time time_;
  std::set<std::string> tried_;  // for the next entry
  std::vector<absl::Status> bypassed_;
};

// Reads the log from `base` to the next base, if the catalog does not list it. Fails as
// ChainReader::Next and `progress` do.
absl::Status ReadUnlistedLog(objects::ObjectStore& store, const Timeline& timeline,
                             const File& base,
                             absl::FunctionRef<absl::Status(uint64_t more_bytes)> progress);

}  // namespace etcdd::archive
