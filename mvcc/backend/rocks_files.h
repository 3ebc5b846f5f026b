#pragma once

// What a start does about RocksDB's files before it opens them. Private to this folder.

#include <string>

#include "absl/status/status.h"
#include "rocksdb/env.h"
#include "server/base/disk/held_paths.h"

namespace etcdd::mvcc {

// Stays free for what a start writes before anything can be deleted: a manifest, options, a log.
inline constexpr uint64_t kFreeBytesToOpen = 4 << 20;

// Opening and closing a store delete the files with records that its manifest does not name. After
// a torn manifest they may be all there is: then they stay, through further starts too, until the
// store has been flushed by a member that could go on with it.
class KeptTables {
 public:
  // Around a call that opens or closes `directory` with HeldFiles, on the same thread.
  KeptTables(rocksdb::Env* env, const std::string& directory, bool torn);
  ~KeptTables();
  KeptTables(const KeptTables&) = delete;
  KeptTables& operator=(const KeptTables&) = delete;

  bool any() const { return any_; }
  // Whether this thread must leave `path` alone.
  static bool Keeps(const std::string& path);
  // The next start may delete them.
  static void GiveUp(rocksdb::Env* env, const std::string& directory);

 private:
  bool any_ = false;
};

// Older releases let every user of the machine read their files, which hold the hashes of
// passwords. The directory may be absent.
void TakeFromOthers(base::HeldPaths& held, const std::string& directory);

// ResourceExhausted when too little space is free around `directory`. The text says how much a
// start needs, which RocksDB would not.
absl::Status CheckSpaceToOpen(rocksdb::Env* env, const std::string& directory);

}  // namespace etcdd::mvcc
