#pragma once

// The checks that run when a database is opened: whether its directory belongs to etcdd, and
// whether its files are complete. Private to this folder.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/backend/rocks_reads.h"
#include "rocksdb/db.h"
#include "rocksdb/env.h"

namespace etcdd::mvcc {

inline constexpr char kKeyFamily[] = "key";
// The key of the record that marks a database as etcdd's and holds its format version. No bucket
// has this prefix. The record must be written atomically with the feature level.
inline constexpr std::string_view kFormatKey =
    "\xff"
    "format";
std::string FormatValue(FeatureLevel level);

// True when the directory holds a RocksDB store, false when it is absent or empty.
absl::StatusOr<bool> LookAtDirectory(rocksdb::Env* env, const std::string& directory);
// Refuses stores with other column families than ours; a store whose creation was cut short may
// still lack the key family.
absl::Status CheckFamilies(const rocksdb::DBOptions& options, const std::string& directory);
// Whether a crash left the manifest's last record incomplete. RocksDB then opens the state before
// that record. Returns DataLoss for a corrupt record, which RocksDB would skip in the same way.
absl::StatusOr<bool> IsManifestTorn(rocksdb::Env* env, const std::string& directory);
// Returns DataLoss if a blob file is missing or has the wrong size. RocksDB checks only tables when
// it opens a database, and would notice this only when a value is read.
absl::Status CheckBlobFiles(rocksdb::DB* db, const Families& families);
// Writes the format record into a new store; checks it in an old one.
absl::Status CheckFormat(rocksdb::DB* db, const Families& families, const std::string& directory);
std::string ParentOf(std::string_view directory);
// Makes the name of a new directory durable.
absl::Status SyncParent(rocksdb::Env* env, const std::string& directory);
// Converts an error of rocksdb::DB::Open to the status that OpenRocksBackend documents.
absl::Status OpenError(const std::string& directory, const rocksdb::Status& status);

}  // namespace etcdd::mvcc
