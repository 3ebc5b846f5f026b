#pragma once

// etcddutl resize: makes a cluster's list of members equal to a given one
// (docs/auto-membership.md).

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"

namespace etcdd::utl {

// Parsing the command sets `run`.
void AddResizeCommand(CLI::App& app, std::function<absl::Status()>& run);

}  // namespace etcdd::utl
