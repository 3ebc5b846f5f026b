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

// Converts it if `config` says so or it was just restored from a backup; otherwise it stays etcd's.
// The other members are asked first, so that etcd can start on it after a refusal. Returns the etcd
// by whose rules they live; nullopt: etcdd's own. Cancelled: the process was asked to stop.
absl::StatusOr<std::optional<membership::Release>> TakeOverDataDir(
    Host& host, const Config& config, const BackendOpener& open_backend, ProbeServer* probes);

}  // namespace etcdd::server
