#include "server/daemon/release.h"

#include <string>

#include "absl/functional/bind_front.h"
#include "server/backup/import_etcd.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/version.h"
#include "server/membership/cluster_version.h"
#include "server/start/cluster_release.h"

namespace etcdd::server {

bool DaemonRelease::WaitForPeers() const {
  constexpr absl::Duration kInterval = absl::Milliseconds(200);
  parts_.peers->WaitSaying(kWaitsForRelease, kInterval);
  return !parts_.stop_asked();
}

absl::Status DaemonRelease::AskBeforeTakeOver() {
  if (parts_.config->force_new_cluster) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(const auto cluster, backup::ReadEtcdCluster(*parts_.fs, *parts_.dir));
  ETCDD_RETURN_IF_ERROR(parts_.peers->Listen(parts_.fs, *parts_.config, parts_.clock->Wall()));
  const bool restored = backup::IsFreshlyRestored(*parts_.fs, *parts_.dir);
  ETCDD_ASSIGN_OR_RETURN(taken_over_,
                         ReleaseToTakeOver(*parts_.config, cluster, restored,
                                           absl::bind_front(&DaemonPeers::AskNow, parts_.peers),
                                           [this] { return WaitForPeers(); }));
  return absl::OkStatus();
}

// Beside etcd 3.4 a member never leads, so it must leave those rules to go on alone. Later rules
// stay until the finish: the entries that are not in the storage yet need them.
absl::Status DaemonRelease::LeaveEtcd34() {
  const std::string named = ClusterRelease(*parts_.fs, *parts_.dir).value_or("");
  if (membership::ParseVersion(named) != membership::kEtcd34) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(NoteLogOfEtcd(*parts_.fs, *parts_.dir));
  return SetClusterRelease(*parts_.fs, *parts_.dir, "");
}

absl::StatusOr<std::optional<membership::Release>> DaemonRelease::ToFollow(
    const Bootstrapped& member, const mvcc::View& storage) {
  // Not before the bootstrap, which takes the others out of the log.
  if (member.restarted && parts_.config->force_new_cluster) ETCDD_RETURN_IF_ERROR(LeaveEtcd34());
  if (taken_over_.has_value()) {
    ETCDD_RETURN_IF_ERROR(
        SetClusterRelease(*parts_.fs, *parts_.dir, membership::ReleaseText(*taken_over_)));
  }
  membership::Cluster cluster(member.cluster_id, member.member_id);
  ETCDD_RETURN_IF_ERROR(cluster.Restore(storage));
  ETCDD_ASSIGN_OR_RETURN(const auto release,
                         ReleaseToFollow(*parts_.fs, *parts_.config, cluster, member.restarted,
                                         absl::bind_front(&DaemonPeers::AskNow, parts_.peers),
                                         [this] { return WaitForPeers(); }));
  if (release.has_value() && release->level == membership::kEtcd34) {
    ETCDD_LOG(kWarn,
              "this member is in a cluster of etcd's members, which is experimental; it follows "
              "and votes, but never leads",
              {{"tested-etcd-version", kTestedEtcd34}});
  }
  return release;
}

}  // namespace etcdd::server
