#pragma once

// --env-file and --config-file: a member's own settings, as the defaults of a command's flags.

#include <CLI/CLI.hpp>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/commands.h"
#include "server/config/config.h"

namespace etcdd::utl {

// What a command takes from the settings. A doubt about the rest is no reason to refuse them.
enum class SettingsUse { kAll, kConnection };

void AddSettingsFlags(CLI::App& command);

// Reads the files as the service would, and sets the flags of the parsed `command` that were not
// given. Puts the variables for S3 into this process's environment, so no other thread may run.
// `archive` gets the member's own archive, even if a flag names another.
absl::Status ApplySettings(CLI::App& command, server::BackupConfig* archive = nullptr);

// The same for a command that restores into `member`, unless it `writes_file`. Refuses a data
// directory of the settings whose disk is not mounted: that disk would hide the data later.
absl::Status ApplyRestoreSettings(CLI::App& command, RestoreFlags& member, bool writes_file = false,
                                  server::BackupConfig* archive = nullptr);

// For a command whose argument `name`, such as DATA-DIR, is a member's data directory. It adds the
// two flags, which can then stand for that argument. Call ApplySettings when the command runs.
void AddSettingsFlagsFor(CLI::App& command, const std::string& name);

// Lets the two flags stand for the required argument `name`. The command must then fill it.
void RequireUnlessSettings(CLI::App& command, const std::string& name);

// The settings that the two flags name, without secrets. Requires HasSettings. Changes the
// environment as ApplySettings does.
absl::StatusOr<server::Config> ReadSettings(const CLI::App& command,
                                            SettingsUse use = SettingsUse::kAll);

// The ETCDCTL_* variables of --env-file, such as an etcdctl.env from `init`. None for a member's.
absl::StatusOr<std::map<std::string, std::string>> ReadClientVariables(const CLI::App& command);

// Whether the settings say where their member serves clients, or are known to mean the default.
// `config` is the result of ReadSettings.
bool NamesClientUrls(const CLI::App& command, const server::Config& config);

// All settings of a member, with its secrets. Without --env-file, this process's ETCD_* variables
// count. `flags` are more flags of etcdd. Changes the environment as ApplySettings does.
absl::StatusOr<server::Config> ReadMemberConfig(const CLI::App& command,
                                                std::vector<std::string> flags);

// Whether one of the two flags was given.
bool HasSettings(const CLI::App& command);
// Whether ApplySettings will set --initial-cluster. Call this first.
bool TakesListFromSettings(const CLI::App& command);

}  // namespace etcdd::utl
