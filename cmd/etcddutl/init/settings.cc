#include "cmd/etcddutl/init/settings.h"

#include <algorithm>
#include <set>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cmd/etcdd/flags.h"
#include "cmd/etcddutl/environment_file.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/objects/store_url.h"
#include "server/base/status_macros.h"
#include "server/base/text/shell_word.h"
#include "server/base/text/typed_text.h"

namespace etcdd::utl::init {
namespace {

constexpr char kMetricsUrls[] = "ETCD_LISTEN_METRICS_URLS";

constexpr const char* kFileVariables[] = {"ETCD_CERT_FILE",
                                          "ETCD_KEY_FILE",
                                          "ETCD_TRUSTED_CA_FILE",
                                          "ETCD_CLIENT_CRL_FILE",
                                          "ETCD_PEER_CERT_FILE",
                                          "ETCD_PEER_KEY_FILE",
                                          "ETCD_PEER_TRUSTED_CA_FILE",
                                          "ETCD_PEER_CLIENT_CERT_FILE",
                                          "ETCD_PEER_CLIENT_KEY_FILE",
                                          "ETCD_PEER_CRL_FILE",
                                          "ETCD_PEER_TLS_SECRET_FILE",
                                          "ETCD_JOIN_SECRET_FILE",
                                          "ETCD_ROOT_PASSWORD_FILE",
                                          "ETCD_BACKUP_KEY_FILE"};

std::string HttpsUrl(const Host& host, int port) {
  return absl::StrCat("https://", host.InUrl(), ":", port);
}

// systemd and a shell read the same value from this line.
std::string Assignment(const std::string& name, const std::string& value) {
  const bool is_plain = std::ranges::all_of(value, [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || absl::StrContains("-_./:,=[]", c);
  });
  return absl::StrCat(name, "=", is_plain ? value : base::ShellWord(value));
}

// The error quotes no value, because it may be a secret.
absl::Status CheckPrintable(const std::string& source, const std::string& value) {
  if (std::ranges::all_of(value, absl::ascii_isprint)) return absl::OkStatus();
  return BadInput(source, " has a control character or one outside ASCII. Remove that character");
}

// An empty value means that the variable is not set.
Variables OwnVariables(const Member& member, int client_port, int peer_port) {
  // A member cannot listen on a DNS name.
  const Host any{member.host.IsLoopback() ? "127.0.0.1" : "0.0.0.0", true};
  const Host& listener = member.host.is_ip ? member.host : any;
  return {{"ETCD_NAME", member.name},
          {"ETCD_LISTEN_CLIENT_URLS", HttpsUrl(listener, client_port)},
          {"ETCD_ADVERTISE_CLIENT_URLS", HttpsUrl(member.host, client_port)},
          {"ETCD_LISTEN_PEER_URLS", HttpsUrl(listener, peer_port)},
          {"ETCD_INITIAL_ADVERTISE_PEER_URLS", HttpsUrl(member.host, peer_port)},
          {kInitialCluster, member.name + "=" + HttpsUrl(member.host, peer_port)},
          {"ETCD_STANDBY", member.is_standby ? "true" : ""},
          {"ETCD_LEADER_PRIORITY", member.priority > 0 ? absl::StrCat(member.priority) : ""}};
}

Variables SharedVariables(const std::string& token) {
  return {{"ETCD_INITIAL_CLUSTER_STATE", "auto"},
          {"ETCD_INITIAL_CLUSTER_TOKEN", token},
          {"ETCD_PEER_TLS_SECRET_FILE", Installed(kPeerSecret)},
          {"ETCD_CERT_FILE", Installed(kServerCertificate)},
          {"ETCD_KEY_FILE", Installed(kServerKey)},
          {"ETCD_TRUSTED_CA_FILE", Installed(kCaCertificate)},
          {"ETCD_CLIENT_CERT_AUTH", "true"}};
}

absl::Status AddAssignment(const std::string& text, Variables& variables) {
  const size_t equals = text.find('=');
  const std::string name = text.substr(0, equals);
  if (equals == std::string::npos || name.empty() || name[0] < 'A' ||
      name.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") != std::string::npos) {
    return BadInput("--set needs VARIABLE=VALUE. Write it like ETCD_ELECTION_TIMEOUT=2000");
  }
  ETCDD_RETURN_IF_ERROR(CheckPrintable("--set " + name, text));
  if (variables.emplace(name, text.substr(equals + 1)).second) return absl::OkStatus();
  return BadInput("--set ", name, ": init or an earlier --set chooses this variable. Leave it ",
                  "out, and see `etcddutl init --help`");
}

std::string NoticeText(const cmd::Notice& notice) {
  const std::string* const detail =
      notice.fields.empty() ? nullptr : std::get_if<std::string>(&notice.fields.front().value);
  return ForTerminal(detail == nullptr ? notice.message : notice.message + ": " + *detail);
}

absl::StatusOr<server::Config> ConfigOf(const Variables& variables) {
  if (variables.contains("ETCD_CONFIG_FILE")) {
    return BadInput("ETCD_CONFIG_FILE makes a member ignore all other variables. Leave it out");
  }
  std::vector<std::string> environment;
  for (const auto& [name, value] : variables) environment.push_back(absl::StrCat(name, "=", value));
  cmd::ParsedFlags parsed = cmd::ParseFlags({"etcdd"}, environment, /*reads_secrets=*/false);
  if (!parsed.run) {
    std::string cause = "etcdd would not start with these settings";
    for (const cmd::Notice& notice : parsed.notices) {
      if (notice.level != base::LogLevel::kInfo) absl::StrAppend(&cause, ": ", NoticeText(notice));
    }
    return BadInput(cause, ". Compare them with `etcdd --help`");
  }
  for (const cmd::Notice& notice : parsed.notices) {
    if (!notice.is_unknown_variable) continue;
    return BadInput(NoticeText(notice), ". Compare its name with `etcdd --help`");
  }
  return std::move(parsed.config);
}

absl::StatusOr<MemberSettings> SettingsOf(Variables variables) {
  std::erase_if(variables, [](const auto& variable) { return variable.second.empty(); });
  MemberSettings settings;
  ETCDD_ASSIGN_OR_RETURN(settings.config, ConfigOf(variables));
  const server::Config& config = settings.config;
  if (config.initial_advertise_peer_urls.empty() || config.advertise_client_urls.empty()) {
    return BadInput("the member advertises no URL. Set ETCD_ADVERTISE_CLIENT_URLS and ",
                    "ETCD_INITIAL_ADVERTISE_PEER_URLS");
  }
  ETCDD_ASSIGN_OR_RETURN(const Host host, ParseHost(config.initial_advertise_peer_urls[0].host));
  settings.member = {config.name, host, config.standby,
                     static_cast<uint32_t>(config.leader_priority)};
  settings.variables = std::move(variables);
  return settings;
}

absl::Status CheckPorts(const ClusterOptions& options, const server::Config& config) {
  const auto is_taken = [&options](const server::Url& url) {
    return url.port == options.client_port || url.port == options.peer_port;
  };
  if (options.client_port != options.peer_port &&
      std::ranges::none_of(config.listen_metrics_urls, is_taken)) {
    return absl::OkStatus();
  }
  return BadInput("two listeners have the same port. Use different ones for --client-port, ",
                  "--peer-port and ", kMetricsUrls, " (2381 by default)");
}

// Why systemd would not read this as a shell does, or null. `text` has no open quote.
const char* FaultOfAssignment(const std::string& text) {
  const size_t equals = text.find('=');
  const std::string name(absl::StripAsciiWhitespace(text.substr(0, equals)));
  if (name.starts_with("export ")) return "systemd skips a line with `export`. Delete that word";
  if (equals == std::string::npos || name.empty() ||
      !std::ranges::all_of(name, [](char c) { return absl::ascii_isalnum(c) || c == '_'; })) {
    return "systemd skips this line. Write it as VARIABLE=VALUE";
  }
  for (size_t i = equals + 1; i < text.size(); ++i) {
    if ((text[i] == '#' || text[i] == ';') && absl::ascii_isblank(text[i - 1]) &&
        ParseEnvironmentFile(text.substr(0, i)).ok()) {
      return "systemd takes the comment as part of the value. Give it its own line";
    }
  }
  return nullptr;
}

}  // namespace

// The error shows only the line's first words, because the value may be a secret.
absl::Status CheckLines(const std::string& text) {
  const std::vector<std::string> lines = absl::StrSplit(base::WithoutByteOrderMark(text), '\n');
  for (size_t next = 0; next < lines.size();) {
    std::string line(absl::StripLeadingAsciiWhitespace(lines[next++]));
    const size_t number = next;
    if (line.empty() || line[0] == '#' || line[0] == ';') continue;
    while (next < lines.size() && (line.ends_with('\\') || !ParseEnvironmentFile(line).ok())) {
      absl::StrAppend(&line, "\n", lines[next++]);
    }
    const absl::Status parsed = ParseEnvironmentFile(line).status();
    if (!parsed.ok()) {
      return BadInput("line ", number, ": ", ForTerminal(std::string(parsed.message())));
    }
    if (const char* const fault = FaultOfAssignment(line)) {
      const size_t shown = line.find_first_of(line.starts_with("export ") ? "=" : "=: \t");
      return BadInput("line ", number, " (", ForTerminal(line.substr(0, shown)), "): ", fault);
    }
  }
  return absl::OkStatus();
}

std::string ValuesForScript(const std::string& of_folder, const std::string& present,
                            const std::string& installed, const std::string& started) {
  std::string lines =
      absl::StrCat("etcdd ONLY_COMMENTS ", HasOnlyComments(present) ? "yes" : "no", "\n");
  for (const auto& [file, text] :
       {std::pair(kMemberSettings, &of_folder), std::pair(kInstalledCopy, &installed),
        std::pair(kStartedCopy, &started)}) {
    Variables variables = InstalledVariables(*text);
    for (const char* name : {"ETCD_NAME", "ETCD_LISTEN_CLIENT_URLS", "ETCD_LISTEN_PEER_URLS",
                             kMetricsUrls, "ETCD_BACKUP_URL", "ETCD_BACKUP_KEY_FILE",
                             "ETCD_BACKUP_READ_ONLY", "AWS_SHARED_CREDENTIALS_FILE"}) {
      absl::StrAppend(&lines, file, " ", name, " ",
                      absl::StrReplaceAll(variables[name], {{"\n", " "}}), "\n");
    }
  }
  return lines;
}

std::string PlainSettingsText(const std::string& text) {
  std::string lines;
  for (const auto& [name, value] : InstalledVariables(text)) {
    if (FaultOfAssignment(name + "=") != nullptr) continue;
    absl::StrAppend(&lines, Assignment(name, value), "\n");
  }
  return lines;
}

std::string Installed(const char* file) { return absl::StrCat("/etc/etcdd/", file); }

absl::Status CheckBackup(const ClusterOptions& options) {
  if (!options.backup_credentials_file.empty() && !options.backup_url.starts_with("s3://")) {
    return BadInput(
        "--backup-credentials-file is only for S3. Add --backup-url s3://BUCKET/PREFIX");
  }
  if (options.backup_url.empty()) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(CheckPrintable("--backup-url", options.backup_url));
  const absl::Status parsed = objects::ParseStoreUrl(options.backup_url).status();
  if (parsed.ok()) return absl::OkStatus();
  return BadInput("--backup-url: ", parsed.message(), ". Use s3://BUCKET/PREFIX or file:///PATH");
}

Variables BackupVariables(const ClusterOptions& options) {
  return {{"ETCD_BACKUP_URL", options.backup_url},
          {"ETCD_BACKUP_KEY_FILE", options.backup_url.empty() ? "" : Installed(kBackupKey)},
          {"AWS_SHARED_CREDENTIALS_FILE",
           options.backup_credentials_file.empty() ? "" : Installed(kBackupCredentials)}};
}

std::vector<std::string> FilesToRead(const Variables& variables) {
  std::vector<std::string> files;
  for (const char* name : kFileVariables) {
    if (variables.contains(name)) files.push_back(variables.at(name));
  }
  const auto token = variables.find("ETCD_AUTH_TOKEN");
  const std::string options = token == variables.end() ? "" : token->second;
  for (absl::string_view option : absl::StrSplit(options, ',')) {
    if (absl::ConsumePrefix(&option, "pub-key=") || absl::ConsumePrefix(&option, "priv-key=")) {
      files.emplace_back(option);
    }
  }
  std::erase_if(files, [](const std::string& path) { return !path.starts_with('/'); });
  return files;
}

const server::Url& UrlForOthers(const std::vector<server::Url>& urls) {
  const auto found = std::ranges::find_if(urls, [](const server::Url& url) {
    return !url.IsUnix() && !ParseHost(url.host).value_or(Host()).IsLoopback();
  });
  return found == urls.end() ? urls.front() : *found;
}

std::vector<Member> MembersOf(const std::vector<MemberSettings>& cluster) {
  std::vector<Member> members;
  for (const MemberSettings& each : cluster) members.push_back(each.member);
  return members;
}

absl::StatusOr<std::vector<MemberSettings>> NewClusterSettings(const std::vector<Member>& members,
                                                               const ClusterOptions& options,
                                                               const std::string& token) {
  ETCDD_RETURN_IF_ERROR(CheckBackup(options));
  std::set<std::string> list;
  for (const Member& member : members) {
    list.insert(member.name + "=" + HttpsUrl(member.host, options.peer_port));
  }
  std::vector<MemberSettings> cluster;
  for (const Member& member : members) {
    Variables variables = OwnVariables(member, options.client_port, options.peer_port);
    variables[kInitialCluster] = absl::StrJoin(list, ",");
    variables.merge(SharedVariables(token));
    variables.merge(BackupVariables(options));
    for (const std::string& text : options.assignments) {
      ETCDD_RETURN_IF_ERROR(AddAssignment(text, variables));
    }
    // These come last, so that --set can change them. The metrics port has no TLS.
    variables.emplace(kMetricsUrls, "http://127.0.0.1:2381");
    variables.emplace(kCrlFile, Installed(kRevocationList));
    if (!variables.contains("ETCD_AUTO_COMPACTION_MODE")) {
      variables.emplace("ETCD_AUTO_COMPACTION_RETENTION", "1h");
    }
    variables.emplace("ETCD_AUTO_COMPACTION_MIN_RETENTION", "5m");
    ETCDD_ASSIGN_OR_RETURN(cluster.emplace_back(), SettingsOf(std::move(variables)));
    ETCDD_RETURN_IF_ERROR(CheckPorts(options, cluster.back().config));
  }
  return cluster;
}

absl::StatusOr<MemberSettings> AddedMemberSettings(const Member& member,
                                                   const std::vector<MemberSettings>& cluster) {
  const MemberSettings& model = *std::ranges::min_element(
      cluster, {}, [](const MemberSettings& each) { return each.member.is_standby; });
  Variables variables = OwnVariables(member, model.config.advertise_client_urls[0].port,
                                     model.config.initial_advertise_peer_urls[0].port);
  std::set<std::string> list = absl::StrSplit(InitialClusterOf(cluster), ',');
  list.insert(variables[kInitialCluster]);
  variables[kInitialCluster] = absl::StrJoin(list, ",");
  variables.insert(model.variables.begin(), model.variables.end());
  // The operator may have moved the metrics port to the machine's own address.
  const std::string listener = member.host.is_ip ? member.host.InUrl() : "0.0.0.0";
  absl::StrReplaceAll({{"//" + model.member.host.InUrl() + ":", "//" + listener + ":"}},
                      &variables[kMetricsUrls]);
  return SettingsOf(std::move(variables));
}

std::string InitialClusterOf(const std::vector<MemberSettings>& cluster) {
  std::set<std::string> list;
  for (const MemberSettings& each : cluster) {
    for (const server::Url& url : each.config.initial_advertise_peer_urls) {
      list.insert(each.member.name + "=" + url.ToString());
    }
  }
  return absl::StrJoin(list, ",");
}

std::string EndpointsOf(const std::vector<MemberSettings>& cluster) {
  std::set<std::string> urls;
  for (const MemberSettings& each : cluster) {
    if (!each.member.is_standby)
      urls.insert(UrlForOthers(each.config.advertise_client_urls).ToString());
  }
  return absl::StrJoin(urls, ",");
}

std::string VariablesText(const Variables& variables) {
  std::string text;
  for (const auto& [name, value] : variables) absl::StrAppend(&text, Assignment(name, value), "\n");
  return text;
}

std::string MemberSettingsText(const MemberSettings& settings) {
  return absl::StrCat("# `etcddutl` wrote these settings. To change them, edit ",
                      settings.member.name, "/", kMemberSettings,
                      "\n# in its directory, and run `etcddutl cluster apply`.\n",
                      VariablesText(settings.variables));
}

std::string ClientSettingsText(const std::string& endpoints,
                               const std::map<std::string, std::string>& folder,
                               const Variables& more) {
  std::string lines = Assignment(kEndpoints, endpoints) + "\n";
  std::string names = kEndpoints;
  for (const auto& [name, file] : kClientFiles) {
    if (!folder.contains(file)) continue;
    absl::StrAppend(&lines, name, "=$etcdctl_folder/", file, "\n");
    absl::StrAppend(&names, " ", name);
  }
  for (const auto& [name, value] : more) absl::StrAppend(&names, " ", name);
  // The file finds its own folder, so the folder can move to another machine.
  return absl::StrCat(
      "# Sets up etcdctl and etcddutl. Load it into bash or zsh with the `.` command.\n",
      "# In other shells, change to this folder first.\n",
      "etcdctl_folder=$(dirname -- \"$(realpath -- \"${BASH_SOURCE:-$0}\")\")\n",
      "[ -n \"${BASH_VERSION-}${ZSH_VERSION-}\" ] || etcdctl_folder=$PWD\n", lines,
      VariablesText(more), "export ", names, "\n", "unset etcdctl_folder\n");
}

absl::StatusOr<MemberSettings> ParseMemberSettings(const std::string& text) {
  ETCDD_RETURN_IF_ERROR(CheckLines(text));
  ETCDD_ASSIGN_OR_RETURN(Variables variables, ParseEnvironmentFile(text));
  return SettingsOf(std::move(variables));
}

absl::StatusOr<MemberSettings> ParseMemberAddresses(const std::string& text) {
  Variables all = InstalledVariables(text);
  Variables kept;
  for (const char* name : {"ETCD_NAME", "ETCD_ADVERTISE_CLIENT_URLS", kInitialCluster,
                           "ETCD_INITIAL_ADVERTISE_PEER_URLS", "ETCD_INITIAL_CLUSTER_TOKEN"}) {
    kept[name] = all[name];
  }
  return SettingsOf(std::move(kept));
}

absl::StatusOr<std::string> WithValue(const std::string& text, const std::string& name,
                                      const std::string& value) {
  ETCDD_ASSIGN_OR_RETURN(Variables expected, ParseEnvironmentFile(text));
  expected[name] = value;
  std::vector<std::string> lines = absl::StrSplit(text, '\n');
  for (std::string& line : lines) {
    if (line.starts_with(name + "=")) line = Assignment(name, value);
  }
  std::string changed = absl::StrJoin(lines, "\n");
  if (ParseEnvironmentFile(changed).value_or(Variables()) == expected) return changed;
  return BadInput("cannot update ", name, ". Write it on one line that begins with ", name, "=");
}

}  // namespace etcdd::utl::init
