#pragma once

// The archive of --backup-url, for a founder with --initial-cluster-state=auto and for a forced
// member.
//
// Blocks. Cancelled: the process is asked to stop.

#include <cstdint>

#include "absl/status/status.h"
#include "server/config/config.h"
#include "server/daemon/host.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {

// As joining::View::archive.
absl::Status ReadArchive(DaemonHost& host, const BackupConfig& config);

// As MemberRun::Parts::archived_revision. It gives up soon: the archive may be lost too.
absl::StatusOr<int64_t> ArchivedRevision(DaemonHost& host, const BackupConfig& config,
                                         uint64_t cluster_id);

// As MemberRun::Parts::restore: the newest state, with a raised revision. `memory_limit_bytes` 0:
// there is no limit.
absl::Status RestoreArchive(DaemonHost& host, const Config& config, const BootstrapOptions& cluster,
                            uint64_t memory_limit_bytes);

}  // namespace etcdd::server
