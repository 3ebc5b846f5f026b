#pragma once

// The archive of --backup-url, for a founder with --initial-cluster-state=auto and for a forced
// member.
//
// Blocks. Cancelled: the process is asked to stop.

#include <cstdint>

#include "absl/status/status.h"
#include "server/config/config.h"
#include "server/daemon/host.h"
#include "server/start/archived_history.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {

// As joining::View::archive.
absl::Status ReadArchive(DaemonHost& host, const BackupConfig& config);

// Empty without an archive. The reader gives up soon: the archive may be lost with the old site.
ArchiveReader NewArchiveReader(DaemonHost* host, const BackupConfig& config);

// As RunParts::restore: the newest state, with a raised revision. `memory_limit_bytes` 0:
// there is no limit.
absl::Status RestoreArchive(DaemonHost& host, const Config& config, const BootstrapOptions& cluster,
                            uint64_t memory_limit_bytes);

}  // namespace etcdd::server
