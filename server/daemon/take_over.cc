#include "server/daemon/take_over.h"

#include "absl/strings/str_cat.h"
#include "server/backup/interop/import_etcd.h"
#include "server/backup/progress.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/datadir/owner.h"
#include "server/datadir/reuse_note.h"
#include "server/start/cluster_release.h"

namespace etcdd::server {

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
  std::optional<membership::Release> release;
  if (!config.force_new_cluster) {
    ETCDD_ASSIGN_OR_RETURN(const auto cluster, backup::ReadEtcdCluster(host.fs(), dir));
    ETCDD_RETURN_IF_ERROR(host.Listen(config));
    ETCDD_ASSIGN_OR_RETURN(const auto in_wal, FindOwner(host.fs(), dir));
    const Owner self = in_wal.value_or(Owner());
    host.peer_client()->Identify({self.cluster_id, self.member_id});
    ETCDD_ASSIGN_OR_RETURN(
        release, ReleaseToTakeOver(config, cluster, restored, InCluster(self.cluster_id, host),
                                   [&host] { return WaitForRelease(host); }));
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
