#pragma once

// `etcddutl audit verify`: whether an audit log is as its member wrote it.

#include <CLI/CLI.hpp>
#include <functional>
#include <string>

#include "absl/status/status.h"

namespace etcdd::utl {

// `run` is set if it is called. `form` (simple or json) and `app` must outlive it.
void AddAuditCommand(CLI::App& app, const std::string& form, std::function<absl::Status()>& run);

}  // namespace etcdd::utl
