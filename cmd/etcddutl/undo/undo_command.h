#pragma once

// `etcddutl undo` and its flags.

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"

namespace etcdd::utl {

// The command sets `run` when it is chosen. `run` must outlive `app`.
void AddUndo(CLI::App& app, std::function<absl::Status()>& run);

}  // namespace etcdd::utl
