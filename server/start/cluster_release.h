#pragma once

// Determines at start which etcd release this member emulates (membership/etcd_release.h).
//
// Blocks; runs before the loop does.

#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/membership/cluster.h"
#include "server/membership/etcd_release.h"
#include "server/membership/replaced_etcd.h"
#include "server/start/host.h"
#include "server/start/join.h"

namespace etcdd::server {

struct Config;

// Waits briefly, and answers peers with Activity::kWaitsForRelease meanwhile. If a majority answers
// so, the whole cluster was stopped, and it continues under etcdd's own rules. Returns false if the
// process must stop.
using WaitForOthers = absl::FunctionRef<bool()>;
bool WaitForRelease(Host& host);

// Returns the release recorded in the data directory (ClusterRelease); nullopt: etcdd's own rules.
// Deletes the record once the stored `cluster` has a higher version or has finished its migration,
// because no earlier entry is applied again.
//
// A restarting member asks its peers and records their release if the record is damaged, or if it
// is missing and the cluster version is below 3.7. In the second case it waits for an answer. If no
// peer runs yet, a restored member keeps the version of its backup. FailedPrecondition: the record
// is damaged and no peer answers, or the peers run an unsupported etcd. Cancelled: `wait` returned
// false.
absl::StatusOr<std::optional<membership::Release>> ReleaseToFollow(
    base::FileSystem& fs, const Config& config, const membership::Cluster& cluster, bool restarted,
    PeerScope peers, WaitForOthers wait, bool is_restored = false);

// Returns the release for an etcd data directory that is about to be converted. Also fails with
// FailedPrecondition during a downgrade, unless the directory was just `restored` from a backup:
// that downgrade belonged to another cluster.
absl::StatusOr<std::optional<membership::Release>> ReleaseToTakeOver(
    const Config& config, const membership::Cluster& cluster, bool restored, PeerScope peers,
    WaitForOthers wait);

struct FoundReleases {
  std::optional<membership::Release> joined;  // the result of ReleaseToFollow
  std::optional<membership::ReplacedEtcd> replaced;
};

// Calls ReleaseToFollow once the member's log is open. `taken_over` is the result of
// ReleaseToTakeOver at this start. `is_forced`: a failover has just removed the other members.
// Requires: this process has locked the data directory.
absl::StatusOr<FoundReleases> ReleaseAtStart(Host& host, const Config& config,
                                             const Bootstrapped& member, const mvcc::View& storage,
                                             const std::optional<membership::Release>& taken_over,
                                             bool is_forced);

}  // namespace etcdd::server
