#pragma once

// Where `du` gets a level of the tree of keys from: a running member, or the records of a backup or
// of a data directory.
//
// Confined to one thread.

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/connection.h"
#include "mvcc/index/key_levels.h"

namespace etcdd::utl {

struct LevelOptions {
  std::string separator = "/";
  bool with_keys = false;
  size_t limit = 0;  // how many of the largest entries to keep; 0: all
};

struct Level {
  mvcc::Usage total;
  std::vector<mvcc::LevelEntry> entries;  // largest first
  bool partial = false;                   // the user may not read all of the prefix
};

// Without `with_entries` only the total.
using Levels = std::function<absl::StatusOr<Level>(const std::string& prefix, bool with_entries)>;

// Waits while the member measures its values, and a moment for a compaction; it says so on stderr.
absl::StatusOr<Levels> LevelsOfMember(const Connection& connection, const LevelOptions& options,
                                      bool serializable);
// Reads all records of `path`. Errors as OpenSource.
absl::StatusOr<Levels> LevelsOfFile(const std::string& path, const LevelOptions& options);

// Adds a remedy to the error of a server that lacks the services of usage.proto.
absl::Status ExplainMissingService(const absl::Status& status, const char* remedy);

}  // namespace etcdd::utl
