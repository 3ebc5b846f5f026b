#pragma once

// `etcddutl cluster machine STEP`, which `cluster apply` runs on a machine.

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"

namespace etcdd::utl::cluster {

// It sets `run` if the parsed line names this command.
void AddMachineCommand(CLI::App& cluster, std::function<absl::Status()>& run);

}  // namespace etcdd::utl::cluster
