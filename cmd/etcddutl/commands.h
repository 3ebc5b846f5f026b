#pragma once

// What etcddutl can do, each as options and a function. They print to stdout what was asked for;
// progress goes to stderr as log lines.

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/backup/restore.h"

namespace etcdd::utl {

// `form`: simple, json, fields, table.
absl::Status SnapshotStatus(const std::string& path, const std::string& form);
absl::Status HashKv(const std::string& path, int64_t revision, const std::string& form);

// The flags of `etcdutl snapshot restore`.
struct RestoreFlags {
  std::string path;
  std::string data_dir;  // empty: NAME.etcd
  std::string wal_dir;
  std::string name = "default";
  std::string initial_cluster = "default=http://localhost:2380";
  std::string initial_cluster_token = "etcd-cluster";
  std::string peer_urls = "http://localhost:2380";
  bool skip_hash_check = false;
  uint64_t bump_revision = 0;
  bool mark_compacted = false;
  bool set_aside_old_data = false;
  bool is_for_service = false;  // the files go to the service's user
  bool is_list_from_settings = false;  // so `initial_cluster` may be out of date
  bool asks = false;  // before it replaces data
  bool yes = false;
  std::string scratch_parent;  // not empty: a dry run, which restores there and deletes the result

  bool IsDryRun() const { return !scratch_parent.empty(); }
  std::string DataDirOrDefault() const { return data_dir.empty() ? name + ".etcd" : data_dir; }
};
absl::Status SnapshotRestore(const RestoreFlags& flags);

// A backup of `source` (backup, database file, data directory) that etcd of `target_version` takes
// ("3.5"; empty: as it is).
absl::Status SnapshotExport(const std::string& source, const std::string& path,
                            const std::string& target_version, const std::string& wal_dir);

struct ImportFlags {
  std::string from;
  std::string from_wal_dir;
  std::string to;
  std::string to_wal_dir;
};
absl::Status Import(const ImportFlags& flags);

// What etcdutl's `migrate` and `defrag` come to with the data directory of a member of etcdd:
// nothing, or a sentence that says what to use. Errors: the directory holds no such member.
absl::Status Migrate(const std::string& data_dir, const std::string& target_version);
absl::Status Defrag(const std::string& data_dir);

absl::Status DumpWal(const std::string& data_dir, const std::string& wal_dir);

}  // namespace etcdd::utl
