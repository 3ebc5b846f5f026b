#pragma once

// A read-only RocksDB environment, for inspecting a corrupt database. It refuses to create, write,
// rename, lock or remove files, and can supply a manifest from memory. Private to this folder.

#include <memory>
#include <string>

#include "rocksdb/env.h"
#include "rocksdb/options.h"

namespace etcdd::mvcc {

// Unless `manifest` is empty, RocksDB reads it instead of the manifest in `directory`.
std::unique_ptr<rocksdb::Env> SealedEnv(const std::string& directory, std::string manifest);

// Writes no info log, which RocksDB would put beside the data.
std::shared_ptr<rocksdb::Logger> SilentLog();

}  // namespace etcdd::mvcc
