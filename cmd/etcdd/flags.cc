#include "cmd/etcdd/flags.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <optional>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cmd/etcdd/config_file.h"
#include "cmd/etcdd/old_flags.h"
#include "cmd/etcdd/secret_files.h"
#include "cmd/etcdd/settings_files.h"
#include "cmd/etcdd/unit_advice.h"
#include "server/backup/objects/object_store.h"
#include "server/base/check.h"
#include "server/base/log/journal.h"
#include "server/base/log/log_outputs.h"
#include "server/base/log/log_queue.h"
#include "server/base/status_macros.h"
#include "server/base/text/typed_text.h"
#include "server/config/version.h"

namespace etcdd::cmd {
namespace {

constexpr char kUsage[] = R"(Usage:

  etcdd [flags]
    Start a cluster member. It serves etcd's v3 API and takes etcd's flags and ETCD_* variables.

  etcdd gateway start [flags]
    Start a TCP proxy that forwards client connections to the members.

  etcdd grpc-proxy start [flags]
    Start a gRPC proxy that coalesces watches and lease keepalives, and caches reads.

  etcdd --version
    Print the versions.

  etcdd -h | --help
    List the flags.
)";

#if defined(__clang__)
constexpr char kCompiler[] = __VERSION__;
#else
constexpr char kCompiler[] = "GCC " __VERSION__;
#endif

#if defined(__x86_64__)
constexpr char kArchitecture[] = "amd64";
#elif defined(__aarch64__)
constexpr char kArchitecture[] = "arm64";
#else
constexpr char kArchitecture[] = "unknown";
#endif

constexpr char kShadowed[] =
    "conflicting environment variable is shadowed by corresponding command-line flag (either unset "
    "environment variable or disable flag))";

// Empty: it is not set.
std::string VariableIn(const std::vector<std::string>& environment, const std::string& name) {
  for (const std::string& each : environment) {
    if (each.starts_with(name + "=")) return each.substr(name.size() + 1);
  }
  return "";
}

std::string Quoted(const std::string& text) {
  return absl::StrCat("\"", absl::Utf8SafeCEscape(text), "\"");
}

std::string ValueError(bool is_switch, const std::string& text, const std::string& target,
                       const absl::Status& reason) {
  const bool from_flag = absl::StartsWith(target, "flag ") && is_switch;
  // Go words this differently for a bool flag, and only for a flag.
  return from_flag ? absl::StrCat("invalid boolean value ", Quoted(text), " for ",
                                  target.substr(5), ": ", reason.message())
                   : absl::StrCat("invalid value ", Quoted(text), " for ", target, ": ",
                                  reason.message());
}

// The command line as values, or the first thing that is wrong with it.
struct ScannedLine {
  FlagValues values;
  std::vector<std::pair<const OldFlag*, std::string>> old;
  std::string error;  // of the flag library: exit code 2
  bool help = false;
  std::vector<std::string> words;  // what is not a flag, and all behind it
};

// Go's rules: one dash or two, the value behind "=" or in the next argument, flags of type bool
// take one behind "=" only, "--" and the first word end the flags.
ScannedLine ScanLine(const std::vector<std::string>& arguments) {
  ScannedLine scanned;
  for (size_t i = 1; i < arguments.size(); ++i) {
    const std::string& argument = arguments[i];
    if (argument.size() < 2 || argument[0] != '-' || argument == "--") {
      const size_t first = argument == "--" ? i + 1 : i;
      scanned.words.assign(arguments.begin() + static_cast<std::ptrdiff_t>(first),
                           arguments.end());
      return scanned;
    }
    std::string name = argument.substr(argument[1] == '-' ? 2 : 1);
    if (name.empty() || name[0] == '-' || name[0] == '=') {
      scanned.error = "bad flag syntax: " + argument;
      return scanned;
    }
    std::optional<std::string> value;
    if (const size_t equals = name.find('='); equals != std::string::npos) {
      value = name.substr(equals + 1);
      name.resize(equals);
    }
    const FlagRow* const row = FindFlag(name);
    const OldFlag* const old = row == nullptr ? FindOldFlag(name) : nullptr;
    if (row == nullptr && old == nullptr) {
      scanned.help = name == "help" || name == "h";
      if (!scanned.help) scanned.error = "flag provided but not defined: -" + name;
      return scanned;
    }
    const bool is_switch = old != nullptr ? IsSwitch(*old)
                                          : row->type == FlagType::kBool ||
                                                row->type == FlagType::kDropped;
    if (!value && is_switch) value = "true";
    if (!value && ++i < arguments.size()) value = arguments[i];
    if (!value) {
      scanned.error = "flag needs an argument: -" + name;
      return scanned;
    }
    FlagValues checked;
    absl::Status status =
        old == nullptr ? CheckText(*row, *value) : TakeOldFlag(*old, *value, &checked);
    if (old != nullptr) status.Update(CheckHarmless(*old, *value));
    if (!status.ok()) {
      const bool is_bool = old == nullptr ? row->type == FlagType::kBool : is_switch;
      scanned.error = ValueError(is_bool, *value, "flag -" + name, status) +
                      UnitAdvice("\n", old == nullptr ? row : FindFlag(old->flag), *value);
      return scanned;
    }
    if (old == nullptr) {
      scanned.values.Add(*row, *value);
    } else {
      // The last one first: it counts.
      scanned.old.insert(scanned.old.begin(), {old, *std::move(value)});
    }
  }
  return scanned;
}

std::string TypeLabel(const FlagRow& row) {
  switch (row.type) {
    case FlagType::kBool: return "BOOL";
    case FlagType::kUint:
    case FlagType::kUint32:
    case FlagType::kInt: return "NUMBER";
    case FlagType::kDuration: return "DURATION";
    case FlagType::kUrlsOrAll:
    case FlagType::kUrls: return "URLS";
    case FlagType::kFeatureGates: return "GATES";
    case FlagType::kString:
    case FlagType::kChoice:
    case FlagType::kChoices:
    case FlagType::kDropped: return "TEXT";
  }
  return "TEXT";
}

// CLI11 only lays out the text; it cannot read a line by Go's rules.
std::string HelpText() {
  CLI::App app("etcdd: a drop-in replacement for the etcd server.", "etcdd");
  app.set_help_flag();
  app.get_formatter()->column_width(51);
  for (const FlagRow& row : AllFlags()) {
    app.add_option("--" + std::string(row.name))
        ->description(std::string(row.help))
        ->group(std::string(GroupTitle(row.group)))
        ->type_name(TypeLabel(row))
        ->default_str(std::string(row.default_text));
  }
  return app.help();
}

ParsedFlags LibraryError(const std::string& error) {
  ParsedFlags parsed;
  parsed.exit_code = 2;
  parsed.standard_error = absl::StrCat(error, "\n", kUsage);
  return parsed;
}

bool IsOldVariable(const std::string& name) {
  return std::any_of(OldFlags().begin(), OldFlags().end(),
                     [&name](const OldFlag& old) { return VariableName(old.name) == name; });
}

absl::Status AddOldVariables(const std::vector<std::string>& environment, FlagValues* values,
                             std::vector<Notice>* notices) {
  for (const OldFlag& old : OldFlags()) {
    const std::string name = VariableName(old.name);
    const std::string text = VariableIn(environment, name);
    if (text.empty()) continue;
    if (const absl::Status status = TakeOldFlag(old, text, values); !status.ok()) {
      return absl::InvalidArgumentError(ValueError(false, text, name, status) +
                                        UnitAdvice(". ", FindFlag(old.flag), text));
    }
    notices->push_back({base::LogLevel::kWarn, OldFlagWarning(old, name, text), {}});
  }
  return absl::OkStatus();
}

// Adds what the variables say to `values`. Returns the flag that is shadowed, or an error.
absl::StatusOr<std::string> AddVariables(const std::vector<std::string>& environment,
                                         FlagValues* values, std::vector<Notice>* notices) {
  std::vector<const FlagRow*> rows;
  for (const FlagRow& row : AllFlags()) rows.push_back(&row);
  std::sort(rows.begin(), rows.end(),
            [](const FlagRow* a, const FlagRow* b) { return a->name < b->name; });
  std::vector<std::string> known;
  for (const FlagRow* row : rows) {
    const std::string name = VariableName(row->name);
    known.push_back(name + "=");
    const std::string text = VariableIn(environment, name);
    // ETCD_VERSION is a common variable of images and scripts, not a wish to see the version.
    if (row->name == "version" || text.empty()) continue;
    if (values->Given(row->name)) return name;
    if (const absl::Status status = CheckText(*row, text); !status.ok()) {
      return absl::InvalidArgumentError(ValueError(false, text, name, status) +
                                        UnitAdvice(". ", row, text));
    }
    values->Set(*row, text);
  }
  ETCDD_RETURN_IF_ERROR(AddOldVariables(environment, values, notices));
  for (const std::string& each : environment) {
    if (!absl::StartsWith(each, "ETCD_")) continue;
    const std::string name = each.substr(0, each.find('='));
    if (IsOldVariable(name) || name == kRootPassword || name == kRootPasswordFile) continue;
    const bool is_known =
        std::any_of(known.begin(), known.end(), [&each](const std::string& prefix) {
          return absl::StartsWith(each, prefix) && prefix != "ETCD_VERSION=";
        });
    if (is_known) continue;
    // Its value may be a password.
    notices->push_back({base::LogLevel::kWarn, "unrecognized environment variable",
                        {base::LogField("environment-variable", name)},
                        /*is_unknown_variable=*/true});
  }
  return std::string();
}

// What etcd says about flags that were given, whatever their values.
void AddGivenNotices(const FlagValues& values, const server::Config& config,
                     std::vector<Notice>* notices) {
  for (const FlagRow& row : AllFlags()) {
    if (row.support != FlagSupport::kDropped || !values.Given(row.name)) continue;
    notices->push_back({base::LogLevel::kWarn, "flag is no longer supported - ignoring",
                        {base::LogField("flag-name", row.name)}});
  }
  if (config.name == "default") {
    notices->push_back(
        {base::LogLevel::kWarn,
         "it isn't recommended to use default name, please set a value for --name. Note that etcd "
         "might run into issue when multiple members have the same default name",
         {base::LogField("name", config.name)}});
  }
  if (config.auto_compaction_mode == server::CompactionMode::kRevision &&
      ParseDuration(values.Text("auto-compaction-retention")).ok() &&
      !ParseUint(values.Text("auto-compaction-retention")).ok()) {
    notices->push_back(
        {base::LogLevel::kWarn,
         "--auto-compaction-retention is a time, but --auto-compaction-mode=revision "
         "counts revisions: the number of its nanoseconds is kept",
         {base::LogField("auto-compaction-retention", values.Text("auto-compaction-retention"))}});
  }
  if (values.Given("max-snapshots")) {
    notices->push_back({base::LogLevel::kWarn,
                        "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.",
                        {}});
  }
  if (values.Given("v2-deprecation")) {
    notices->push_back({base::LogLevel::kWarn,
                        "--v2-deprecation is deprecated and scheduled for removal in v3.8. The "
                        "default value is enforced, ignoring user input.",
                        {}});
  }
}

void AddRunning(std::vector<std::string> arguments, std::vector<Notice>* notices) {
  // Somebody may put a secret into the URL of the backup, although it is refused there.
  for (size_t i = 0; i < arguments.size(); ++i) {
    std::string& word = arguments[i];
    if (const size_t flag = word.find("-backup-url="); flag <= 1) {
      const size_t value = word.find('=') + 1;
      word = word.substr(0, value) + objects::RedactUrl(word.substr(value));
    } else if (i > 0 && arguments[i - 1].ends_with("-backup-url")) {
      word = objects::RedactUrl(word);
    }
  }
  notices->push_back(
      {base::LogLevel::kInfo, "Running: ", {base::LogField("args", arguments)}});
}

void AddRefusal(const absl::Status& status, ParsedFlags* parsed) {
  parsed->exit_code = 1;
  parsed->notices.push_back(
      {base::LogLevel::kWarn, "failed to verify flags", {base::LogField(status)}});
  if (status == AdvertiseUrlsMissing()) {
    parsed->notices.push_back(
        {base::LogLevel::kWarn, "advertise client URLs are not set", {}});
  }
}

std::string VersionText() {
  return absl::StrCat("etcd Version: ", std::string(server::kEtcdVersion), "\n",
                      "etcdd Version: ", std::string(server::kEtcddVersion), "\n",
                      "Compiler: ", kCompiler, "\n",
                      "OS/Arch: linux/", kArchitecture, "\n");
}

// The file that replaces flags and variables; empty: none.
std::string ConfigPath(const FlagValues& values, const std::vector<std::string>& environment) {
  if (std::string path = values.Text("config-file"); !path.empty()) return path;
  return VariableIn(environment, "ETCD_CONFIG_FILE");
}

absl::StatusOr<ConfigFile> ReadConfigFile(const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const std::string text, ReadSmallFile(path));
  ETCDD_ASSIGN_OR_RETURN(ConfigFile read, ParseConfigFile(text));
  // In a file, unlike on the command line, one of these may stand without the other.
  if (!read.values.Given("advertise-client-urls")) {
    const FlagRow& row = *FindFlag("advertise-client-urls");
    read.values.Set(row, row.default_text);
  }
  return read;
}

// Everything behind the command line itself: variables or the config file, rules, and the config.
void Conclude(const std::vector<std::string>& arguments,
              const std::vector<std::string>& environment, FlagValues values,
              const std::vector<std::string>& words, bool reads_secrets, ParsedFlags* parsed) {
  absl::Status status;
  if (!words.empty()) {
    status = absl::InvalidArgumentError(Quoted(words.front()) + " is not a valid flag");
  }
  std::vector<std::string> client_allowed_cns;
  const std::string path = ConfigPath(values, environment);
  if (!path.empty()) {
    parsed->notices.clear();  // they are about flags, which do not count
    absl::StatusOr<ConfigFile> read = ReadConfigFile(path);
    if (status.ok()) status = read.status();
    if (read.ok()) {
      values = std::move(read->values);
      client_allowed_cns = std::move(read->client_allowed_cns);
      for (const ConfigFileWarning& warning : read->warnings) {
        parsed->notices.push_back({base::LogLevel::kWarn, warning.text, {}});
        parsed->notices.back().ignores_log_level = warning.leaves_port_open;
      }
    }
    parsed->notices.push_back(
        {base::LogLevel::kInfo,
         "loaded server configuration, other configuration command line flags and environment "
         "variables will be ignored if provided",
         {base::LogField("path", path)}});
  } else {
    const absl::StatusOr<std::string> shadowed =
        AddVariables(environment, &values, &parsed->notices);
    if (shadowed.ok() && !shadowed->empty()) {
      parsed->exit_code = 1;
      parsed->notices.push_back({base::LogLevel::kFatal, kShadowed,
                                 {base::LogField("environment-variable", *shadowed)}});
      return;
    }
    if (!shadowed.ok()) status = shadowed.status();
  }
  absl::StatusOr<server::Config> config;
  if (status.ok()) status = CheckFlagRules(values);
  if (status.ok()) {
    config = MakeConfig(values);
    status = config.status();
  }
  if (status.ok() && reads_secrets) {
    status = AddSecrets(values, VariableIn(environment, kRootPassword),
                        VariableIn(environment, kRootPasswordFile), &*config, &parsed->notices);
  }
  if (!status.ok()) {
    AddRunning(arguments, &parsed->notices);
    AddRefusal(status, parsed);
    return;
  }
  parsed->run = true;
  parsed->config = *std::move(config);
  parsed->config.client_tls.allowed_cns = std::move(client_allowed_cns);
  parsed->config.is_service = !VariableIn(environment, "ETCDD_IS_SERVICE").empty();
  if (reads_secrets) {
    parsed->config.read_settings_files = SettingsFilesReader(path, values, parsed->config);
  }
  AddGivenNotices(values, parsed->config, &parsed->notices);
  AddRunning(arguments, &parsed->notices);
  if (values.Text("data-dir").empty()) {
    parsed->notices.push_back({base::LogLevel::kWarn, "'data-dir' was empty; using default",
                               {base::LogField("data-dir", parsed->config.data_dir)}});
  }
}

}  // namespace

std::string VariableName(std::string_view flag) {
  std::string name = absl::AsciiStrToUpper(std::string(flag));
  return "ETCD_" + absl::StrReplaceAll(name, {{"-", "_"}});
}

ParsedFlags ParseFlags(const std::vector<std::string>& arguments,
                       const std::vector<std::string>& environment, bool reads_secrets) {
  ScannedLine scanned = ScanLine(arguments);
  if (!scanned.error.empty()) return LibraryError(scanned.error);

  FlagValues& values = scanned.values;
  ParsedFlags parsed;
  for (const auto& [old, text] : scanned.old) {
    ETCDD_CHECK(TakeOldFlag(*old, text, &values).ok());  // checked when the line was read
    parsed.notices.push_back(
        {base::LogLevel::kWarn,
         OldFlagWarning(*old, absl::StrCat("--", std::string(old->name)), text),
         {}});
  }
  if (scanned.help) {
    parsed.standard_error = kUsage;
    parsed.standard_output = HelpText();
    return parsed;
  }
  if (values.Bool("version")) {
    parsed.standard_output = VersionText();
    return parsed;
  }
  Conclude(arguments, environment, std::move(values), scanned.words, reads_secrets, &parsed);
  return parsed;
}

absl::StatusOr<SettingsAsVariables> ReadAsVariables(
    const std::vector<std::string>& arguments, const std::vector<std::string>& environment,
    absl::FunctionRef<absl::StatusOr<std::string>(const std::string& path)> read_file) {
  ScannedLine scanned = ScanLine(arguments);
  if (!scanned.error.empty()) return Invalid(scanned.error);
  FlagValues& values = scanned.values;
  SettingsAsVariables read;
  if (const std::string path = ConfigPath(values, environment); !path.empty()) {
    ETCDD_ASSIGN_OR_RETURN(const std::string text, read_file(path));
    ETCDD_ASSIGN_OR_RETURN(ConfigFile file, ParseConfigFile(text));
    ETCDD_RETURN_IF_ERROR(file.lost_feature);
    if (!file.client_allowed_cns.empty()) {
      return Invalid("client-transport-security.allowed-cn exists only in a config file");
    }
    values = std::move(file.values);
  } else {
    for (const auto& [old, text] : scanned.old) {
      ETCDD_RETURN_IF_ERROR(TakeOldFlag(*old, text, &values));
    }
    for (const OldFlag& old : OldFlags()) {
      const std::string text = VariableIn(environment, VariableName(old.name));
      ETCDD_RETURN_IF_ERROR(CheckNoFeatureIsLost(old, text));
    }
    std::vector<Notice> notices;
    ETCDD_ASSIGN_OR_RETURN(const std::string shadowed,
                           AddVariables(environment, &values, &notices));
    if (!shadowed.empty()) return Invalid(shadowed + " and its flag are both set. Remove one");
    for (const Notice& notice : notices) {
      if (!notice.is_unknown_variable) continue;
      read.ignored.push_back(std::get<std::string>(notice.fields.front().value));
    }
  }
  for (const FlagRow& row : AllFlags()) {
    if (row.support == FlagSupport::kDropped || !values.Given(row.name)) continue;
    read.variables[VariableName(row.name)] = values.Text(row.name);
  }
  return read;
}

bool Report(const ParsedFlags& parsed) {
  const server::Config& config = parsed.config;
  base::SetLogLevel(config.log_level);
  base::SetLogFormat(config.log_format);
  const absl::Status opened = base::SetLogOutputs(config.log_outputs, config.log_rotation);
  if (!opened.ok()) ETCDD_LOG(kFatal, "cannot write the log", {base::LogField(opened)});
  if (parsed.run) base::StartLogQueues();
  std::fputs(parsed.standard_output.c_str(), stdout);
  std::fflush(stdout);
  // The usage behind a mistake is no error itself.
  const std::string& text = parsed.standard_error;
  const size_t usage = std::min(text.rfind(kUsage), text.size());
  base::PrintError(std::string_view(text).substr(0, usage));
  std::fputs(text.c_str() + usage, stderr);
  for (const Notice& notice : parsed.notices) {
    ETCDD_CHECK(notice.fields.size() <= 1);
    if (notice.ignores_log_level) base::SetLogLevel(notice.level);
    if (notice.fields.empty()) {
      base::Log(notice.level, "", __FILE__, __LINE__, notice.message);
    } else {
      base::Log(notice.level, "", __FILE__, __LINE__, notice.message, {notice.fields.front()});
    }
    base::SetLogLevel(config.log_level);
  }
  return opened.ok();
}

std::vector<std::string> ProcessEnvironment() {
  std::vector<std::string> variables;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    variables.emplace_back(*variable);
  }
  return variables;
}

}  // namespace etcdd::cmd
