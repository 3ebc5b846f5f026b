#pragma once

// The commands `du` and `quota`. Parsing the command line sets `run`.

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"

namespace etcdd::utl {

void AddDuCommand(CLI::App& app, std::function<absl::Status()>& run);
void AddQuotaCommands(CLI::App& app, std::function<absl::Status()>& run);

}  // namespace etcdd::utl
