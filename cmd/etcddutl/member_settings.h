#pragma once

// --env-file and --config-file: a member's own settings, as the defaults of a command's flags.

#include <CLI/CLI.hpp>

#include "absl/status/status.h"

namespace etcdd::utl {

void AddSettingsFlags(CLI::App& command);

// Reads the files as the service would, and sets the flags of the parsed `command` that were not
// given. Puts the variables for S3 into this process's environment, so no other thread may run.
absl::Status ApplySettings(CLI::App& command);

// Whether one of the two flags was given.
bool HasSettings(const CLI::App& command);

}  // namespace etcdd::utl
