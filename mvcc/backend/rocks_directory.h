#pragma once

// Whether a directory holds a store of ours, and how to say what is wrong. Private to this folder.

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
// Says that a directory is ours, under a prefix no bucket has. Whoever writes the feature level
// writes this record with it, atomically.
inline constexpr std::string_view kFormatKey =
    "\xff"
    "format";
std::string FormatValue(FeatureLevel level);

// True when the directory holds a RocksDB store, false when it is absent or empty.
absl::StatusOr<bool> LookAtDirectory(rocksdb::Env* env, const std::string& directory);
// Refuses stores with other column families than ours; a store whose creation was cut short may
// still lack the key family.
absl::Status CheckFamilies(const rocksdb::DBOptions& options, const std::string& directory);
// Whether the manifest ends in a record that a crash cut: RocksDB opens the state before it.
// DataLoss when a record is damaged, which RocksDB would take for the same.
absl::StatusOr<bool> IsManifestTorn(rocksdb::Env* env, const std::string& directory);
// RocksDB looks for tables when it opens a store, and for blob files when a value is wanted.
// DataLoss when one is missing or has another size.
absl::Status CheckBlobFiles(rocksdb::DB* db, const Families& families);
// Writes the format record into a new store; checks it in an old one.
absl::Status CheckFormat(rocksdb::DB* db, const Families& families, const std::string& directory);
std::string ParentOf(std::string_view directory);
// Makes the name of a new directory durable.
absl::Status SyncParent(rocksdb::Env* env, const std::string& directory);
// What rocksdb::DB::Open answered, as OpenRocksBackend promises it.
absl::Status OpenError(const std::string& directory, const rocksdb::Status& status);

}  // namespace etcdd::mvcc
