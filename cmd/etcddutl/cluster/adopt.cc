// `cluster adopt`: finds the members of a running cluster, checks them, and writes the directory.

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/cluster/admin_client.h"
#include "cmd/etcddutl/cluster/adopted_settings.h"
#include "cmd/etcddutl/cluster/commands.h"
#include "cmd/etcddutl/cluster/fleet.h"
#include "cmd/etcddutl/cluster/survey.h"
#include "cmd/etcddutl/cluster/switch_facts.h"
#include "cmd/etcddutl/init/actions.h"
#include "cmd/etcddutl/init/adoption.h"
#include "cmd/etcddutl/init/directory.h"
#include "cmd/etcddutl/init/file_hashes.h"
#include "cmd/etcddutl/init/next_steps.h"
#include "cmd/etcddutl/init/scripts.h"
#include "cmd/etcddutl/scratch_dir.h"
#include "cmd/etcddutl/terminal.h"
#include "proto/rpc.grpc.pb.h"
#include "server/base/disk/files.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

using init::BadInput;

constexpr size_t kTokenBytes = 16;
constexpr char kUser[] = "ETCDCTL_USER";

struct SurveyedMachine {
  std::string host;
  FoundServer server;
  init::Files files;                  // those of /etc/etcdd that belong into its folder
  std::vector<std::string> cas = {};  // that it trusts; one of them has usually signed it too
};

class Adopter {
 public:
  Adopter(Options options, AdoptRequest request)
      : options_(std::move(options)), request_(std::move(request)) {}

  absl::Status Run() {
    ETCDD_RETURN_IF_ERROR(init::CheckBackup(request_.cluster));
    if (disk_->Exists(options_.dir)) {
      return BadInput(options_.dir,
                      " exists, and may hold secrets. Give another --dir, or move it away");
    }
    ETCDD_ASSIGN_OR_RETURN(const init::Host address, init::ParseHost(request_.address));
    ETCDD_ASSIGN_OR_RETURN(const SurveyedMachine first, SurveyMachine("", address.text));
    ETCDD_RETURN_IF_ERROR(LogIn(first));
    ETCDD_ASSIGN_OR_RETURN(const auto client, Connect("", first));
    etcdserverpb::MemberListResponse list;
    ETCDD_RETURN_IF_ERROR(client->Call(&etcdserverpb::Cluster::Stub::MemberList,
                                       etcdserverpb::MemberListRequest(), &list));
    std::ranges::sort(*list.mutable_members(), {}, &etcdserverpb::Member::name);
    std::vector<std::string> obstacles;
    for (const etcdserverpb::Member& listed : list.members()) {
      const absl::Status added = AddMember(listed, list.header(), first);
      if (!added.ok()) obstacles.emplace_back(added.message());
    }
    if (!obstacles.empty()) return absl::FailedPreconditionError(absl::StrJoin(obstacles, "\n"));
    ETCDD_ASSIGN_OR_RETURN(const std::string token, init::RandomHex(kTokenBytes));
    ETCDD_ASSIGN_OR_RETURN(const AdoptedSettings adopted,
                           AdoptSettings(members_, request_.cluster, token));
    ETCDD_ASSIGN_OR_RETURN(const init::Files files, FilesOfDirectory(adopted.members));
    ETCDD_RETURN_IF_ERROR(init::CreateFolder(options_.dir, files));
    Report(adopted);
    return absl::OkStatus();
  }

 private:
  static absl::Status At(const std::string& name, const std::string& host,
                         const absl::Status& cause) {
    return absl::FailedPreconditionError(absl::StrCat(
        name.empty() ? host : absl::StrCat(name, " (", host, ")"), ": ", cause.message()));
  }

  absl::StatusOr<SurveyedMachine> SurveyMachine(const std::string& name, const std::string& host) {
    RemoteShell shell(DestinationOf(options_, name, host), options_.timeout / 4);
    const auto look = [&](std::vector<std::string> words) {
      return shell.Look(std::move(words), options_.timeout / 4);
    };
    auto server = Survey(look);
    if (!server.ok()) return At(name, host, server.status());
    SurveyedMachine machine{host, *std::move(server), {}};
    for (const char* file : {init::kPeerSecret, init::kBackupKey, init::kBackupCredentials,
                             init::kMembershipLog, init::kAdoption, init::kInstalledCopy}) {
      ETCDD_ASSIGN_OR_RETURN(machine.files[file], FileOfMachine(look, init::Installed(file)));
    }
    for (const auto& [file, path] : SecretsOf(machine.server)) {
      ETCDD_ASSIGN_OR_RETURN(machine.files[file], FileOfMachine(look, path));
      if (machine.files[file].empty())
        return At(name, host, BadInput(ForTerminal(path), " is missing or empty"));
    }
    const bool is_installed = !machine.files.extract(init::kInstalledCopy).mapped().empty();
    std::erase_if(machine.files, [](const auto& each) { return each.second.empty(); });
    if (is_installed && !machine.files.contains(init::kAdoption)) {
      return At(name, host,
                BadInput("`etcddutl init` has set it up. Use that directory, or rebuild ",
                         "it as docs/tls-cluster.md shows"));
    }
    for (const char* variable : {"ETCD_TRUSTED_CA_FILE", "ETCD_PEER_TRUSTED_CA_FILE"}) {
      if (!machine.server.variables.contains(variable)) continue;
      ETCDD_ASSIGN_OR_RETURN(machine.cas.emplace_back(),
                             FileOfMachine(look, machine.server.variables.at(variable)));
    }
    return machine;
  }

  absl::StatusOr<std::unique_ptr<client::Client>> Connect(const std::string& name,
                                                          const SurveyedMachine& machine) {
    ETCDD_ASSIGN_OR_RETURN(const init::Host host, init::ParseHost(machine.host));
    ETCDD_ASSIGN_OR_RETURN(const server::Url url, ClientUrlOf(machine.server, host));
    ETCDD_ASSIGN_OR_RETURN(const std::string endpoint,
                           tunnels_.Reach(options_, name, machine.host, url.ToString()));
    init::Variables admin = login_;
    for (const auto& [variable, file] : init::kClientFiles) {
      if (admin_files_.contains(file)) admin[variable] = scratch_->PathOf(file);
    }
    return NewClient(options_, admin, {endpoint}, /*timeout_part=*/10);
  }

  absl::Status SetAdminFile(const char* file, const std::string& content) {
    admin_files_[file] = content;
    return base::WriteWhole(*disk_, scratch_->PathOf(file), content);
  }

  absl::Status TakeAdminFlags() {
    ETCDD_ASSIGN_OR_RETURN(scratch_, ScratchDir::Make(ScratchParent(""), "$TMPDIR"));
    for (const auto& [file, path] : {std::pair(init::kCaCertificate, request_.ca_file),
                                     std::pair(init::kClientCertificate, request_.certificate_file),
                                     std::pair(init::kClientKey, request_.key_file)}) {
      if (path.empty()) continue;
      ETCDD_ASSIGN_OR_RETURN(const std::string content, base::ReadFile(*disk_, path));
      ETCDD_RETURN_IF_ERROR(SetAdminFile(file, content));
    }
    if (request_.skips_verification) login_["ETCDCTL_INSECURE_SKIP_TLS_VERIFY"] = "true";
    return request_.user.empty() ? absl::OkStatus() : TakeUser(request_.user);
  }

  // Later commands add and remove members, which only root may.
  absl::Status AskAsRoot(const SurveyedMachine& machine) {
    ETCDD_ASSIGN_OR_RETURN(const auto client, Connect("", machine));
    etcdserverpb::AuthUserListResponse users;
    return client->Call(&etcdserverpb::Auth::Stub::UserList, etcdserverpb::AuthUserListRequest(),
                        &users);
  }

  absl::Status LogIn(const SurveyedMachine& first) {
    ETCDD_RETURN_IF_ERROR(TakeAdminFlags());
    absl::Status asked = AskAsRoot(first);
    for (const std::string& ca : first.cas) {
      if (!request_.ca_file.empty() || !absl::StrContains(asked.message(), "unknown authority"))
        break;
      ETCDD_RETURN_IF_ERROR(SetAdminFile(init::kCaCertificate, ca));
      asked = AskAsRoot(first);
    }
    if (absl::IsUnavailable(asked) || absl::IsDeadlineExceeded(asked)) {
      return At("", first.host,
                BadInput("its member does not answer this workstation: ", asked.message(),
                         ". Open that port to it, and give the address of a voter that has a ",
                         "leader. With TLS, give --cacert, --cert and --key as for etcdctl"));
    }
    if (!asked.ok() && !login_.contains(kUser) && isatty(STDIN_FILENO) != 0) {
      ETCDD_RETURN_IF_ERROR(TakeUser(init::kAdminUser));
      asked = AskAsRoot(first);
    }
    if (asked.ok()) return asked;
    return BadInput("the cluster refuses this workstation: ", asked.message(),
                    ". Give a user with the role root, as in --user root:PASSWORD");
  }

  absl::Status TakeUser(const std::string& user) {
    login_[kUser] = user;
    if (absl::StrContains(user, ':')) return absl::OkStatus();
    const auto password = request_.password.empty()
                              ? AskForSecret(absl::StrCat("Password of ", user, ": ").c_str())
                              : request_.password;
    if (!password.has_value()) return BadInput("--user needs a password: NAME:PASSWORD");
    login_[kUser] += ":" + *password;
    return absl::OkStatus();
  }

  absl::Status AddMember(const etcdserverpb::Member& listed,
                         const etcdserverpb::ResponseHeader& of_first,
                         const SurveyedMachine& first) {
    const std::string name = ForTerminal(listed.name());
    const std::string urls = ForTerminal(absl::StrJoin(listed.peerurls(), ","));
    const auto url = server::ParseUrl(listed.peerurls().empty() ? "" : listed.peerurls(0));
    const auto host = init::ParseHost(url.ok() ? url->host : "");
    if (name.empty())
      return BadInput("the member at ", urls, " has never started. Start or remove it");
    if (!host.ok()) {
      return BadInput(name, " has the peer URL ", urls, ", which names no machine. Change it with ",
                      "`etcdctl member update`");
    }
    SurveyedMachine machine = first;
    if (listed.id() != of_first.member_id()) {
      if (host->IsLoopback())
        return BadInput(name, " has a loopback address. Give each member its own machine");
      ETCDD_ASSIGN_OR_RETURN(machine, SurveyMachine(name, host->text));
    } else if (!host->IsLoopback()) {
      machine.host = host->text;
    }
    ETCDD_ASSIGN_OR_RETURN(const auto client, Connect(name, machine));
    etcdserverpb::StatusResponse status;
    const absl::Status asked = client->Call(&etcdserverpb::Maintenance::Stub::Status,
                                            etcdserverpb::StatusRequest(), &status);
    // A learner takes no login.
    if (!asked.ok() && !listed.islearner()) {
      return At(name, machine.host,
                BadInput("it does not answer this workstation: ", asked.message()));
    }
    if (machine.server.variables.at("ETCD_NAME") != listed.name() ||
        (asked.ok() && status.header().member_id() != listed.id())) {
      return At(name, machine.host, BadInput("another member runs there. Check --ssh-host"));
    }
    ETCDD_RETURN_IF_ERROR(CheckHealth(name, status));
    members_.push_back({machine.server,
                        listed.name(),
                        {listed.peerurls().begin(), listed.peerurls().end()},
                        listed.islearner()});
    machines_.push_back(std::move(machine));
    return absl::OkStatus();
  }

  // Secrets that the machines have already stay.
  absl::StatusOr<init::Files> FilesOfDirectory(
      const std::vector<init::MemberSettings>& cluster) const {
    ETCDD_ASSIGN_OR_RETURN(init::Files shared, init::NewSharedSecrets(request_.cluster));
    for (const SurveyedMachine& machine : machines_) {
      for (const auto& [file, content] : machine.files) shared[file] = content;
    }
    // An archive that the members keep already may have no key.
    if (!cluster.front().variables.contains("ETCD_BACKUP_KEY_FILE")) shared.erase(init::kBackupKey);
    init::Files all = init::InFolder(init::kAdminFolder, admin_files_);
    all[base::JoinPath(init::kAdminFolder, init::kClientSettings)] =
        init::ClientSettingsText(init::EndpointsOf(cluster), admin_files_, login_);
    for (size_t i = 0; i < cluster.size(); ++i) {
      const SurveyedMachine& machine = machines_[i];
      const FoundServer& server = machine.server;
      init::Files folder = machine.files;
      folder.insert(shared.begin(), shared.end());
      // The folder of a member that has switched still names the etcd to go back to.
      if (!server.is_etcdd || !machine.files.contains(init::kAdoption)) {
        const bool needs_address = cluster[i].member.host.text != machine.host;
        folder[init::kAdoption] = init::AdoptionText(
            {needs_address ? machine.host : "", server.service.unit, server.Hash()});
      }
      folder[init::kMemberSettings] = init::MemberSettingsText(cluster[i]);
      folder[init::kInstallScript] = init::InstallScript();
      folder[init::kLastSeen] = init::WithVersionsIn(
          {{init::kMemberSettings, server.etcdd_settings}}, init::NewLastSeen(folder));
      all.merge(init::InFolder(cluster[i].member.name, folder));
    }
    return all;
  }

  void Report(const AdoptedSettings& adopted) const {
    std::map<std::string, std::string> releases;
    for (size_t i = 0; i < members_.size(); ++i) {
      const FoundServer& server = members_[i].server;
      Say(ForTerminal(absl::StrCat(members_[i].name, " (", machines_[i].host, ") runs ",
                                   server.is_etcdd ? "etcdd" : "etcd " + server.release, " as ",
                                   server.service.unit)));
      if (!server.is_etcdd) releases[members_[i].name] = server.release;
    }
    for (const std::string& note : adopted.notes) Say(ForTerminal(note));
    if (!releases.empty())
      Say("If a tool such as Ansible manages etcd there, turn that off before the switch");
    const std::string cause = FullStopCause(releases);
    if (!cause.empty()) Say("All members must switch at once, because " + cause);
    const bool needs_downtime =
        !cause.empty() || std::ranges::count(members_, false, &FoundMember::is_learner) < 3;
    std::fputs(init::StepsAfterAdopt(options_.dir, login_.contains(kUser),
                                     adopted.members.front().config.backup, needs_downtime)
                   .c_str(),
               stdout);
  }

  const Options options_;
  const AdoptRequest request_;
  const std::unique_ptr<base::FileSystem> disk_ = base::NewPosixFileSystem();
  std::unique_ptr<ScratchDir> scratch_;  // the client reads admin_files_ there
  Tunnels tunnels_;
  init::Files admin_files_;
  init::Variables login_;
  std::vector<FoundMember> members_;
  std::vector<SurveyedMachine> machines_;  // in the same order
};

}  // namespace

absl::Status Adopt(const Options& options, const AdoptRequest& request) {
  return Adopter(options, request).Run();
}

}  // namespace etcdd::utl::cluster
