#pragma once

// Prepares a database directory before RocksDB opens it: protects files from deletion, restricts
// their permissions and checks the free disk space. Private to this folder.

#include <string>

#include "absl/status/status.h"
#include "rocksdb/env.h"
#include "server/base/disk/held_paths.h"

namespace etcdd::mvcc {

// Stops RocksDB from deleting the table and blob files that its manifest does not list, as it does
// on open and close. If the manifest's end is torn, they may hold the only copy of some data. They
// are then kept, across restarts, until a member has started and flushed the database.
class KeptTables {
 public:
  // Keep this object alive while the same thread opens or closes `directory` through HeldFiles.
  KeptTables(rocksdb::Env* env, const std::string& directory, bool torn);
  ~KeptTables();
  KeptTables(const KeptTables&) = delete;
  KeptTables& operator=(const KeptTables&) = delete;

  bool any() const { return any_; }
  // Whether this thread must leave `path` alone.
  static bool Keeps(const std::string& path);
  // Ends the protection, so that the next start may delete the kept files.
  static void GiveUp(rocksdb::Env* env, const std::string& directory);

 private:
  bool any_ = false;
};

// Sets the files in `directory` to mode 0600, and ignores errors. They hold password hashes, and
// older releases left them readable for all users. The directory may be absent.
void TakeFromOthers(base::HeldPaths& held, const std::string& directory);

// ResourceExhausted when too little space is free around `directory`. The text says how much a
// start needs, which RocksDB would not.
absl::Status CheckSpaceToOpen(rocksdb::Env* env, const std::string& directory);

}  // namespace etcdd::mvcc
