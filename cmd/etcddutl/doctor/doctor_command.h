#pragma once

// `etcddutl doctor`: prints the conditions of a cluster.

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"

namespace etcdd::utl {

// Also for bad flags and all other errors, which a script must not take for a warning.
inline constexpr int kHealthUnknown = 3;

// When it runs, it sets `exit_code` as a plugin of Nagios would.
void AddDoctorCommand(CLI::App& app, std::function<absl::Status()>& run, int& exit_code);

}  // namespace etcdd::utl
