#include "cmd/etcddutl/cluster/adopted_settings.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/etcdd/secret_files.h"
#include "cmd/etcddutl/environment_file.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/status_macros.h"
#include "server/config/url.h"
#include "server/membership/etcd_release.h"

namespace etcdd::utl::cluster {
namespace {

using init::BadInput;
using init::Variables;

constexpr char kAdvertised[] = "ETCD_ADVERTISE_CLIENT_URLS";
constexpr char kState[] = "ETCD_INITIAL_CLUSTER_STATE";
constexpr char kToken[] = "ETCD_INITIAL_CLUSTER_TOKEN";
constexpr int kFirstMetricsPort = 2381;

std::string ValueOr(const Variables& variables, const char* name, const char* otherwise = "") {
  const auto found = variables.find(name);
  return found == variables.end() ? otherwise : found->second;
}

// A member may advertise 0.0.0.0, which leads a client to its own machine.
absl::StatusOr<std::vector<server::Url>> AdvertisedUrls(const FoundServer& server,
                                                        const init::Host& address) {
  ETCDD_ASSIGN_OR_RETURN(auto urls, server::ParseUrlList(ValueOr(server.variables, kAdvertised,
                                                                 "http://localhost:2379")));
  for (server::Url& url : urls) {
    if (url.host != "0.0.0.0" && url.host != "::") continue;
    url.host = address.text;
    url.address = absl::StrCat(address.InUrl(), ":", url.port);
  }
  return urls;
}

// A file that logrotate creates anew would belong to etcd's user, and stop the member's next start.
void LogToJournal(const std::string& name, Variables& variables, AdoptedSettings& adopted) {
  variables.erase("ETCD_LOGGER");
  const auto outputs = variables.find("ETCD_LOG_OUTPUTS");
  if (outputs == variables.end()) return;
  for (const absl::string_view output : absl::StrSplit(outputs->second, ',')) {
    if (std::set<absl::string_view>{"default", "stderr", "stdout", "systemd/journal"}.contains(
            output)) {
      continue;
    }
    adopted.notes.push_back(absl::StrCat(name, " will log to the journal in place of ", output));
    for (const char* each :
         {"ETCD_LOG_OUTPUTS", "ETCD_ENABLE_LOG_ROTATION", "ETCD_LOG_ROTATION_CONFIG_JSON"}) {
      variables.erase(each);
    }
    return;
  }
}

// `cluster` and install.sh ask the first URL whether the member has a leader, and have no TLS.
void AddMetricsUrl(const FoundMember& member, Variables& variables) {
  std::string& urls = variables["ETCD_LISTEN_METRICS_URLS"];
  if (urls.starts_with("http://")) return;
  int port = kFirstMetricsPort;
  while (member.server.ports.contains(port)) ++port;
  urls = absl::StrCat("http://127.0.0.1:", port, urls.empty() ? "" : ",", urls);
}

absl::Status AddBackup(const init::ClusterOptions& options, Variables& variables) {
  if (options.backup_url.empty()) return absl::OkStatus();
  const std::string present = ValueOr(variables, "ETCD_BACKUP_URL");
  if (present.empty()) variables.merge(init::BackupVariables(options));
  if (present.empty() || present == options.backup_url) return absl::OkStatus();
  return BadInput("it has another backup already. Leave out --backup-url");
}

// The variables that name a secret, by its name in a member's folder.
std::map<std::string, const char*> SecretVariables(const Variables& variables) {
  const bool has_peer_secret = variables.contains("ETCD_PEER_TLS_SECRET_FILE");
  std::map<std::string, const char*> names = {
      {init::kPeerSecret, has_peer_secret ? "ETCD_PEER_TLS_SECRET_FILE" : "ETCD_JOIN_SECRET_FILE"},
      {init::kBackupKey, "ETCD_BACKUP_KEY_FILE"},
      {init::kBackupCredentials, "AWS_SHARED_CREDENTIALS_FILE"}};
  std::erase_if(names, [&](const auto& each) { return ValueOr(variables, each.second).empty(); });
  return names;
}

// etcdd also reads variables that are not flags.
Variables AllVariables(const FoundServer& server) {
  Variables variables = server.variables;
  for (const auto& [name, value] :
       InstalledVariables(server.is_etcdd ? server.etcdd_settings : "")) {
    if (!name.starts_with("ETCD_") || name.starts_with(cmd::kRootPassword))
      variables.emplace(name, value);
  }
  return variables;
}

absl::StatusOr<Variables> OwnSettings(const FoundMember& member, AdoptedSettings& adopted) {
  const FoundServer& server = member.server;
  Variables variables = AllVariables(server);
  for (const auto& [file, name] : SecretVariables(variables))
    variables[name] = init::Installed(file.c_str());
  ETCDD_ASSIGN_OR_RETURN(const server::Url peer_url, server::ParseUrl(member.peer_urls.front()));
  ETCDD_ASSIGN_OR_RETURN(const init::Host host, init::ParseHost(peer_url.host));
  ETCDD_ASSIGN_OR_RETURN(const auto client_urls, AdvertisedUrls(server, host));
  variables[kAdvertised] = absl::StrJoin(server::UrlTexts(client_urls), ",");
  variables["ETCD_INITIAL_ADVERTISE_PEER_URLS"] = absl::StrJoin(member.peer_urls, ",");
  // Only the first start of a member reads those.
  std::erase_if(variables, [](const auto& each) {
    return each.first.starts_with("ETCD_DISCOVERY") ||
           each.first.starts_with("ETCD_FORCE_NEW_CLUSTER");
  });
  if (!server.is_etcdd) {
    variables["ETCD_TAKE_OVER_ETCD_DATA"] = "true";
    if (server.can_move_data) variables.erase("ETCD_DATA_DIR");
    LogToJournal(member.name, variables, adopted);
    adopted.notes.push_back(absl::StrCat(
        "The data of ", member.name,
        server.can_move_data ? absl::StrCat(" will move to ", init::kDefaultDataDir, " from ")
                             : " stays in ",
        server.service.data_dir));
  }
  if (ValueOr(variables, "ETCD_DATA_DIR") == init::kDefaultDataDir)
    variables.erase("ETCD_DATA_DIR");
  if (member.is_learner) {
    variables["ETCD_STANDBY"] = "true";
    adopted.notes.push_back(member.name + " is a learner, and stays one as a standby");
  }
  if (!server.ignored.empty()) {
    adopted.notes.push_back(
        absl::StrCat("etcdd does not know these variables of ", member.name,
                     ", so they are left out: ", absl::StrJoin(server.ignored, ", ")));
  }
  AddMetricsUrl(member, variables);
  // It decides who may join once the cluster has passwords.
  if (!variables.contains("ETCD_PEER_TLS_SECRET_FILE")) {
    variables.emplace("ETCD_JOIN_SECRET_FILE", init::Installed(init::kPeerSecret));
  }
  return variables;
}

// After a full stop no member can tell it. The newest patch allows the least without a login.
std::string NewestEtcdRelease(const std::vector<FoundMember>& found) {
  std::optional<membership::Release> newest;
  for (const FoundMember& member : found) {
    if (!member.server.is_etcdd)
      newest = std::max(newest, membership::ParseExactRelease(member.server.release));
  }
  return newest.has_value() ? membership::ReleaseText(*newest) : "";
}

}  // namespace

absl::StatusOr<AdoptedSettings> AdoptSettings(const std::vector<FoundMember>& found,
                                              const init::ClusterOptions& options,
                                              const std::string& new_token) {
  std::set<std::string> list;
  std::string token = new_token;
  for (const FoundMember& member : found) {
    for (const std::string& url : member.peer_urls) list.insert(member.name + "=" + url);
    // A machine that an earlier directory has prepared has them too.
    const Variables installed = InstalledVariables(member.server.etcdd_settings);
    if (ValueOr(installed, kState) == "auto" && installed.contains(kToken))
      token = installed.at(kToken);
  }
  const std::string replaced = NewestEtcdRelease(found);
  AdoptedSettings adopted;
  for (const FoundMember& member : found) {
    const auto adopt = [&]() -> absl::StatusOr<init::MemberSettings> {
      ETCDD_RETURN_IF_ERROR(init::CheckName(member.name));
      ETCDD_ASSIGN_OR_RETURN(Variables variables, OwnSettings(member, adopted));
      ETCDD_RETURN_IF_ERROR(AddBackup(options, variables));
      variables[init::kInitialCluster] = absl::StrJoin(list, ",");
      variables[kState] = "auto";
      variables[kToken] = token;
      if (!replaced.empty()) variables["ETCD_REPLACED_ETCD_RELEASE"] = replaced;
      return init::ParseMemberSettings(init::VariablesText(variables));
    };
    absl::StatusOr<init::MemberSettings> settings = adopt();
    if (!settings.ok())
      return BadInput(ForTerminal(member.name), ": ", settings.status().message());
    adopted.members.push_back(*std::move(settings));
  }
  ETCDD_RETURN_IF_ERROR(init::CheckCluster(init::MembersOf(adopted.members)));
  return adopted;
}

std::map<std::string, std::string> SecretsOf(const FoundServer& server) {
  const Variables variables = AllVariables(server);
  std::map<std::string, std::string> paths;
  for (const auto& [file, name] : SecretVariables(variables)) paths[file] = variables.at(name);
  return paths;
}

absl::StatusOr<server::Url> ClientUrlOf(const FoundServer& server, const init::Host& address) {
  ETCDD_ASSIGN_OR_RETURN(const auto urls, AdvertisedUrls(server, address));
  return init::UrlForOthers(urls);
}

}  // namespace etcdd::utl::cluster
