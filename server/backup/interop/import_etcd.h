#pragma once

// The data directory of a member of etcd 3.4 to 3.7 becomes one of etcdd. The member stays who it
// is: same ids, same cluster, same log. Only its database is written anew; the WAL is copied, since
// both write the same format, and what the database does not contain yet is applied from it at the
// first start. Every member of a cluster is imported by itself, while all are stopped.
//
// All functions block, and refuse a directory that a running member uses (its WAL is locked).

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/backup/offline.h"
#include "server/config/data_dir.h"
#include "server/membership/cluster.h"
#include "wal/types.h"

namespace etcdd::backup {

// Makes `to`, which must be absent or empty, from `from`, which stays as it is. Whole or not there,
// as Restore. FailedPrecondition: `from` is not etcd's, or in use, or `to` is in use. DataLoss: a
// file is damaged.
absl::Status ImportEtcd(const Offline& offline, const server::DataDir& from,
                        const server::DataDir& to);

// The same in place. The WAL and all directories stay where they are. KeptMemberDir gets etcd's
// database and a copy of its WAL. After a crash the directory is still etcd's, or FinishTakeOver
// completes the work.
absl::Status TakeOverEtcd(const Offline& offline, const server::DataDir& dir);

// What a directory of etcd records of its member.
struct EtcdMember {
  membership::Cluster cluster;
  wal::SnapshotRecord log_start;
  uint64_t applied = 0;  // the database has the entries up to here
};

// Changes nothing. The errors are ImportEtcd's. It also refuses a WAL with which no member could
// start after the conversion: one that is corrupt, or ends before the database does.
absl::StatusOr<EtcdMember> ReadEtcdMember(base::FileSystem& fs, const server::DataDir& dir);

// Whether a member's directory is as `etcdutl snapshot restore` or `etcdctl snapshot restore`
// leaves it: no member of etcd has run on it yet. False when that cannot be read.
bool IsFreshlyRestored(base::FileSystem& fs, const server::DataDir& dir);

// Where TakeOverEtcd leaves a member directory for etcd: member.etcd, in `member` or on the
// backend's volume.
std::string KeptMemberDir(base::FileSystem& fs, const server::DataDir& dir);

// Ends what a crash of TakeOverEtcd interrupted in its last step, and clears what an earlier
// take-over has left in the way of a restore by etcd's tools. For every start, before the data
// directory is looked at.
absl::Status FinishTakeOver(base::FileSystem& fs, const server::DataDir& dir);

// FailedPrecondition: `member` was deleted beside files that etcdd has set aside. A restore script
// for etcd has then failed, and a new cluster would serve an empty store in place of the backup.
// With `may_join` it leaves a mark instead, so that the member joins a cluster but founds none.
absl::Status CheckNoRestoreWasBlocked(base::FileSystem& fs, const server::DataDir& dir,
                                      bool may_join);

}  // namespace etcdd::backup
