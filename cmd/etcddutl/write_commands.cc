// Commands that make something: restore, export, import.

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <optional>
#include <utility>

#include "cmd/etcddutl/commands.h"
#include "cmd/etcddutl/lowered_view.h"
#include "cmd/etcddutl/restore_options.h"
#include "cmd/etcddutl/restore_target.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/terminal.h"
#include "mvcc/bolt/file_view.h"
#include "mvcc/store/record_facts.h"
#include "server/backup/backup_file.h"
#include "server/backup/interop/import_etcd.h"
#include "server/backup/progress.h"
#include "server/backup/restore.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/datadir/own_dir.h"
#include "server/datadir/reuse_note.h"
#include "server/health/advice.h"

namespace etcdd::utl {
namespace {

backup::Offline Telling(const char* message) {
  backup::Offline offline = ThisMachine();
  offline.progress = backup::LogProgress(*offline.clock, message, {});
  return offline;
}

// 0 if it cannot be read; the restore then says why.
int64_t RevisionOfSnapshot(const std::string& path) {
  std::error_code error;
  if (!std::filesystem::is_regular_file(path, error)) return 0;  // a pipe opens only once
  auto reader = bolt::FileReader::Open(*ThisMachine().fs, path);
  return reader.ok() ? mvcc::LastRevision(bolt::FileView(*std::move(reader))).value_or(0) : 0;
}

// As with etcdutl, the operator chooses the bump.
membership::RevisionReuse ReuseAfterSnapshotRestore(const RestoreFlags& flags) {
  const int64_t restored = std::max<int64_t>(RevisionOfSnapshot(flags.path), 0);
  const uint64_t bump = std::min(flags.bump_revision, static_cast<uint64_t>(INT64_MAX - restored));
  return replay::ReuseAfterRestore({.restored = restored, .disk = OldRevisions(flags)},
                                   restored + static_cast<int64_t>(bump), /*is_given=*/false);
}

}  // namespace

absl::Status SnapshotRestore(const RestoreFlags& flags) {
  if (flags.bump_revision > 0 && !flags.mark_compacted) {
    return absl::InvalidArgumentError(
        "--mark-compacted is required with --bump-revision: clients that watch from a revision "
        "behind the backup must be told that they have missed something");
  }
  if (flags.mark_compacted && flags.bump_revision == 0) {
    return absl::InvalidArgumentError("--mark-compacted needs --bump-revision");
  }
  ChosenMembers members;
  ETCDD_ASSIGN_OR_RETURN(backup::RestoreOptions options,
                         OptionsOf(flags, flags.is_for_service ? &members : nullptr));
  const std::string data_dir = flags.DataDirOrDefault();
  const server::DataDir target(data_dir, flags.wal_dir);
  ETCDD_LOG(kInfo, "restoring snapshot",
            {{"path", flags.path}, {"wal-dir", target.WalDir()}, {"data-dir", data_dir}});
  ETCDD_RETURN_IF_ERROR(ApproveRestore(
      flags.path,
      {flags.mark_compacted ? "Bump the revision, and drop the history before it" : RaiseStep(0)},
      flags));
  options.reuse = ReuseAfterSnapshotRestore(flags);
  if (options.reuse != membership::RevisionReuse::kNone) {
    ETCDD_LOG(kWarn, "the restored cluster may use revisions that clients have seen",
              {{"remedy", server::kRestartClients},
               {"see", server::kPageOnRestoring},
               {"detail", server::ReuseText(options.reuse)}});
  }
  ETCDD_ASSIGN_OR_RETURN(const std::string aside,
                         RestoreFileInto(flags, options, Telling("restoring snapshot").progress));
  for (const std::string& warning : members.warnings) {
    std::fprintf(stderr, "Warning: %s\n", ForTerminal(warning).c_str());
  }
  if (!aside.empty()) ETCDD_LOG(kInfo, "the old data is set aside", {{"path", aside}});
  ETCDD_LOG(kInfo, "restored snapshot",
            {{"path", flags.path}, {"wal-dir", target.WalDir()}, {"data-dir", data_dir}});
  return absl::OkStatus();
}

absl::Status SnapshotExport(const std::string& source_path, const std::string& path,
                            const std::string& target_version, const std::string& wal_dir) {
  const backup::Offline offline = Telling("writing snapshot");
  ETCDD_ASSIGN_OR_RETURN(Source source, OpenSourceWithWal(offline, source_path, wal_dir, path));
  if (source.file_bytes > 0 && !source.has_checksum) {
    ETCDD_LOG(kWarn,
              "the source has no checksum: a changed key or value would not show, and the new "
              "backup's checksum will cover it",
              {{"source", source_path}});
  }
  if (!target_version.empty()) {
    ETCDD_ASSIGN_OR_RETURN(source.view, LowerVersion(std::move(source.view), target_version));
  }
  backup::BackupStream stream(std::move(source.owner), std::move(source.view));
  ETCDD_RETURN_IF_ERROR(backup::SaveBackup(*offline.fs, stream, path, offline.progress));
  ETCDD_LOG(kInfo, "saved snapshot", {{"path", path}, {"bytes", stream.bytes()}});
  return absl::OkStatus();
}

absl::Status Import(const ImportFlags& flags) {
  const server::DataDir from =
      server::FindDataDir(*base::NewPosixFileSystem(), flags.from, flags.from_wal_dir);
  const server::DataDir to(flags.to, flags.to_wal_dir);
  ETCDD_LOG(kInfo, "importing an etcd data directory", {{"from", from.root()}, {"to", to.root()}});
  backup::Offline offline = Telling("importing an etcd data directory");
  const auto fs = base::NewPosixFileSystem(server::HoldDataDir(to));
  offline.fs = fs.get();
  ETCDD_RETURN_IF_ERROR(backup::ImportEtcd(offline, from, to));
  server::WarnIfOwnedByRoot(to);
  ETCDD_LOG(kInfo, "imported an etcd data directory", {{"from", from.root()}, {"to", to.root()}});
  return absl::OkStatus();
}

}  // namespace etcdd::utl
