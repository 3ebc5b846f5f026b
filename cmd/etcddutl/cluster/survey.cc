#include "cmd/etcddutl/cluster/survey.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cmd/etcdd/flags.h"
#include "cmd/etcddutl/cluster/machine/services.h"
#include "cmd/etcddutl/cluster/probe.h"
#include "cmd/etcddutl/init/file_hashes.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/migrate/migration_plan.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"
#include "server/membership/etcd_release.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kByHand[] = "Switch it by hand, as docs/reference/migration-rules.md shows";

template <typename... Parts>
absl::Status Obstacle(const Parts&... parts) {
  return absl::FailedPreconditionError(ForTerminal(absl::StrCat(parts...)));
}

std::string LineOf(const Probe& facts, const std::string& key) {
  return std::string(absl::StripSuffix(facts.FileText(key), "\n"));
}

std::vector<std::string> WordsOf(const Probe& facts, const char* key) {
  std::vector<std::string> words = absl::StrSplit(facts.FileText(key), absl::ByChar('\0'));
  words.pop_back();  // each ends with that byte
  return words;
}

bool IsBelow(const std::string& path, const std::string& folder) {
  return (path + "/").starts_with(folder + "/");
}

std::string Absolute(const std::string& directory, const std::string& path) {
  return base::WithoutLastSlashes((std::filesystem::path(directory) / path).lexically_normal());
}

absl::Status CheckItIsAService(const Probe& facts) {
  const std::string group = facts.Value("control-group");
  const bool is_on_host = facts.Value("servers") != "0";
  if (absl::StrContains(group, "kubepods") || facts.Has("static-pod") ||
      (!is_on_host && facts.Has("pod"))) {
    return Obstacle(
        "etcd runs in a pod. For kubeadm's static pods see docs/kubernetes.md, and for ",
        "a Helm chart docs/helm.md");
  }
  const auto is_set = [&facts](const char* property) { return !facts.Value(property).empty(); };
  if ((!is_on_host && facts.Has("container")) ||
      std::ranges::any_of(std::array{"RootDirectory", "RootImage", "NetworkNamespacePath"},
                          is_set)) {
    return Obstacle("etcd runs in a container. Replace its image, as ",
                    "docs/reference/migration-rules.md shows");
  }
  if (!is_on_host) {
    return Obstacle("no etcd runs there. Start it, or remove that member from the cluster");
  }
  if (facts.Value("servers") != "1") {
    return Obstacle("it runs several members, and the service etcdd runs one. ", kByHand);
  }
  if (!group.ends_with(".service") || absl::StrContains(group, "/user@")) {
    return Obstacle("etcd does not run as a system service of systemd. ", kByHand);
  }
  if (facts.Has("shared-unit")) {
    return Obstacle("etcd runs inside ", group.substr(group.rfind('/') + 1),
                    ", whose other programs would stop with it. For k0s and the like see ",
                    "docs/distributions.md. ", kByHand);
  }
  return absl::OkStatus();
}

absl::Status CheckUnitOfEtcd(const Probe& facts, const std::string& unit) {
  if (facts.Value("DynamicUser") == "yes") return Obstacle(unit, " has a DynamicUser. ", kByHand);
  if (!facts.Value("IPAddressDeny").empty() && !facts.Has("etcdd-filters-addresses")) {
    return Obstacle(unit,
                    " keeps clients out with IPAddressDeny=. Copy its IPAddress* lines, below ",
                    "[Service], into a file /etc/systemd/system/etcdd.service.d/NAME.conf");
  }
  for (const char* property : {"RequiredBy", "BoundBy", "ConsistsOf"}) {
    if (facts.Value(property).empty()) continue;
    return Obstacle(facts.Value(property), " would stop with ", unit, ". Replace its Requires=, ",
                    "BindsTo= or PartOf= with Wants=, and run `systemctl daemon-reload`");
  }
  return absl::OkStatus();
}

absl::Status ReadSettings(LookAtMachine look, const Probe& facts, FoundServer& found) {
  const std::string directory = LineOf(facts, "directory");
  const std::vector<std::string> arguments = WordsOf(facts, "arguments");
  if (directory.empty() || arguments.empty()) {
    return Obstacle("cannot read the server's process in /proc. If it was restarting, try again");
  }
  if (found.is_etcdd && arguments.size() > 1) {
    return Obstacle("etcdd has flags, which would conflict with the directory's settings. Move ",
                    "them to /etc/default/etcdd as ETCD_* variables, and restart the member");
  }
  const auto read_file = [&](const std::string& path) -> absl::StatusOr<std::string> {
    auto text = FileOfMachine(look, Absolute(directory, path));
    if (!text.ok() || !text->empty()) return text;
    return absl::NotFoundError(Absolute(directory, path) + " is missing or empty");
  };
  auto read = cmd::ReadAsVariables(arguments, WordsOf(facts, "environment"), read_file);
  if (!read.ok()) {
    return Obstacle("etcdd cannot take its settings: ", read.status().message(),
                    ". Change them, and restart that member");
  }
  found.ignored = std::move(read->ignored);
  init::Variables& variables = found.variables = std::move(read->variables);
  std::erase_if(variables, [](const auto& each) { return each.second.empty(); });
  variables.emplace("ETCD_NAME", "default");
  variables.emplace("ETCD_DATA_DIR", variables["ETCD_NAME"] + ".etcd");
  for (auto& [name, value] : variables) {
    if (name.ends_with("_FILE") || name.ends_with("_DIR")) value = Absolute(directory, value);
    if (name != "ETCD_AUTH_TOKEN") continue;
    std::vector<std::string> options = absl::StrSplit(value, ',');
    for (std::string& option : options) {
      if (!option.starts_with("pub-key=") && !option.starts_with("priv-key=")) continue;
      const size_t path = option.find('=') + 1;
      option = option.substr(0, path) + Absolute(directory, option.substr(path));
    }
    value = absl::StrJoin(options, ",");
  }
  found.service.data_dir = variables["ETCD_DATA_DIR"];
  if (variables.contains("ETCD_WAL_DIR")) found.service.wal_dir = variables["ETCD_WAL_DIR"];
  const auto forces = variables.find("ETCD_FORCE_NEW_CLUSTER");
  if (found.is_etcdd || forces == variables.end() ||
      !cmd::ParseBool(forces->second).value_or(true)) {
    return absl::OkStatus();
  }
  return Obstacle(
      "etcd has --force-new-cluster, so its next start would leave the cluster. Remove ",
      "that, and restart it");
}

// `real` is where the links in `path` lead.
absl::Status CheckPath(const Probe& facts, const std::string& path, const std::string& real,
                       bool is_written) {
  if (real.empty()) return Obstacle("the settings name ", path, ", which does not exist");
  std::vector<std::string> hidden = {"/home", "/root", "/run/user", "/tmp", "/var/tmp"};
  if (is_written) hidden.insert(hidden.end(), {"/usr", "/boot", "/etc"});
  const auto is_below = [&](const std::string& top) {
    return IsBelow(path, top) || IsBelow(real, top);
  };
  if (const auto top = std::ranges::find_if(hidden, is_below); top != hidden.end()) {
    return Obstacle("the service etcdd cannot use ", path, ", because its sandbox protects ", *top,
                    ". Move it elsewhere, and restart etcd with the new path");
  }
  if (facts.Has("purged") && (is_below("/var/lib/etcd") || is_below(LineOf(facts, "purged")))) {
    return Obstacle(
        "etcdd would go on using ", path, ", and `apt purge etcd-server` deletes all of ",
        "/var/lib/etcd. Move or mount it elsewhere, such as below /srv, and restart etcd ",
        "with the new path");
  }
  return absl::OkStatus();
}

absl::Status InspectData(LookAtMachine look, FoundServer& found) {
  const EtcdService& etcd = found.service;
  std::vector<std::string> paths = {etcd.data_dir, etcd.wal_dir};
  const size_t directories = paths.size();
  std::ranges::move(init::FilesToRead(found.variables), std::back_inserter(paths));
  std::vector<std::string> request = {"inspect_data"};
  request.insert(request.end(), paths.begin(), paths.end());
  ETCDD_ASSIGN_OR_RETURN(const std::string output, look(request));
  const Probe facts(output);
  found.can_move_data = facts.Value("can-move") == "yes";
  if (!facts.Has("database")) {
    return Obstacle(etcd.data_dir, "/member/snap/db is not a regular file. ", kByHand);
  }
  if (facts.Has("earlier-switch") || (facts.Has("other-member") && found.can_move_data)) {
    return Obstacle(facts.Has("earlier-switch") ? etcd.data_dir + "/member/member.etcd"
                                                : "/var/lib/etcdd/member",
                    " has files of an earlier member. Move it away");
  }
  for (size_t i = found.can_move_data ? 1 : 0; i < paths.size(); ++i) {
    if (paths[i].empty()) continue;
    ETCDD_RETURN_IF_ERROR(
        CheckPath(facts, paths[i], LineOf(facts, absl::StrCat("path:", i)), i < directories));
  }
  if (found.can_move_data && IsBelow(etcd.wal_dir, etcd.data_dir + "/member")) {
    return Obstacle("--wal-dir names a folder in ", etcd.data_dir, "/member. Remove that setting ",
                    "if it is the default, or move the WAL, and restart etcd");
  }
  DiskFacts disk{etcd.data_dir};
  const std::pair<std::string, std::string> free = absl::StrSplit(facts.Value("free"), ' ');
  uint64_t block_bytes = 0;
  if (!absl::SimpleAtoi(facts.Value("used"), &disk.used_bytes) ||
      !absl::SimpleAtoi(free.first, &disk.free_bytes) ||
      !absl::SimpleAtoi(free.second, &block_bytes)) {
    return Obstacle("cannot measure the space in ", etcd.data_dir);
  }
  disk.free_bytes *= block_bytes;
  const auto lack = FindLackOfSpace(disk);
  return lack.has_value() ? Obstacle(lack->text) : absl::OkStatus();
}

}  // namespace

std::string FoundServer::Hash() const {
  return init::HashOfText(is_etcdd ? init::PlainSettingsText(etcdd_settings)
                                   : release + "\n" + init::VariablesText(variables));
}

absl::StatusOr<FoundServer> Survey(LookAtMachine look) {
  ETCDD_ASSIGN_OR_RETURN(const std::string output, look({"find_server"}));
  const Probe facts(output);
  ETCDD_RETURN_IF_ERROR(CheckItIsAService(facts));
  FoundServer found;
  EtcdService& service = found.service;
  const std::string group = facts.Value("control-group");
  service.unit = group.substr(group.rfind('/') + 1);
  // An upgrade of the package may have replaced the file.
  service.program = std::string(absl::StripSuffix(LineOf(facts, "program"), " (deleted)"));
  service.groups = std::string(absl::StripAsciiWhitespace(facts.Value("groups")));
  service.release = found.release = ReleaseInVersionText(facts.FileText("version"));
  found.is_etcdd = absl::StrContains(facts.FileText("version"), "etcdd Version: ");
  found.etcdd_settings = facts.FileText("settings");
  for (absl::string_view line : absl::StrSplit(output, '\n')) {
    int port = 0;
    if (absl::ConsumePrefix(&line, "port:") && absl::SimpleHexAtoi(line, &port))
      found.ports.insert(port);
  }
  const auto level = membership::ParseVersion(found.release);
  if (!absl::SimpleAtoi(facts.Value("user"), &service.user) ||
      !absl::SimpleAtoi(facts.Value("group"), &service.group) || !level.has_value()) {
    return Obstacle("cannot read the user or the version of ", service.unit);
  }
  if (found.is_etcdd != (service.unit == kEtcddUnit)) {
    return Obstacle(service.unit, " runs ", service.program, ". Only etcdd, and no other program, ",
                    "must run as the service etcdd (docs/install.md)");
  }
  if (*level < membership::kEtcd34 || *level > membership::kOwnLevel) {
    return Obstacle("it runs etcd ", found.release, ", and etcdd takes the data of 3.4 to 3.7. ",
                    *level < membership::kEtcd34 ? "Upgrade etcd first"
                                                 : "See docs/reference/migration-rules.md");
  }
  ETCDD_RETURN_IF_ERROR(ReadSettings(look, facts, found));
  if (found.is_etcdd) return found;
  ETCDD_RETURN_IF_ERROR(CheckUnitOfEtcd(facts, service.unit));
  ETCDD_RETURN_IF_ERROR(InspectData(look, found));
  return found;
}

absl::StatusOr<std::string> FileOfMachine(LookAtMachine look, const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const std::string output, look({"print_file", path}));
  return Probe(output).FileText("file");
}

std::string ReleaseInVersionText(const std::string& text) {
  for (absl::string_view line : absl::StrSplit(text, '\n')) {
    if (absl::ConsumePrefix(&line, "etcd Version: ")) return std::string(line);
  }
  return "";
}

std::string FullStopCause(const std::map<std::string, std::string>& releases) {
  ClusterFacts cluster;
  for (const auto& [name, release] : releases) {
    MemberFacts& one = cluster.members.emplace_back();
    one.member.name = name;
    one.version.emplace().release = release;
  }
  const auto doubt = FindDoubtOfReleases(cluster);
  return doubt.has_value() ? ForTerminal(doubt->text) : "";
}

}  // namespace etcdd::utl::cluster
