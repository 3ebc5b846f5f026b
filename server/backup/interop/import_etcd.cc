#include "server/backup/interop/import_etcd.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "mvcc/bolt/file_view.h"
#include "proto/wal_metadata.pb.h"
#include "raft/conf_change.h"
#include "raft/types.h"
#include "server/backup/data_dir_draft.h"
#include "server/backup/interop/etcd_members.h"
#include "server/backup/interop/newer_etcd.h"
#include "server/backup/new_members.h"
#include "server/base/coding.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/file_names.h"
#include "server/datadir/aside_dir.h"
#include "server/datadir/set_aside.h"
#include "server/health/advice.h"
#include "server/start/bootstrap.h"
#include "server/start/downgrade_in_log.h"
#include "snap/db_file.h"
#include "snap/snapshot_file.h"
#include "wal/segment.h"
#include "wal/wal.h"
#include "wal/whole_append.h"

namespace etcdd::backup {
namespace {

using base::JoinPath;
using server::DataDir;

// etcd's files are collected under this name during a take-over.
using server::kKeptDraftName;

// Renaming etcd's database to this commits a take-over. Moving it away completes it.
std::string TakenDbFile(const DataDir& dir) { return dir.EtcdDbFile() + ".taken-over"; }

// Earlier releases built a complete member directory here, and then renamed it.
std::string ReadyMemberDir(const DataDir& dir) {
  return JoinPath(dir.root(), server::kConvertedMemberName);
}

bool HasOwnWalDir(const DataDir& dir) { return dir.WalDir() != JoinPath(dir.MemberDir(), "wal"); }

// A restore script for etcd deletes `member`, and needs the data directory empty then.
std::string InMemberDir(base::FileSystem& fs, const DataDir& dir, const std::string& name) {
  const std::string path = AsideDir(fs, dir, name);
  const bool is_new_beside = path == JoinPath(dir.root(), name) && !fs.Exists(path);
  return is_new_beside ? JoinPath(dir.MemberDir(), name) : path;
}

absl::Status CopyFile(base::FileSystem& fs, const std::string& from, const std::string& to) {
  ETCDD_ASSIGN_OR_RETURN(auto source, fs.Open(from, base::OpenMode::kRead));
  return base::CopyFile(fs, *source, to);
}

// What a member that etcd ran consists of, held so that no etcd starts on it meanwhile.
struct Source {
  wal::SnapshotRecord mark;  // the newest; the log is needed from here on
  std::vector<wal::SegmentName> segments;
  std::vector<wal::Segment> locked;
  std::unique_ptr<bolt::FileView> database;
};

absl::StatusOr<uint64_t> ConsistentIndex(const mvcc::View& view) {
  const auto bytes = view.Get(mvcc::Bucket::kMeta, server::kConsistentIndexKey);
  if (absl::IsNotFound(bytes.status())) return uint64_t{0};
  ETCDD_RETURN_IF_ERROR(bytes.status());
  if (bytes->size() == 8) return base::ReadBigEndian64(bytes->data());
  return absl::DataLossError("the database's consistent_index is not 8 bytes long");
}

absl::StatusOr<std::unique_ptr<bolt::FileView>> OpenDatabase(base::FileSystem& fs,
                                                             const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(DatabaseFile file, OpenDatabaseFile(fs, path));
  return std::make_unique<bolt::FileView>(std::move(file.reader), bolt::OwnBuckets::kHidden);
}

// The database, or the one that the leader sent and etcd did not get to use (snap-format.md 4).
absl::StatusOr<std::unique_ptr<bolt::FileView>> FindDatabase(base::FileSystem& fs,
                                                             const DataDir& dir,
                                                             uint64_t snapshot_index) {
  ETCDD_ASSIGN_OR_RETURN(auto database, OpenDatabase(fs, dir.EtcdDbFile()));
  ETCDD_ASSIGN_OR_RETURN(const uint64_t index, ConsistentIndex(*database));
  if (index >= snapshot_index) return database;
  const std::string received = snap::DbFiles(fs, dir.SnapDir()).PathOf(snapshot_index);
  if (fs.Exists(received)) return OpenDatabase(fs, received);
  return absl::FailedPreconditionError(
      absl::StrCat("database file (", dir.EtcdDbFile(), " index ", index,
                   ") does not match with snapshot (index ", snapshot_index,
                   "): etcd itself would not start from this directory"));
}

// The ways on for a member that has its database, but no usable WAL.
std::string WaysWithoutLog(const DataDir& dir) {
  return absl::StrCat(
      "the other members have a quorum, replace this member (docs/membership.md). Otherwise "
      "recover from a member whose WAL is whole. If there is none, the last writes may be lost: "
      "restore ",
      dir.EtcdDbFile(), " as a snapshot file, with etcddutl's --skip-hash-check (",
      server::kPageOnRestoring, ")");
}

absl::Status UnusableLog(const DataDir& dir, absl::string_view cause) {
  return absl::DataLossError(
      absl::StrCat(cause, ", so nothing was converted. If ", WaysWithoutLog(dir)));
}

absl::StatusOr<Source> OpenSource(base::FileSystem& fs, const DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(const server::DataDirFindings findings, InspectDataDir(fs, dir));
  if (findings.kind != server::DataDirKind::kEtcd) {
    return absl::FailedPreconditionError(
        absl::StrCat(dir.root(), " is no data directory of etcd: there is no ", dir.EtcdDbFile()));
  }
  if (!wal::Wal::Exists(fs, dir.WalDir())) {
    return absl::FailedPreconditionError(absl::StrCat(
        "there is no WAL in ", dir.WalDir(),
        ". If it is elsewhere, name its directory. If it is lost and ", WaysWithoutLog(dir)));
  }
  Source source;
  const auto marks = wal::ValidSnapshotRecords(fs, dir.WalDir());
  if (absl::IsDataLoss(marks.status())) return UnusableLog(dir, marks.status().message());
  ETCDD_RETURN_IF_ERROR(marks.status());
  if (!marks->empty()) source.mark = marks->back();
  ETCDD_ASSIGN_OR_RETURN(auto all, wal::ListSegments(fs, dir.WalDir()));
  ETCDD_ASSIGN_OR_RETURN(source.segments,
                         wal::SelectSegments(dir.WalDir(), std::move(all), source.mark.index));
  ETCDD_ASSIGN_OR_RETURN(source.locked, wal::OpenSegments(fs, dir.WalDir(), source.segments,
                                                          wal::SegmentAccess::kAppend));
  ETCDD_ASSIGN_OR_RETURN(source.database, FindDatabase(fs, dir, source.mark.index));
  ETCDD_ASSIGN_OR_RETURN(const uint64_t applied, ConsistentIndex(*source.database));
  ETCDD_RETURN_IF_ERROR(
      CheckDirectoryVersion(*source.database, applied, fs, dir.WalDir(), source.mark));
  return source;
}

// The segments that are needed.
absl::Status CopyLog(base::FileSystem& fs, const Source& source, const std::string& from,
                     const std::string& to) {
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, to));
  for (const wal::SegmentName& segment : source.segments) {
    const std::string name = wal::FormatSegmentName(segment);
    ETCDD_RETURN_IF_ERROR(CopyFile(fs, JoinPath(from, name), JoinPath(to, name)));
  }
  return fs.SyncDir(to);
}

// The raft snapshot that the mark is of; etcd's tools want it beside the log.
absl::Status CopySnapshotFile(base::FileSystem& fs, const Source& source, const DataDir& from,
                              const std::string& snap_dir) {
  if (source.mark.index == 0) return absl::OkStatus();
  const std::string name = snap::FormatSnapshotName({source.mark.term, source.mark.index});
  const std::string path = JoinPath(from.SnapDir(), name);
  if (!fs.Exists(path)) return absl::OkStatus();
  return CopyFile(fs, path, JoinPath(snap_dir, name));
}

// Of a log that holds nothing but how members join. `etcdctl snapshot restore` of 3.4 leaves those
// of the old cluster in the database.
absl::StatusOr<std::vector<membership::Member>> MembersOfLog(base::FileSystem& fs,
                                                             const DataDir& dir) {
  std::vector<membership::Member> members;
  absl::Status status;
  const auto visit = [&](const wal::EntryView& entry, const wal::Place&) {
    const auto change = raft::DecodeConfChange(entry.data);
    status.Update(change.status());
    if (!change.ok()) return;
    auto member = membership::MemberFromJson(change->context.view());
    status.Update(member.status());
    if (member.ok()) members.push_back(*std::move(member));
  };
  ETCDD_RETURN_IF_ERROR(wal::ReadLog(fs, dir.WalDir(), {}, visit).status());
  ETCDD_RETURN_IF_ERROR(status);
  return members;
}

// Older patches of 3.5 keep in the database what members once were.
absl::Status CorrectMembers(base::FileSystem& fs, const DataDir& from, mvcc::Backend& backend) {
  const std::unique_ptr<const mvcc::View> old = backend.NewView();
  ETCDD_ASSIGN_OR_RETURN(const bool may_be_old, MayHaveOldMembers(*old));
  if (!may_be_old) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(const uint64_t applied, ConsistentIndex(*old));
  ETCDD_ASSIGN_OR_RETURN(const auto members, MembersAt(fs, from, applied));
  if (members.empty()) return absl::OkStatus();  // the log has yet to tell
  const std::unique_ptr<mvcc::Batch> batch = backend.NewBatch();
  ETCDD_RETURN_IF_ERROR(
      old->Scan(mvcc::Bucket::kMembers, "", "", [&](std::string_view key, std::string_view) {
        batch->Delete(mvcc::Bucket::kMembers, key);
        return true;
      }));
  for (const membership::Member& member : members) {
    batch->Put(mvcc::Bucket::kMembers, base::LogId(member.id), membership::MemberToJson(member));
  }
  return backend.Write(*batch);
}

// Members are imported one by one, and one of several must not differ from the others: only their
// leader can cancel their downgrade. `wal_dir` has the copy of the log.
absl::Status EndDowngrade(base::FileSystem& fs, const Source& source, const std::string& wal_dir) {
  membership::Cluster cluster(0, 0);
  ETCDD_RETURN_IF_ERROR(cluster.Restore(*source.database));
  ETCDD_ASSIGN_OR_RETURN(const uint64_t applied, ConsistentIndex(*source.database));
  server::DowngradeInLog downgrade(cluster, applied);
  uint64_t term = source.mark.term;
  const auto visit = [&](const wal::EntryView& entry, const wal::Place&) {
    downgrade.Take(entry);
    term = std::max(term, entry.term);
  };
  ETCDD_ASSIGN_OR_RETURN(const wal::Summary log, wal::ReadLog(fs, wal_dir, source.mark, visit));
  if (!downgrade.IsEnabledAt(log.last_index)) return absl::OkStatus();
  const wal::HardState& state = log.hard_state;
  const bool is_whole = log.last_index >= std::max(applied, state.commit) && state.term >= term;
  etcdserverpb::Metadata ids;
  if (!is_whole || !ids.ParseFromString(log.metadata) || !downgrade.KnowsOnly(ids.nodeid())) {
    ETCDD_LOG(kWarn,
              "the cluster is being downgraded, and no member can join it; once it runs, end that "
              "with `etcdctl downgrade cancel`");
    return absl::OkStatus();
  }
  const base::Bytes cancel = server::CancelOfDowngrade();
  return wal::AppendWhole(fs, wal_dir, log, state,
                          {{0, state.term, log.last_index + 1, cancel.view()}});
}

absl::Status Convert(const Offline& offline, const Source& source, const DataDir& from,
                     const std::string& backend_dir) {
  const auto amend = [&](mvcc::Backend& backend) -> absl::Status {
    const std::unique_ptr<mvcc::Batch> batch = backend.NewBatch();
    if (IsFreshlyRestored(*offline.fs, from)) {
      ETCDD_ASSIGN_OR_RETURN(const auto members, MembersOfLog(*offline.fs, from));
      ETCDD_RETURN_IF_ERROR(ReplaceMembers(*backend.NewView(), members, *batch));
    } else {
      ETCDD_RETURN_IF_ERROR(CorrectMembers(*offline.fs, from, backend));
      batch->Delete(mvcc::Bucket::kCluster, membership::kReplacedEtcdKey);
    }
    return backend.Write(*batch);
  };
  return MakeBackend(offline, *source.database, backend_dir, amend);
}

// The part of a take-over that leaves etcd's files as they are.
absl::Status PrepareTakeOver(const Offline& offline, const Source& source, const DataDir& dir,
                             const std::string& kept, const std::string& backend_dir) {
  base::FileSystem& fs = *offline.fs;
  ETCDD_RETURN_IF_ERROR(fs.CheckWritable(dir.MemberDir()));
  ETCDD_RETURN_IF_ERROR(fs.CheckWritable(dir.WalDir()));
  const std::string kept_snap = JoinPath(kept, "snap");
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, kept_snap));
  ETCDD_RETURN_IF_ERROR(Convert(offline, source, dir, backend_dir));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(base::ParentOf(backend_dir)));
  ETCDD_RETURN_IF_ERROR(CopySnapshotFile(fs, source, dir, kept_snap));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(kept_snap));
  return CopyLog(fs, source, dir.WalDir(), JoinPath(kept, "wal"));
}

absl::Status RenameIfPresent(base::FileSystem& fs, const std::string& from, const std::string& to) {
  if (fs.Exists(from)) ETCDD_RETURN_IF_ERROR(fs.Rename(from, to));
  return fs.SyncDir(base::ParentOf(to));
}

// The part after the commit. Each step can be repeated.
absl::Status CompleteTakeOver(base::FileSystem& fs, const DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(const auto lock, TryLockDataDir(fs, dir));
  if (lock == nullptr) return absl::UnavailableError("another process has the data directory");
  const absl::Status blocked = fs.CreateDirs(dir.EtcdDbFile());
  if (!blocked.ok() && absl::IsNotFound(fs.List(dir.EtcdDbFile()).status()) &&
      fs.Exists(dir.EtcdDbFile())) {
    return absl::FailedPreconditionError(absl::StrCat(
        "etcd was started during an interrupted take-over, and made a new ", dir.EtcdDbFile(),
        ". If etcd served, remove ", TakenDbFile(dir), "; otherwise remove the new file"));
  }
  ETCDD_RETURN_IF_ERROR(blocked);
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(dir.SnapDir()));
  const std::string home = server::BackendHome(fs, dir.SnapDir());
  ETCDD_RETURN_IF_ERROR(
      RenameIfPresent(fs, server::BackendDraftPath(home, 0), server::BackendDirPath(home, 0)));
  ETCDD_RETURN_IF_ERROR(server::NoteLogOfEtcd(fs, dir));
  ETCDD_RETURN_IF_ERROR(InitDataDir(fs, dir));
  const std::string kept = KeptMemberDir(fs, dir);
  ETCDD_RETURN_IF_ERROR(RenameIfPresent(fs, InMemberDir(fs, dir, kKeptDraftName), kept));
  const std::string kept_snap = JoinPath(kept, "snap");
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, kept_snap));
  ETCDD_ASSIGN_OR_RETURN(const auto names, fs.List(dir.SnapDir()));
  for (const std::string& name : names) {
    if (!name.ends_with(".snap.db")) continue;  // these are in etcd's format
    ETCDD_RETURN_IF_ERROR(
        base::MoveFile(fs, JoinPath(dir.SnapDir(), name), JoinPath(kept_snap, name)));
  }
  return base::MoveFile(fs, TakenDbFile(dir), JoinPath(kept_snap, "db"));
}

// Releases up to 1.2 kept etcd's files beside `member`. With volumes they stay there, where
// hidden_files.h looks for them.
absl::Status MoveKeptFilesIntoMember(base::FileSystem& fs, const DataDir& dir) {
  const std::string beside = JoinPath(dir.root(), server::kKeptMemberName);
  if (KeptMemberDir(fs, dir) != beside || !fs.Exists(JoinPath(beside, "snap/db")) ||
      !wal::Wal::Exists(fs, JoinPath(beside, "wal"))) {
    return absl::OkStatus();
  }
  for (const std::string& top : {beside, dir.MemberDir()}) {
    for (const std::string& path : {top, JoinPath(top, "snap"), JoinPath(top, "wal")}) {
      if (base::IsVolume(fs, path)) return absl::OkStatus();
    }
  }
  const std::string inside = JoinPath(dir.MemberDir(), server::kKeptMemberName);
  if (const absl::Status moved = fs.Rename(beside, inside); !moved.ok()) {
    ETCDD_LOG(kWarn, "failed to move etcd's old files; remove them before a restore with etcdutl",
              {{"path", beside}, base::LogField(moved)});
    return absl::OkStatus();
  }
  ETCDD_LOG(kInfo, "moved etcd's old files", {{"from", beside}, {"to", inside}});
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(dir.MemberDir()));
  return fs.SyncDir(dir.root());
}

// A script may have replaced only `snap` and `wal`. The files beside them describe the former data.
absl::Status MakeWayForRestoredFiles(base::FileSystem& fs, const DataDir& dir) {
  if (!fs.Exists(dir.EtcdDbFile()) || !absl::IsNotFound(fs.List(dir.EtcdDbFile()).status())) {
    return absl::OkStatus();
  }
  ETCDD_ASSIGN_OR_RETURN(const auto backend, server::CurrentBackendDir(fs, dir.SnapDir()));
  // An empty mount point among the kept files shows that a volume hides newer data.
  const std::string beside = JoinPath(dir.root(), server::kKeptMemberName);
  const bool is_hidden =
      fs.Exists(dir.VersionFile()) && fs.Exists(beside) && !fs.Exists(JoinPath(beside, "snap/db"));
  if (backend.exists || is_hidden || !IsFreshlyRestored(fs, dir)) return absl::OkStatus();
  for (const char* name :
       {server::kEtcdClusterName, server::kEtcdLogEndName, server::kDamageNoteName,
        server::kDirectoryIdName, server::kVersionFileName}) {
    const std::string path = JoinPath(dir.MemberDir(), name);
    if (fs.Exists(path)) ETCDD_RETURN_IF_ERROR(base::RemoveDurably(fs, path));
  }
  ETCDD_RETURN_IF_ERROR(MoveKeptFilesIntoMember(fs, dir));
  const std::string kept = KeptMemberDir(fs, dir);
  if (!fs.Exists(kept)) return absl::OkStatus();
  std::string aside = kept;
  for (int number = 1; fs.Exists(aside); ++number) {
    aside = JoinPath(base::ParentOf(kept), absl::StrCat(server::kReplacedMemberPrefix, number));
  }
  ETCDD_LOG(kInfo, "moved etcd's old files", {{"from", kept}, {"to", aside}});
  return RenameIfPresent(fs, kept, aside);
}

}  // namespace

absl::Status ImportEtcd(const Offline& offline, const DataDir& from, const DataDir& to) {
  base::FileSystem& fs = *offline.fs;
  ETCDD_ASSIGN_OR_RETURN(const Source source, OpenSource(fs, from));
  ETCDD_ASSIGN_OR_RETURN(DataDirDraft draft, DataDirDraft::Begin(fs, to));
  absl::Status status = Convert(offline, source, from, draft.BackendDir());
  if (status.ok()) status = server::NoteLogOfEtcd(fs, draft.dir());
  if (status.ok()) status = CopySnapshotFile(fs, source, from, draft.dir().SnapDir());
  if (status.ok()) status = CopyLog(fs, source, from.WalDir(), draft.dir().WalDir());
  if (status.ok() && !IsFreshlyRestored(fs, from)) {
    status = EndDowngrade(fs, source, draft.dir().WalDir());
  }
  if (status.ok()) status = draft.Publish();
  if (!status.ok()) draft.Abandon();
  return status;
}

absl::Status TakeOverEtcd(const Offline& offline, const DataDir& dir) {
  base::FileSystem& fs = *offline.fs;
  const std::string kept = KeptMemberDir(fs, dir);
  if (fs.Exists(kept)) {
    return absl::FailedPreconditionError(absl::StrCat(
        kept, " is there already, from an earlier take-over: move it away or remove it"));
  }
  const std::string usual_wal_dir = JoinPath(dir.MemberDir(), "wal");
  if (HasOwnWalDir(dir) && wal::Wal::Exists(fs, usual_wal_dir)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "there is a log in ", dir.WalDir(), " and one in ", usual_wal_dir, ": leave --wal-dir out ",
        "if they are the same, or move away the one that is not in use"));
  }
  ETCDD_ASSIGN_OR_RETURN(const Source source, OpenSource(fs, dir));
  ETCDD_ASSIGN_OR_RETURN(const auto backend, server::CurrentBackendDir(fs, dir.SnapDir()));
  if (backend.exists) {
    return absl::FailedPreconditionError(
        absl::StrCat("there is a database of etcd in ", dir.EtcdDbFile(), " and one of etcdd in ",
                     backend.path, ": move away the one that is not in use"));
  }
  const std::string kept_draft = InMemberDir(fs, dir, kKeptDraftName);
  const std::string backend_draft = server::BackendDraftPath(base::ParentOf(backend.path), 0);
  const auto remove_drafts = [&] {
    absl::Status removed;
    for (const std::string& path : {kept_draft, backend_draft, ReadyMemberDir(dir),
                                    JoinPath(dir.root(), server::kDraftName)}) {
      removed.Update(fs.RemoveTree(path));
    }
    return removed;
  };
  // etcd may have run since an interrupted try.
  ETCDD_RETURN_IF_ERROR(remove_drafts());
  absl::Status status = PrepareTakeOver(offline, source, dir, kept_draft, backend_draft);
  if (status.ok()) status = fs.Rename(dir.EtcdDbFile(), TakenDbFile(dir));
  if (status.ok()) return CompleteTakeOver(fs, dir);
  if (fs.Exists(dir.EtcdDbFile())) status.Update(remove_drafts());
  return status;
}

absl::StatusOr<EtcdMember> ReadEtcdMember(base::FileSystem& fs, const DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(Source source, OpenSource(fs, dir));
  const auto log = wal::ReadLog(fs, dir.WalDir(), source.mark, wal::IgnoreEntries);
  if (absl::IsDataLoss(log.status())) return UnusableLog(dir, log.status().message());
  ETCDD_RETURN_IF_ERROR(log.status());
  etcdserverpb::Metadata ids;
  if (!ids.ParseFromString(log->metadata) || ids.nodeid() == 0) {
    return UnusableLog(dir,
                       absl::StrCat("the WAL in ", dir.WalDir(), " names no member it belongs to"));
  }
  std::unique_ptr<const mvcc::View> view = std::move(source.database);
  ETCDD_ASSIGN_OR_RETURN(const uint64_t applied, ConsistentIndex(*view));
  if (const uint64_t needed = std::max(applied, log->hard_state.commit); log->last_index < needed) {
    return UnusableLog(dir, absl::StrCat("the WAL in ", dir.WalDir(), " ends at index ",
                                         log->last_index, ", but etcd had reached index ", needed));
  }
  ETCDD_ASSIGN_OR_RETURN(const bool may_be_old, MayHaveOldMembers(*view));
  std::vector<membership::Member> members;
  if (IsFreshlyRestored(fs, dir)) {
    ETCDD_ASSIGN_OR_RETURN(members, MembersOfLog(fs, dir));
  } else if (may_be_old) {
    ETCDD_ASSIGN_OR_RETURN(members, MembersAt(fs, dir, applied));
  }
  if (!members.empty()) view = WithMembers(std::move(view), members);
  membership::Cluster cluster(ids.clusterid(), ids.nodeid());
  ETCDD_RETURN_IF_ERROR(cluster.Restore(*view));
  return EtcdMember{std::move(cluster), source.mark, applied};
}

bool IsFreshlyRestored(base::FileSystem& fs, const DataDir& dir) {
  if (!wal::Wal::Exists(fs, dir.WalDir())) return false;
  // One file, in which the members join in the first term, and the snapshot of that. Whoever runs
  // votes or writes an entry first.
  const auto segments = wal::ListSegments(fs, dir.WalDir());
  if (!segments.ok() || segments->size() != 1) return false;
  const auto mark = wal::NewestSnapshotRecord(fs, dir.WalDir());
  if (!mark.ok() || mark->index == 0 || mark->term != 1) return false;
  bool members_alone = true;
  const auto visit = [&members_alone](const wal::EntryView& entry, const wal::Place&) {
    members_alone = members_alone && entry.term == 1 &&
                    entry.type == static_cast<int32_t>(raft::EntryType::kConfChange);
  };
  const auto log = wal::ReadLog(fs, dir.WalDir(), {}, visit);
  return log.ok() && members_alone && log->hard_state.term == 1 && log->last_index == mark->index;
}

std::string KeptMemberDir(base::FileSystem& fs, const DataDir& dir) {
  return InMemberDir(fs, dir, server::kKeptMemberName);
}

absl::Status FinishTakeOver(base::FileSystem& fs, const DataDir& dir) {
  const bool has_member = fs.Exists(dir.MemberDir());
  if (!fs.Exists(has_member ? TakenDbFile(dir) : ReadyMemberDir(dir))) {
    ETCDD_RETURN_IF_ERROR(MakeWayForRestoredFiles(fs, dir));
    // Until that file exists, the place of the kept files is the only sign of a take-over.
    return fs.Exists(dir.EtcdLogEndFile()) ? MoveKeptFilesIntoMember(fs, dir) : absl::OkStatus();
  }
  ETCDD_LOG(kInfo, "finishing an interrupted take-over of an etcd data directory",
            {{"data-dir", dir.root()}});
  return has_member ? CompleteTakeOver(fs, dir)
                    : RenameIfPresent(fs, ReadyMemberDir(dir), dir.MemberDir());
}

absl::Status CheckNoRestoreWasBlocked(base::FileSystem& fs, const DataDir& dir, bool may_join) {
  if (fs.Exists(dir.MemberDir())) return absl::OkStatus();
  const std::vector<std::string> aside = server::SetAsideDirs(fs, dir);
  if (aside.empty()) return absl::OkStatus();
  if (may_join) {
    ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, dir.MemberDir()));
    return base::WriteDurably(fs, server::BlockedRestorePath(dir), "");
  }
  return absl::FailedPreconditionError(absl::StrCat(
      dir.MemberDir(), " is gone, and old data is set aside in ", aside.front(),
      ". etcd's etcdutl refuses to restore beside that. Move it out of the data directory; then "
      "restore again, or start the member to create an empty cluster"));
}

}  // namespace etcdd::backup
