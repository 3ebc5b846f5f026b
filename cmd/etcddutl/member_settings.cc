#include "cmd/etcddutl/member_settings.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "cmd/etcdd/flag_table.h"
#include "cmd/etcdd/flags.h"
#include "cmd/etcdd/old_flags.h"
#include "cmd/etcdd/yaml_value.h"
#include "cmd/etcddutl/environment_file.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/disk/files.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"
#include "server/datadir/missing_mount.h"

namespace etcdd::utl {
namespace {

// The type of an argument that the settings' data directory can stand for.
constexpr char kDataDirType[] = "PATH";
// The defaults of etcdd.service apply to this file, even if it sets nothing.
constexpr char kServiceSettingsPath[] = "/etc/default/etcdd";
constexpr char kServiceDataDir[] = "/var/lib/etcdd";

bool IsOfService(const std::string& path) {
  std::error_code error;
  return std::filesystem::equivalent(path, kServiceSettingsPath, error);
}

std::string DataDirArgument(const CLI::App& command) {
  for (const CLI::Option* option : command.get_options()) {
    if (option->get_type_name() == kDataDirType) return option->get_name();
  }
  return "--data-dir";
}

absl::Status Mistake(const std::string& path, absl::string_view text) {
  return absl::FailedPreconditionError(ForTerminal(absl::StrCat(path, ": ", text)));
}

absl::StatusOr<std::string> ReadEnvFile(const std::string& path) {
  // ReadFile would take a pipe for an empty file.
  if (std::error_code error; !std::filesystem::is_regular_file(path, error)) {
    return Mistake(path, error ? error.message() : "--env-file must name a regular file");
  }
  return base::ReadFile(*base::NewPosixFileSystem(), path);
}

// A member's folder from `init` holds the files that its settings name in /etc/etcdd. So it also
// works on a machine where it is not installed.
void FindFilesBeside(const std::filesystem::path& path,
                     std::map<std::string, std::string>& variables) {
  if (path.filename() != init::kMemberSettings) return;
  for (auto& [name, value] : variables) {
    const std::filesystem::path installed(value);
    if (installed.parent_path() != "/etc/etcdd" || access(value.c_str(), R_OK) == 0) continue;
    const std::filesystem::path beside = path.parent_path() / installed.filename();
    if (access(beside.c_str(), R_OK) == 0) value = beside.string();
  }
}

// Whether this variable can say which member, files or archive the command works on.
bool NamesTarget(const std::string& name, SettingsUse use) {
  if (name.ends_with("_CLIENT_URLS") || name.ends_with("_CONFIG_FILE")) return true;
  return use == SettingsUse::kAll && (name.ends_with("_DIR") || name.ends_with("_BACKUP_URL"));
}

// Refuses an `export` that leads a shell to another member or archive than systemd.
absl::Status CheckExports(const std::string& path, SettingsUse use,
                          std::map<std::string, std::string> variables) {
  const bool sets_any = std::ranges::any_of(
      variables, [](const auto& one) { return one.first.starts_with("ETCD_"); });
  variables.emplace("ETCD_DATA_DIR", kServiceDataDir);
  for (const auto& [words, value] : variables) {
    absl::string_view rest = words;
    if (!absl::ConsumePrefix(&rest, "export")) continue;
    const std::string name(absl::StripLeadingAsciiWhitespace(rest));
    const auto plain = variables.find(name);
    if (!name.starts_with("ETCD_")) continue;
    if (sets_any && plain != variables.end() && plain->second == value) continue;
    if (sets_any && !NamesTarget(name, use)) continue;  // it gets a warning
    return Mistake(
        path, absl::StrCat("a shell reads the line \"", words,
                           "=\", and systemd ignores it. Delete that line, or the word export"));
  }
  return absl::OkStatus();
}

// Whether a flag says which member is meant, so that --env-file need not.
bool HasOtherTarget(const CLI::App& command) {
  const CLI::Option* const endpoints = command.get_option_no_throw("--endpoints");
  return command.count("--config-file") > 0 || (endpoints != nullptr && endpoints->count() > 0);
}

// The variables that etcdd.service gives the member, as NAME=value.
absl::StatusOr<std::vector<std::string>> LoadEnvironment(const CLI::App& command, SettingsUse use) {
  const auto path = command["--env-file"]->as<std::string>();
  ETCDD_ASSIGN_OR_RETURN(const std::string text, ReadEnvFile(path));
  auto variables = ParseEnvironmentFile(text);
  if (!variables.ok()) return Mistake(path, variables.status().message());
  const auto has = [&](const char* prefix) {
    return std::ranges::any_of(*variables,
                               [&](const auto& one) { return one.first.starts_with(prefix); });
  };
  // Only systemd reads the service's file.
  if (!IsOfService(path) && !HasOtherTarget(command)) {
    ETCDD_RETURN_IF_ERROR(CheckExports(path, use, *variables));
    const bool is_of_client = absl::StrContains(text, "ETCDCTL_");
    const bool has_proxy = std::ranges::any_of(
        *variables, [](const auto& one) { return absl::EndsWithIgnoreCase(one.first, "_proxy"); });
    // A command that takes a URL may need the file only to reach that archive.
    const CLI::Option* const url = command.get_option_no_throw("URL");
    if (!has("ETCD_") && !has("AWS_") && !(has_proxy && url != nullptr && url->count() > 0)) {
      return Mistake(path,
                     is_of_client
                         ? "these are a client's settings. Give a member's, such as its etcdd.env"
                         : "it sets no variable of etcdd. Give YAML with --config-file");
    }
  }
  FindFilesBeside(path, *variables);
  // The caller's keys would win over the member's other sources of credentials.
  if (has("AWS_SHARED_CREDENTIALS_FILE") || has("AWS_PROFILE") || has("AWS_WEB_IDENTITY_")) {
    unsetenv("AWS_ACCESS_KEY_ID");
    unsetenv("AWS_SECRET_ACCESS_KEY");
  }
  std::array<char, HOST_NAME_MAX + 1> host{};
  if (gethostname(host.data(), HOST_NAME_MAX) == 0) variables->emplace("ETCD_NAME", host.data());
  variables->emplace("ETCD_DATA_DIR", kServiceDataDir);
  // The caller's token does not fit the member's keys.
  if (variables->contains("AWS_ACCESS_KEY_ID")) variables->emplace("AWS_SESSION_TOKEN", "");
  std::vector<std::string> environment;
  for (const auto& [name, value] : *variables) {
    if (!std::ranges::all_of(name, [](char c) { return absl::ascii_isalnum(c) || c == '_'; })) {
      std::fprintf(stderr, "Warning: %s: \"%s\" is no variable's name, so systemd ignores it\n",
                   ForTerminal(path).c_str(), absl::CHexEscape(name).c_str());
    } else if (name.starts_with("AWS_") || absl::EndsWithIgnoreCase(name, "_proxy")) {
      setenv(name.c_str(), value.c_str(), 1);
    }
    environment.push_back(absl::StrCat(name, "=", value));
  }
  return environment;
}

absl::StatusOr<server::Config> ConfigOf(cmd::ParsedFlags parsed, const std::string& source) {
  if (parsed.run) return std::move(parsed.config);
  std::string reason = "etcdd would not start with these settings";
  for (const cmd::Notice& notice : parsed.notices) {
    if (notice.fields.empty() || notice.fields[0].key != "error") continue;
    absl::StrAppend(&reason, ": ", std::get<std::string>(notice.fields[0].value));
  }
  return Mistake(source, reason);
}

bool IsFlag(const std::string& name) {
  return cmd::FindFlag(name) != nullptr || cmd::FindOldFlag(name) != nullptr;
}

// Whether most of these flags' names are a member's. Other programs, such as Patroni, Calico and
// k3s, also have a name, TLS files or a data directory. A setting that names endpoints rules it
// out. Among variables, any other address does: a backup job also has a name and a data directory.
bool AreOfMember(const std::vector<std::string>& names, bool is_yaml) {
  int lead = 0;
  for (const std::string& name : names) {
    if (!IsFlag(name) && (!is_yaml || absl::StrContains(name, "endpoint"))) return false;
    if (name == "cert-file" || name == "key-file" || name == "trusted-ca-file") continue;
    lead += IsFlag(name) || name.ends_with("-transport-security") ? 1 : -1;
  }
  const auto has = [&names](const char* name) { return std::ranges::count(names, name) > 0; };
  return lead > 0 || (is_yaml && has("name") && has("data-dir"));
}

std::vector<std::string> FlagNamesIn(const std::map<std::string, std::string>& variables) {
  std::vector<std::string> names;
  for (const auto& [variable, value] : variables) {
    absl::string_view rest = variable;
    if (!absl::ConsumePrefix(&rest, "ETCD_") || value.empty()) continue;
    std::string name = absl::AsciiStrToLower(absl::StrReplaceAll(rest, {{"_", "-"}}));
    // Installers add variables of their own. Only one with an address hints at another cluster.
    const auto names_a = [&name](const char* word) { return absl::StrContains(name, word); };
    const bool has_address = (absl::StrContains(value, ':') && !names_a("image")) ||
                             names_a("host") || names_a("server") || names_a("addr");
    if (IsFlag(name) || has_address) names.push_back(std::move(name));
  }
  return names;
}

bool ListensOnLocalhost(const server::Config& config) {
  return std::ranges::any_of(config.listen_client_urls, [&config](const server::Url& url) {
    return std::ranges::count(config.advertise_client_urls, url.port, &server::Url::port) > 0 &&
           (url.host == "localhost" || url.host == "127.0.0.1" || url.host == "0.0.0.0" ||
            url.host == "::" || url.host == "::1");
  });
}

}  // namespace

absl::StatusOr<server::Config> ReadMemberConfig(const CLI::App& command,
                                                std::vector<std::string> flags) {
  std::string source = "the member's flags and ETCD_* variables";
  std::vector<std::string> environment;
  if (command.count("--env-file") > 0) {
    source = command["--env-file"]->as<std::string>();
    ETCDD_ASSIGN_OR_RETURN(environment, LoadEnvironment(command, SettingsUse::kAll));
  } else {
    environment = cmd::ProcessEnvironment();
  }
  if (command.count("--config-file") > 0) {
    source = command["--config-file"]->as<std::string>();
    flags.push_back("--config-file=" + source);
  }
  flags.insert(flags.begin(), "etcdd");
  return ConfigOf(cmd::ParseFlags(flags, environment, /*reads_secrets=*/true), source);
}

void AddSettingsFlags(CLI::App& command) {
  const auto is_named = [](const std::string& text) { return text.empty() ? "name a file" : ""; };
  command
      .add_option("--env-file",
                  "Read settings and S3 credentials from the service's environment file, such as "
                  "/etc/default/etcdd. Flags override it")
      ->type_name("FILE")
      ->check(is_named);
  command.add_option("--config-file", "Read settings from the member's YAML; flags override it")
      ->type_name("FILE")
      ->check(is_named);
}

void AddSettingsFlagsFor(CLI::App& command, const std::string& name) {
  AddSettingsFlags(command);
  command.get_option(name)->type_name(kDataDirType);
  RequireUnlessSettings(command, name);
}

void RequireUnlessSettings(CLI::App& command, const std::string& name) {
  CLI::Option* const option = command.get_option(name)->required();
  option->description(option->get_description() + ". Optional with --env-file");
  for (const char* flag : {"--env-file", "--config-file"}) {
    command.get_option(flag)->each([option](const std::string&) { option->required(false); });
  }
}

absl::StatusOr<server::Config> ReadSettings(const CLI::App& command, SettingsUse use) {
  const auto env_file = command["--env-file"]->as<std::string>();
  const auto yaml = command["--config-file"]->as<std::string>();
  std::vector<std::string> environment;
  if (!env_file.empty()) {
    ETCDD_ASSIGN_OR_RETURN(environment, LoadEnvironment(command, use));
  }
  cmd::ParsedFlags parsed =
      cmd::ParseFlags({"etcdd", "--config-file=" + yaml}, environment, /*reads_secrets=*/false);
  return ConfigOf(std::move(parsed), yaml.empty() ? env_file : yaml);
}

absl::StatusOr<std::map<std::string, std::string>> ReadClientVariables(const CLI::App& command) {
  std::map<std::string, std::string> found;
  if (command.count("--env-file") == 0) return found;
  const auto path = command["--env-file"]->as<std::string>();
  ETCDD_ASSIGN_OR_RETURN(const std::string text, ReadEnvFile(path));
  // No systemd reads a client's script. A member's file is checked again by ReadSettings.
  const absl::Status parsed = ParseEnvironmentFile(text).status();
  if (!parsed.ok() && !IsShellScript(text)) return Mistake(path, parsed.message());
  const auto variables = InstalledVariables(text);
  const auto sets = [&variables](const char* name) {
    return std::ranges::any_of(
        variables, [name](const auto& one) { return absl::StrContains(one.first, name); });
  };
  if (!sets("ETCDCTL_ENDPOINTS") && (sets("ETCD_") || !sets("ETCDCTL_"))) return found;
  // Some installers add etcdctl's variables to a member's file, for use on that machine only.
  if (variables.contains("ETCD_ADVERTISE_CLIENT_URLS") || variables.contains("ETCD_CONFIG_FILE")) {
    return found;
  }
  std::error_code error;
  auto of_client =
      ParseClientFile(text, std::filesystem::canonical(path, error).parent_path().string());
  if (!of_client.ok()) return Mistake(path, of_client.status().message());
  // `undo` takes the archive from it.
  if (const auto url = variables.find("ETCD_BACKUP_URL"); url != variables.end()) {
    of_client->insert(*url);
  }
  return of_client;
}

bool NamesClientUrls(const CLI::App& command, const server::Config& config) {
  const auto path = command["--env-file"]->as<std::string>();
  auto variables = InstalledVariables(ReadEnvFile(path).value_or(""));
  std::string yaml = command["--config-file"]->as<std::string>();
  if (yaml.empty()) yaml = variables["ETCD_CONFIG_FILE"];
  if (yaml.empty() && IsOfService(path)) return true;
  std::vector<std::string> names;
  if (yaml.empty()) {
    names = FlagNamesIn(variables);
  } else {
    const auto file = cmd::ParseYaml(ReadEnvFile(yaml).value_or("")).value_or(cmd::YamlFile());
    for (const auto& entry : file.first.entries)
      names.push_back(absl::AsciiStrToLower(entry.first));
  }
  // A member that advertises no client URL means localhost.
  return std::ranges::count(names, "advertise-client-urls") > 0 ||
         (AreOfMember(names, !yaml.empty()) && ListensOnLocalhost(config));
}

bool HasSettings(const CLI::App& command) {
  return command.count("--env-file") + command.count("--config-file") > 0;
}

bool TakesListFromSettings(const CLI::App& command) {
  const CLI::Option* const list = command.get_option_no_throw("--initial-cluster");
  return HasSettings(command) && list != nullptr && list->count() == 0;
}

absl::Status ApplySettings(CLI::App& command, server::BackupConfig* archive) {
  if (!HasSettings(command)) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(const server::Config config, ReadSettings(command));
  if (archive != nullptr) *archive = config.backup;
  const std::string data_dir = DataDirArgument(command);
  const auto given = [&](const std::string& flag) {
    const CLI::Option* const option = command.get_option_no_throw(flag);
    return option != nullptr && option->count() > 0;
  };
  // The third column says why the value cannot be used for a member.
  const auto if_relative = [](const std::string& path) {
    return path.empty() || path[0] == '/' ? "" : "depend on the member's working directory";
  };
  const bool discovers = config.discovery.UsesRegistry() || config.discovery.UsesDns();
  const bool is_elsewhere = !config.wal_dir.empty() && given(data_dir) &&
                            base::WithoutLastSlashes(command[data_dir]->as<std::string>()) !=
                                base::WithoutLastSlashes(config.data_dir);
  const std::vector<std::array<std::string, 3>> rows = {
      {"URL", config.backup.url},
      {"BACKUP", config.backup.url},
      {"--from", config.backup.url},
      {"--key-file", config.backup.key_file},
      {"--name", config.name},
      {data_dir, config.data_dir, if_relative(config.data_dir)},
      {"--wal-dir", config.wal_dir,
       is_elsewhere ? "name the WAL of another data directory" : if_relative(config.wal_dir)},
      {"--initial-advertise-peer-urls",
       absl::StrJoin(server::UrlTexts(config.initial_advertise_peer_urls), ",")},
      {"--initial-cluster", server::InitialClusterText(config.initial_cluster),
       discovers ? "find the other members by discovery" : ""},
      {"--initial-cluster-token", config.initial_cluster_token}};
  for (const auto& [flag, value, obstacle] : rows) {
    CLI::Option* const option = command.get_option_no_throw(flag);
    if (option == nullptr || option->count() > 0) continue;
    if (!obstacle.empty() && !given("--to-file")) {
      return absl::FailedPreconditionError(
          absl::StrCat("the member's settings ", obstacle, ". Give ", flag));
    }
    option->add_result(value)->run_callback();
  }
  return absl::OkStatus();
}

absl::Status ApplyRestoreSettings(CLI::App& command, RestoreFlags& member, bool writes_file,
                                  server::BackupConfig* archive) {
  member.is_list_from_settings = TakesListFromSettings(command);
  member.is_for_service = HasSettings(command);
  const bool is_in_place = member.is_for_service && command.count("--data-dir") == 0;
  ETCDD_RETURN_IF_ERROR(ApplySettings(command, archive));
  if (!is_in_place || writes_file) return absl::OkStatus();
  return server::CheckDisksAreMounted(*base::NewPosixFileSystem(),
                                      server::DataDir(member.DataDirOrDefault(), member.wal_dir));
}

}  // namespace etcdd::utl
