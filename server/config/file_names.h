#pragma once

// The name of every file and directory that etcdd adds to a data directory. The rest is etcd's
// layout:
//
//   member/wal/         the WAL, unless --wal-dir names another place
//   member/snap/*.snap  raft snapshots; *.snap.db are received database snapshots
//   member/snap/db      etcd's database. etcdd puts a directory there, so that etcd does not start
//
// The names are released: every later version must find its files under them.

namespace etcdd::server {

// --- In DATA-DIR/member ---

// Marks the directory as etcdd's, and names its format. It is written before any other file.
inline constexpr char kVersionFileName[] = "etcdd.version";
// Locked while a process uses the directory.
inline constexpr char kLockFileName[] = "etcdd.lock";
// The member id for the next WAL, until that WAL is complete. Without `auto` it only shows that the
// member is meant for a cluster of several.
inline constexpr char kDirectoryIdName[] = "etcdd.id";
// How far a repair has come, until the member votes again; or that the member was removed.
inline constexpr char kDamageNoteName[] = "etcdd.damaged";
// `member` was deleted beside data that is set aside, so a restore script for etcd has failed.
// Until the member has a WAL or that data is gone, it joins a cluster but founds none.
inline constexpr char kBlockedRestoreName[] = "etcdd.blocked-restore";
// Which etcd release's rules apply in a mixed cluster.
inline constexpr char kEtcdClusterName[] = "etcd-cluster";
// Up to which entry etcd wrote the WAL, after an in-place migration.
inline constexpr char kEtcdLogEndName[] = "etcd-log-end";

// --- In DATA-DIR/member/snap ---

// The database. A later one has a suffix (server/config/backend_dir.h).
inline constexpr char kDatabaseName[] = "etcdd.db";
// Records how far the WAL was synced, so that a start notices a truncated or missing WAL.
inline constexpr char kWalEndName[] = "wal-end";
// The files are incomplete: a founding or a restore is under way.
inline constexpr char kUnfinishedMarkName[] = "member.unfinished";
// Marks restored files until the member has served from them. No repair may replace such files.
inline constexpr char kRestoredMarkName[] = "etcdd.restored";
// Which member has served from these files, and at which paths (owner.h).
inline constexpr char kOwnerFileName[] = "etcdd.owner";
// The cluster's bootstrap id (bootstrap_id_file.h).
inline constexpr char kBootstrapIdName[] = "etcdd.bootstrap";
// Marks that a start has already seen --force-new-cluster, so that later starts with `auto` ignore
// the flag. A start without the flag removes the mark.
inline constexpr char kNoForceMarkName[] = "etcdd.no-force";
// The last failover of this member, and how far it has come.
inline constexpr char kFailoverRecordName[] = "etcdd.failover";
// The cluster may use revisions that clients have seen (reuse_note.h).
inline constexpr char kReuseNoteName[] = "etcdd.revisions";
// The member's cluster was created empty and has met the cluster that it came from (yield_mark.h).
inline constexpr char kYieldMarkName[] = "etcdd.yielded";
// How old the revisions are, for the early compaction (daemon/history_file.h).
inline constexpr char kAgesFileName[] = "etcdd.ages";
// Space that a start frees on a full disk, if the WAL is on another one.
inline constexpr char kStartSpaceName[] = "etcdd.start-space";
// Which timeline of the archive the files belong to.
inline constexpr char kTimelineFileName[] = "etcdd.timeline";

// --- Directories beside DATA-DIR/member, or on its volume (aside_dir.h) ---

// etcd's files after an in-place migration.
inline constexpr char kKeptMemberName[] = "member.etcd";
// The temporary name of member.etcd while files are moved into it.
inline constexpr char kKeptDraftName[] = "member.etcd.tmp";
// The converted files of an in-place migration that an earlier release did not finish.
inline constexpr char kConvertedMemberName[] = "member.etcdd";
// The files from before the member was removed and added again.
inline constexpr char kRemovedMemberName[] = "member.removed";
// With a number: a cluster of one that never took a write.
inline constexpr char kUnusedMemberPrefix[] = "member.unused.";
// With a number: the files that a restore has replaced, or `etcddutl set-aside` has moved.
inline constexpr char kReplacedMemberPrefix[] = "member.replaced.";
// The temporary name of member.replaced.N while files are moved into it.
inline constexpr char kReplacedDraftName[] = "member.replacing";
// The restored files, until they replace the member's (set_aside.h).
inline constexpr char kNewMemberName[] = "member.new";
// A data directory that etcddutl is filling.
inline constexpr char kDraftName[] = "draft";
// Where a restore test restores the backup.
inline constexpr char kBackupScratchName[] = "backup-scratch";

}  // namespace etcdd::server
