#pragma once

// `etcddutl migrate-cluster`: looks at a running cluster that changes from etcd to etcdd, and says
// what to do next, or does it.

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"

namespace etcdd::utl {

// `run` is set to what the command does; `app` must outlive it.
void AddMigrateCluster(CLI::App& app, std::function<absl::Status()>& run);

}  // namespace etcdd::utl
