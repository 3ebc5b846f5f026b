#pragma once

// These functions add commands to the parser. The command that is chosen sets `run`. `app` and
// `form` (simple or json) must outlive `run`.

#include <CLI/CLI.hpp>
#include <functional>
#include <string>

#include "absl/status/status.h"

namespace etcdd::utl {

// `audit verify`: whether an audit log is as its member wrote it.
void AddAuditCommand(CLI::App& app, const std::string& form, std::function<absl::Status()>& run);
// `check` and `salvage`: what of a data directory is whole, and saving that.
void AddRescueCommands(CLI::App& app, const std::string& form, std::function<absl::Status()>& run);
// `restore`: from an archive or a snapshot file, with safe defaults.
void AddRestoreCommand(CLI::App& app, const std::string& form, std::function<absl::Status()>& run);
// `console`: the console on a loopback port, for clusters that a browser cannot reach.
void AddConsoleCommand(CLI::App& app, std::function<absl::Status()>& run);
// `migrate-cluster`: looks at a running cluster that changes from etcd to etcdd, and says what to
// do next, or does it.
void AddMigrateCluster(CLI::App& app, std::function<absl::Status()>& run);
// `resize`: makes a cluster's list of members equal to a given one (docs/membership.md).
void AddResizeCommand(CLI::App& app, std::function<absl::Status()>& run);
// `failover`: makes a stopped member the only voter of its cluster (docs/sites.md).
void AddFailoverCommand(CLI::App& app, std::function<absl::Status()>& run);
// `set-aside`: empties a stopped member's directory, and keeps its files.
void AddSetAsideCommand(CLI::App& app, std::function<absl::Status()>& run);
// `top`: who and what loads a running cluster.
void AddTopCommand(CLI::App& app, std::function<absl::Status()>& run);
void AddUndo(CLI::App& app, std::function<absl::Status()>& run);
void AddDuCommand(CLI::App& app, std::function<absl::Status()>& run);
void AddQuotaCommands(CLI::App& app, std::function<absl::Status()>& run);

// `doctor` prints the conditions of a cluster. It sets `exit_code` as a plugin of Nagios would.
void AddDoctorCommand(CLI::App& app, std::function<absl::Status()>& run, int& exit_code);
// Also for bad flags and all other errors, which a script must not take for a warning.
inline constexpr int kHealthUnknown = 3;

}  // namespace etcdd::utl
