#pragma once

// `etcddutl top`: who and what loads a running cluster.

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"

namespace etcdd::utl {

// `run` is set if it is called. `app` must outlive it.
void AddTopCommand(CLI::App& app, std::function<absl::Status()>& run);

}  // namespace etcdd::utl
