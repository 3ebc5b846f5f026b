#pragma once

// Adds a file name to RocksDB's corruption errors, by tracking which file each thread read last.
// RocksDB names neither a corrupt blob file nor a table that it cannot open. Private to this
// folder.
//
// Thread-safe.

#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "rocksdb/file_system.h"
#include "rocksdb/status.h"

namespace etcdd::mvcc {

// Wraps `file`, so that each read records its path and offset for the calling thread.
std::unique_ptr<rocksdb::FSRandomAccessFile> RememberReads(
    std::string path, std::unique_ptr<rocksdb::FSRandomAccessFile> file);

// Returns the text of `status`. If it reports corruption and names no table or blob file, this
// appends the last file read. Requires: `status` comes from a call that this thread has just made.
std::string DescribeError(const rocksdb::Status& status);
// Converts `status` to an absl::Status. Corruption becomes DataLoss with DescribeError's text.
absl::Status ReadStatus(std::string_view what, const rocksdb::Status& status);

}  // namespace etcdd::mvcc
