#pragma once

// By the rules of which etcd a member starts (membership/etcd_release.h).
//
// Blocks; runs before the server's strand does.

#include <optional>

#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/config.h"
#include "server/membership/cluster.h"
#include "server/membership/etcd_release.h"
#include "server/start/join.h"

namespace etcdd::server {

// The release that the data directory names (ClusterRelease); nullopt: etcdd's own. The name is
// removed once `cluster`, as the storage has it, has risen above it: no entry from before is
// applied again.
//
// A member that restarts asks the others, and keeps their answer, if the name is damaged, or if it
// is missing while the cluster has an older version. FailedPrecondition: it is damaged and no other
// member answers, or they run an etcd that etcdd cannot work with.
absl::StatusOr<std::optional<membership::Release>> ReleaseToFollow(
    base::FileSystem& fs, const Config& config, const membership::Cluster& cluster, bool restarted,
    AskPeer ask);

}  // namespace etcdd::server
