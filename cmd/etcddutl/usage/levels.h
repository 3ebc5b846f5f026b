#pragma once

// Where `du` gets a level of the tree of keys from: a running member, or the records of a backup or
// of a data directory.
//
// Confined to one thread.

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/connection.h"
#include "mvcc/index/key_levels.h"

namespace etcdd::utl {

struct LevelOptions {
  std::string separator = "/";
  bool with_keys = false;
  size_t limit = 0;  // only so many of the largest entries; 0: all
};

struct Level {
  mvcc::Usage total;
  std::vector<mvcc::LevelEntry> entries;  // largest first
  bool partial = false;                   // the user may not read all of the prefix
};

class Levels {
 public:
  virtual ~Levels() = default;
  // Without `with_entries` only the total.
  virtual absl::StatusOr<Level> Read(const std::string& prefix, bool with_entries) = 0;
};

// Waits while the member measures its values, and a moment for a compaction; it says so on stderr.
absl::StatusOr<std::unique_ptr<Levels>> LevelsOfMember(const Connection& connection,
                                                       const LevelOptions& options,
                                                       bool serializable);
// Reads all records of `path`. Errors as OpenSource.
absl::StatusOr<std::unique_ptr<Levels>> LevelsOfFile(const std::string& path,
                                                     const LevelOptions& options);

// Adds a remedy to the error of a server that lacks the services of usage.proto.
absl::Status ExplainMissingService(const absl::Status& status, const char* remedy);

}  // namespace etcdd::utl
