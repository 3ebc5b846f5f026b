#pragma once

// A backup, a database file of etcd, or the data directory of a member of etcdd that does not run:
// whatever a command is pointed at, as one view.

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "server/backup/offline.h"

namespace etcdd::utl {

// The world of a command: the machine's disk and clock, RocksDB.
backup::Offline ThisMachine();

struct Source {
  std::shared_ptr<const void> owner;  // outlives the view
  std::unique_ptr<const mvcc::View> view;
  uint64_t file_bytes = 0;  // of the database in a file; 0 for a directory
  bool has_checksum = false;
};

inline constexpr char kSaveFromRunningMember[] = "to back it up use `etcdctl snapshot save`";

// FailedPrecondition: a member runs on the directory, or its log holds entries that its database
// does not contain yet. DataLoss: a file is damaged (backup::OpenDatabaseFile).
// `if_running` is the remedy in the error for the directory of a running member.
absl::StatusOr<Source> OpenSource(
    const backup::Offline& offline, const std::string& path,
    const char* if_running = kSaveFromRunningMember);

// The same, but it applies such entries to a temporary copy of the database, beside the file
// `scratch_beside`. `wal_dir` may be empty.
absl::StatusOr<Source> OpenSourceWithWal(const backup::Offline& offline, const std::string& path,
                                         const std::string& wal_dir,
                                         const std::string& scratch_beside);

}  // namespace etcdd::utl
