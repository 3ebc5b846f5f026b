#pragma once

// By the rules of which etcd a member starts (membership/etcd_release.h).
//
// Blocks; runs before the loop does.

#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/membership/cluster.h"
#include "server/membership/etcd_release.h"
#include "server/start/host.h"
#include "server/start/join.h"

namespace etcdd::server {

struct Config;

// Lets some time pass, and tells Activity::kWaitsForRelease meanwhile. When a majority tells that,
// the cluster was stopped as a whole and goes on by etcdd's own rules. False: the process is to
// stop.
using WaitForOthers = absl::FunctionRef<bool()>;
bool WaitForRelease(Host& host);

// The release that the data directory names (ClusterRelease); nullopt: etcdd's own. The name is
// removed once `cluster`, as the storage has it, has risen above it: no entry from before is
// applied again.
//
// A member that restarts asks the others, and keeps their answer, if the name is damaged, or if it
// is missing while the cluster has an older version. In the second case it waits for an answer.
// If nobody runs yet, a restored member keeps the version of its backup.
// FailedPrecondition: the name is damaged and no other member answers, or they run an etcd that
// etcdd cannot work with. Cancelled: `wait` gave up.
absl::StatusOr<std::optional<membership::Release>> ReleaseToFollow(
    base::FileSystem& fs, const Config& config, const membership::Cluster& cluster, bool restarted,
    PeerScope peers, WaitForOthers wait, bool is_restored = false);

// The same for a directory of etcd that is not converted yet. FailedPrecondition also: the cluster
// is being downgraded. `restored`: the directory was just made from a backup, whose downgrade was
// that of another cluster.
absl::StatusOr<std::optional<membership::Release>> ReleaseToTakeOver(
    const Config& config, const membership::Cluster& cluster, bool restored, PeerScope peers,
    WaitForOthers wait);

// ReleaseToFollow for a member whose log is open. `taken_over`: what ReleaseToTakeOver said at this
// start. `is_forced`: a failover has just removed the others. Requires: the data directory is
// locked by this process.
absl::StatusOr<std::optional<membership::Release>> ReleaseAtStart(
    Host& host, const Config& config, const Bootstrapped& member, const mvcc::View& storage,
    const std::optional<membership::Release>& taken_over, bool is_forced);

}  // namespace etcdd::server
