#pragma once

// `cluster` changes the machines of a cluster from `init` through ssh.

#include <CLI/CLI.hpp>
#include <functional>
#include <string>

#include "absl/status/status.h"

namespace etcdd::utl {

// The command that is chosen sets `run`. `app` and `form` (simple or json) must outlive `run`.
void AddClusterCommands(CLI::App& app, const std::string& form, std::function<absl::Status()>& run);

}  // namespace etcdd::utl
