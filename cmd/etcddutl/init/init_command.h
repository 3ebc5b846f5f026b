#pragma once

// `init` writes the settings, secrets and certificates of a cluster (docs/tls-cluster.md).

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"

namespace etcdd::utl {

// The command that is chosen sets `run`. `app` must outlive `run`.
void AddInitCommands(CLI::App& app, std::function<absl::Status()>& run);

}  // namespace etcdd::utl
