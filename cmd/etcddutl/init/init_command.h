#pragma once

// `init` writes the settings, secrets and certificates of a cluster (docs/tls-cluster.md).

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"
#include "cmd/etcddutl/init/settings.h"

namespace etcdd::utl {

// The command that is chosen sets `run`. `app` must outlive `run`.
void AddInitCommands(CLI::App& app, std::function<absl::Status()>& run);

// --backup-url and its credentials.
void AddBackupFlags(CLI::App& command, init::ClusterOptions& options);

}  // namespace etcdd::utl
