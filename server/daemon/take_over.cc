#include "server/daemon/take_over.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "server/backup/interop/import_etcd.h"
#include "server/backup/progress.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/datadir/owner.h"
#include "server/datadir/reuse_note.h"
#include "server/health/advice.h"
#include "server/lifecycle/options.h"
#include "server/lifecycle/repair/twin_check.h"
#include "server/start/cluster_release.h"
#include "server/start/force_new_cluster.h"

namespace etcdd::server {
namespace {

// The start makes the file and the directories above it.
absl::Status CheckAuditLogPlace(base::FileSystem& fs, std::string path) {
  if (fs.Exists(path)) return fs.Open(path, base::OpenMode::kCreate).status();
  while (!fs.Exists(path) && base::ParentOf(path) != path) path = base::ParentOf(path);
  return fs.CheckWritable(path);
}

// The start uses these only when it has the converted data.
absl::Status CheckPortsAndFiles(Host& host, const Config& config, ProbeServer* probes) {
  ETCDD_RETURN_IF_ERROR(host.Listen(config));
  probes->Show("this member checks the data of etcd");
  ETCDD_RETURN_IF_ERROR(probes->AwaitListening());
  ETCDD_RETURN_IF_ERROR(NewTokenProvider(config, host.fs(), host.clock(), host.random()).status());
  if (config.audit_log.path.empty()) return absl::OkStatus();
  absl::Status usable = CheckAuditLogPlace(host.fs(), config.audit_log.path);
  if (usable.ok()) return usable;
  return absl::FailedPreconditionError(
      absl::StrCat("cannot use --audit-log-path: ", usable.message()));
}

absl::Status CheckMayRejoin(Host& host, const Config& config, const membership::Cluster& cluster,
                            Owner self) {
  if (cluster.IsRemoved(self.member_id)) {
    return absl::FailedPreconditionError(
        absl::StrCat("member ", base::LogId(self.member_id),
                     " was removed from its cluster, so nothing was converted. Add it anew, with "
                     "an empty data directory (",
                     kPageOnReplacing, ")"));
  }
  const membership::Member* const listed = cluster.member(self.member_id);
  if (listed == nullptr || cluster.members().size() == 1) return absl::OkStatus();
  self.peer_urls = listed->peer_urls;
  return CheckNoTwin(host, config, self);
}

}  // namespace

absl::StatusOr<std::optional<membership::Release>> TakeOverDataDir(
    Host& host, const Config& config, const BackendOpener& open_backend, ProbeServer* probes) {
  const DataDir dir(config.data_dir, config.wal_dir);
  const bool restored = backup::IsFreshlyRestored(host.fs(), dir);
  if (!config.take_over_etcd_data && !restored) return std::nullopt;
  if (host.Locate(dir.EtcdDbFile()).path != base::JoinPath(host.Locate(dir.SnapDir()).path, "db")) {
    return absl::FailedPreconditionError(absl::StrCat(
        dir.EtcdDbFile(), " is a symbolic link, and the new database would not be on its disk. ",
        "Nothing was changed. Link the whole of ", dir.SnapDir(), ", or use `etcddutl import`"));
  }
  ETCDD_ASSIGN_OR_RETURN(const backup::EtcdMember etcd, backup::ReadEtcdMember(host.fs(), dir));
  ETCDD_ASSIGN_OR_RETURN(const auto in_wal, FindOwner(host.fs(), dir));
  ETCDD_RETURN_IF_ERROR(CheckPortsAndFiles(host, config, probes));
  std::optional<membership::Release> release;
  // The database of a restored member may still list the removals of the former cluster.
  if (!config.force_new_cluster) {
    const Owner self = in_wal.value_or(Owner());
    host.peer_client()->Identify({self.cluster_id, self.member_id});
    if (!restored) ETCDD_RETURN_IF_ERROR(CheckMayRejoin(host, config, etcd.cluster, self));
    ETCDD_ASSIGN_OR_RETURN(
        release, ReleaseToTakeOver(config, etcd.cluster, restored, InCluster(self.cluster_id, host),
                                   [&host] { return WaitForRelease(host); }));
  } else if (!restored) {
    ETCDD_RETURN_IF_ERROR(CheckCanForceNewCluster(host.fs(), dir.WalDir(), etcd.log_start,
                                                  etcd.cluster, etcd.applied));
  }
  probes->Show("this member converts the data of etcd");
  const absl::Duration begin = host.clock().Monotonic();
  ETCDD_LOG(kInfo, "taking over an etcd data directory", {{"data-dir", dir.root()}});
  backup::Offline offline;
  offline.fs = &host.fs();
  offline.clock = &host.clock();
  offline.open_backend = open_backend;
  offline.progress = backup::LogProgress(host.clock(), "taking over an etcd data directory",
                                         [&host] { return !host.Wait(absl::ZeroDuration()); });
  ETCDD_RETURN_IF_ERROR(backup::TakeOverEtcd(offline, dir));
  // etcd's tools do not record what they have restored, or how far they have bumped it.
  ETCDD_RETURN_IF_ERROR(NoteRevisionReuse(
      host.fs(), dir, membership::FindRevisionReuse({.may_lack_writes = restored})));
  ETCDD_LOG(kInfo, "took over an etcd data directory",
            {{"data-dir", dir.root()},
             {"former-member-dir", backup::KeptMemberDir(host.fs(), dir)},
             {"took", base::LogDuration(host.clock().Monotonic() - begin)}});
  return release;
}

}  // namespace etcdd::server
