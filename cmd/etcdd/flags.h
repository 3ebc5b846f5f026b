#pragma once

// From the command line and ETCD_* variables, or a config file, to a checked Config, as etcd does
// it: the same flags, the same texts for mistakes, the same exit codes (behaviour BOOT-010 to
// BOOT-016). Pure but for the config file and secrets: the arguments and the environment come in,
// texts and log lines go out, and the caller prints them.
//
// Thread-safe: no state.

#include <map>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/etcdd/flag_values.h"
#include "server/base/log.h"
#include "server/config/config.h"

namespace etcdd::cmd {

// A log line to be written once the parsing is over.
struct Notice {
  base::LogLevel level = base::LogLevel::kInfo;
  std::string message;
  std::vector<base::LogField> fields;  // at most one
  bool is_unknown_variable = false;
  bool ignores_log_level = false;
};

struct ParsedFlags {
  // True: run a member with `config`. False: print and end with `exit_code`.
  bool run = false;
  int exit_code = 0;
  std::string standard_output;
  std::string standard_error;
  std::vector<Notice> notices;  // in this order
  server::Config config;
};

// `arguments` begins with the program's name. `environment` holds "NAME=value" texts.
//
// A flag wins over nothing: when its variable is set as well, that is a mistake. An empty variable
// counts as not set. Exit codes: 0 for help and version, 2 for what the flag library refuses, 1 for
// values that do not fit together, are not supported yet, or come from a variable.
//
// With --config-file, or its variable, the file says everything: other flags are read only to find
// mistakes, and other ETCD_* variables not at all.
//
// Without `reads_secrets`, the files of secrets need not exist, and the config lacks them.
ParsedFlags ParseFlags(const std::vector<std::string>& arguments,
                       const std::vector<std::string>& environment, bool reads_secrets = true);

struct SettingsAsVariables {
  std::map<std::string, std::string> variables;  // under their present names
  std::vector<std::string> ignored;              // ETCD_* variables that etcdd does not know
};

// What a server with these arguments and this environment is given, whether by flags, variables or
// the config file that `read_file` returns. It fails if etcdd would lack something that they ask
// for, but does not check whether the values fit together.
absl::StatusOr<SettingsAsVariables> ReadAsVariables(
    const std::vector<std::string>& arguments, const std::vector<std::string>& environment,
    absl::FunctionRef<absl::StatusOr<std::string>(const std::string& path)> read_file);

// Sets up the log and writes everything that `parsed` holds to where it belongs. False when the
// log cannot be written as the config asks, which is reported as well.
bool Report(const ParsedFlags& parsed);

// The environment of this process.
std::vector<std::string> ProcessEnvironment();

// "ETCD_DATA_DIR" for "data-dir".
std::string VariableName(std::string_view flag);

// --- flag_rules.cc

// etcd's refusals that need to know which flags were given, or that concern flags which fill no
// field of Config.
absl::Status CheckFlagRules(const FlagValues& values);
// One of its errors; etcd logs a line of its own for it.
absl::Status AdvertiseUrlsMissing();

// Fills a Config. Errors: texts that make no sense (--log-level, --auto-compaction-retention), and
// those of Config::Validate.
absl::StatusOr<server::Config> MakeConfig(const FlagValues& values);

// --- flag_logging.cc

// Fills the fields log_... of `config`; part of MakeConfig.
absl::Status FillLogging(const FlagValues& values, server::Config* config);

}  // namespace etcdd::cmd
