#pragma once

// `etcddutl backup` and the commands below it.

#include <CLI/CLI.hpp>
#include <functional>
#include <string>

#include "absl/status/status.h"
#include "cmd/etcddutl/archive/commands.h"
#include "cmd/etcddutl/archive/open_archive.h"

namespace etcdd::utl {

// The command that is chosen sets `run`. `form` and `run` must outlive `app`.
void AddArchiveCommands(CLI::App& app, const std::string& form, std::function<absl::Status()>& run);
// Adds `lost-writes` to the command `backup`.
void AddLostWritesCommand(CLI::App& backup, std::function<absl::Status()>& run);

// For other commands that read an archive. The structs must outlive `command`.
// --key-file and --timeline.
void AddArchiveFlags(CLI::App& command, ArchiveFlags& flags);
// --revision and --time, which exclude each other.
void AddRecoveryTargetFlags(CLI::App& command, RecoveryTargetFlags& flags);
// The recovery target, the member, and the other flags of `backup restore`.
void AddArchiveRestoreFlags(CLI::App& command, BackupFlags& flags);

}  // namespace etcdd::utl
