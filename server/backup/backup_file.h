#pragma once

// Backups as files: a database file of etcd, followed by its SHA-256. `etcdctl snapshot save`
// writes them, from etcd and from etcdd.
//
// Thread-safe: no state. Blocks on the disk.

#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/bolt/file_reader.h"
#include "server/backup/backup_stream.h"
#include "server/base/file_system.h"

namespace etcdd::backup {

// Told every MiB or so how far some work is; an error of it ends the work (Cancelled, for example).
using Progress = std::function<absl::Status(uint64_t done_bytes, uint64_t total_bytes)>;

// Opens a backup after checking its hash. `skip_hash_check` is for databases without one, copied
// from a member's directory. FailedPrecondition: there is no hash. DataLoss: it is another one, or
// the database is damaged.
absl::StatusOr<std::unique_ptr<bolt::FileReader>> OpenBackup(base::FileSystem& fs,
                                                             const std::string& path,
                                                             bool skip_hash_check);

struct DatabaseFile {
  std::unique_ptr<bolt::FileReader> reader;
  bool has_checksum = false;  // and it is right
};
// Opens a backup, or a database without a checksum. DataLoss: the checksum is wrong, is partly cut
// off, or has bytes behind it; or the database is cut short. A backup that has lost exactly its
// checksum is a database without one.
absl::StatusOr<DatabaseFile> OpenDatabaseFile(base::FileSystem& fs, const std::string& path);

// Writes a backup: whole and durable under its name, or not there. One that is there is replaced.
absl::Status SaveBackup(base::FileSystem& fs, BackupStream& stream, const std::string& path,
                        const Progress& progress);

}  // namespace etcdd::backup
