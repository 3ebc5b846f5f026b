#pragma once

// Reads the files that a member's settings name once more, for its health report. It compares their
// values, so comments and the order of entries make no difference. Pipes are not read again.
//
// Thread-safe: no state. The calls block.

#include <functional>
#include <string>

#include "cmd/etcdd/flag_values.h"
#include "server/config/config.h"

namespace etcdd::cmd {

// Returns Config::read_settings_files. `config_path` is empty without a --config-file.
// Requires: `config` was made from `values`, and has its secrets.
std::function<server::SettingsFiles()> SettingsFilesReader(const std::string& config_path,
                                                           const FlagValues& values,
                                                           const server::Config& config);

}  // namespace etcdd::cmd
