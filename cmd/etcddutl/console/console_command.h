#pragma once

// `etcddutl console`: the console on a loopback port, for clusters that a browser cannot reach.

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"

namespace etcdd::utl {

// `run` is set if it is called. `app` must outlive it.
void AddConsoleCommand(CLI::App& app, std::function<absl::Status()>& run);

}  // namespace etcdd::utl
