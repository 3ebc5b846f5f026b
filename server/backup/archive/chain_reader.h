#pragma once

// The entries behind a base, each once and in order, a file at a time. It gives only entries whose
// digests continue the base's. When a file is not listed, or has gone after a merge, it lists the
// next names. When one is damaged, it takes another that holds the same entries.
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

  // Of the last entry that was given, or of the base.
  uint64_t index() const { return index_; }
  // What was wrong with files for which others stood in.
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
