#pragma once

// Converts a data directory of etcd at the first start on it.
//
// Blocks; runs before the loop does.

#include <optional>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/daemon/probe_server.h"
#include "server/lifecycle/storage.h"
#include "server/membership/etcd_release.h"
#include "server/start/host.h"

namespace etcdd::server {

// Converts the directory if `config` says so or it was just restored from a backup. First it checks
// etcd's files, the member's ports and keys, and the peers, so that etcd can still start on the
// directory after a refusal. Returns the etcd release that this member must emulate; nullopt: none.
// Cancelled: the process was asked to stop.
absl::StatusOr<std::optional<membership::Release>> TakeOverDataDir(
    Host& host, const Config& config, const BackendOpener& open_backend, ProbeServer* probes);

}  // namespace etcdd::server
