#include "cmd/etcddutl/cluster/machine/machine_command.h"

#include <pwd.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcdd/secret_files.h"
#include "cmd/etcddutl/cluster/machine/member_switch.h"
#include "cmd/etcddutl/cluster/survey.h"
#include "cmd/etcddutl/init/settings.h"
#include "cmd/etcddutl/migrate/migration_facts.h"
#include "cmd/etcddutl/migrate/migration_plan.h"
#include "server/base/disk/directories.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/net/tls/tls_config.h"

namespace etcdd::utl::cluster {
namespace {

struct MachineFlags {
  std::string step;
  std::string settings = "/etc/default/etcdd";
  std::string record;  // the text of the first one
  std::string initial_cluster;
  std::vector<std::string> peer_urls;
  uint64_t member = 0;
  int seconds = 0;
};

absl::StatusOr<Account> AccountOfEtcdd() {
  const passwd* const found = getpwnam("etcdd");  // NOLINT(concurrency-mt-unsafe): one thread
  if (found == nullptr) return absl::NotFoundError("this machine has no user etcdd");
  return Account{found->pw_uid, found->pw_gid};
}

// A member that is added later gets the directories of the others, which nothing else creates.
absl::Status AllowDirectory(base::FileSystem& fs, Account account, const std::string& path) {
  if (path.empty()) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(AllowPassage(account, path));
  if (!fs.Exists(base::ParentOf(path))) return absl::OkStatus();  // its disk may be missing
  ETCDD_ASSIGN_OR_RETURN(const auto contents, base::Contents(fs, path));
  if (!contents.empty() || fs.Exists(base::JoinPath(path, "member"))) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, path));
  if (chown(path.c_str(), account.user, account.group) == 0) return absl::OkStatus();
  return absl::ErrnoToStatus(errno, "cannot change the owner of " + path);
}

// install.sh puts the others in place, with their access.
std::vector<std::string> OwnFiles(const init::Variables& settings) {
  std::vector<std::string> paths = init::FilesToRead(settings);
  for (const char* file : {init::kPeerSecret, init::kBackupKey})
    std::erase(paths, init::Installed(file));
  return paths;
}

absl::Status AllowOwnFiles(const init::Variables& settings) {
  ETCDD_ASSIGN_OR_RETURN(const Account account, AccountOfEtcdd());
  absl::Status all;
  for (const std::string& path : OwnFiles(settings)) all.Update(AllowReading(account, path));
  return all;
}

absl::Status AllowForGood(base::FileSystem& fs, init::Variables settings) {
  ETCDD_RETURN_IF_ERROR(AllowOwnFiles(settings));
  ETCDD_ASSIGN_OR_RETURN(const Account account, AccountOfEtcdd());
  ETCDD_RETURN_IF_ERROR(AllowDirectory(fs, account, settings["ETCD_DATA_DIR"]));
  ETCDD_RETURN_IF_ERROR(AllowDirectory(fs, account, settings["ETCD_WAL_DIR"]));
  std::set<std::string> folders;
  std::error_code absent;
  for (const std::string& path : OwnFiles(settings)) {
    folders.insert(base::ParentOf(path));
    folders.insert(std::filesystem::weakly_canonical(path, absent).parent_path());
  }
  return AllowAgainAfterChanges(std::filesystem::read_symlink("/proc/self/exe", absent), folders);
}

// Peers take a certificate only from the machine that it names, so the workstation cannot ask them.
absl::StatusOr<std::unique_ptr<MemberClient>> ConnectAsPeer(const init::MemberSettings& settings) {
  MemberClient::Options options;
  net::TlsConfig& tls = options.peer_tls;
  tls.for_peers = true;
  tls.alpn_protocols = {"http/1.1"};
  const auto secret = settings.variables.find("ETCD_PEER_TLS_SECRET_FILE");
  if (secret != settings.variables.end()) {
    ETCDD_ASSIGN_OR_RETURN(tls.secrets, cmd::ReadPeerSecrets(secret->second));
  } else {
    TakePeerTls(settings.config.peer_tls, tls);
    const server::TlsSettings& own = settings.config.peer_tls;
    tls.skip_server_verification = own.auto_tls && !own.HasCertificate();
  }
  return MemberClient::Create(options);
}

// Prints a doubt that may pass, and fails for any other.
absl::Status Report(const std::optional<utl::NextStep>& doubt) {
  if (!doubt.has_value()) return absl::OkStatus();
  if (!doubt->may_pass) return absl::FailedPreconditionError(doubt->text);
  std::puts(doubt->text.c_str());
  return absl::OkStatus();
}

// Once the cluster has removed the member, only etcd can take its place. So this checks all that
// etcd needs.
absl::StatusOr<std::string> ReleaseOfUsableEtcd(const init::MemberSettings& settings,
                                                const EtcdService& etcd) {
  const auto refuse = [](const auto&... parts) {
    return absl::FailedPreconditionError(absl::StrCat(parts...));
  };
  if (settings.variables.contains("ETCD_PEER_TLS_SECRET_FILE")) {
    return refuse(
        "etcd has no peer secret. First undo the move to one (docs/reference/by-hand.md)");
  }
  const auto version = RunProgram({etcd.program, "--version"});
  if (!version.ok() || !RunProgram({"systemctl", "cat", etcd.unit}).ok()) {
    return refuse(etcd.program, " or ", etcd.unit,
                  " is gone. Install etcd again with its earlier settings");
  }
  if (getpwuid(etcd.user) == nullptr) {  // NOLINT(concurrency-mt-unsafe): one thread
    return refuse("etcd's user had the ID ", etcd.user, ", which is gone. Give it that ID again");
  }
  for (const std::string& path : OwnFiles(settings.variables)) {
    if (CanRead({etcd.user, etcd.group}, path, etcd.groups)) continue;
    return refuse("etcd's user cannot read ", path, ". Give it access");
  }
  const auto named = settings.variables.find("ETCD_DATA_DIR");
  const std::string data_dir =
      named == settings.variables.end() ? init::kDefaultDataDir : named->second;
  ETCDD_ASSIGN_OR_RETURN(const DiskFacts disk, LookAtDisk(data_dir, settings.config.wal_dir));
  if (disk.free_bytes < disk.used_bytes) {
    return refuse("etcd needs about ", disk.used_bytes, " bytes beside etcdd's data in ", data_dir,
                  ", and ", disk.free_bytes,
                  " are free. Make room, such as by deleting member/member.etcd there");
  }
  return ReleaseInVersionText(*version);
}

// `etcd` is null unless this machine is about to go back to it.
absl::Status Check(const MachineFlags& flags, const init::MemberSettings& settings,
                   const EtcdService* etcd) {
  ETCDD_ASSIGN_OR_RETURN(const auto ask, ConnectAsPeer(settings));
  const auto cluster =
      LookAt(*ask, flags.peer_urls, {.left_out = flags.member, .asks_clients = false});
  if (!cluster.ok())
    return Report(utl::NextStep{.text = std::string(cluster.status().message()), .may_pass = true});
  if (const auto doubt = FindDoubt(*cluster)) return Report(doubt);
  if (flags.step == "finish") {
    return PlanNextStep(*cluster).can_finish ? FinishMigration(*ask, *cluster) : absl::OkStatus();
  }
  if (etcd == nullptr) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(const std::string release, ReleaseOfUsableEtcd(settings, *etcd));
  return Report(FindBarrierToEtcd(*cluster, release));
}

absl::Status SayIfUnfinished(const absl::StatusOr<bool>& has_ended) {
  if (has_ended.ok() && !*has_ended) std::puts(kUnfinished);
  return has_ended.status();
}

absl::Status RunStep(const MachineFlags& flags) {
  const auto fs = base::NewPosixFileSystem();
  const auto services = NewSystemdServices();
  const auto clock = base::NewSystemClock();
  const std::string& step = flags.step;
  if (step == "block") return services->Block(kEtcddUnit);
  ETCDD_ASSIGN_OR_RETURN(const std::string text, base::ReadFile(*fs, flags.settings));
  ETCDD_ASSIGN_OR_RETURN(const init::MemberSettings settings, init::ParseMemberSettings(text));
  if (step == "allow") return AllowForGood(*fs, settings.variables);
  if (step == "allow-again") return AllowOwnFiles(settings.variables);
  if (step == "check" || step == "finish") return Check(flags, settings, nullptr);

  std::optional<SwitchRecord> first;
  if (!flags.record.empty()) {
    ETCDD_ASSIGN_OR_RETURN(first, ParseSwitchRecord(flags.record));
  }
  ETCDD_ASSIGN_OR_RETURN(const Account account, AccountOfEtcdd());
  ETCDD_ASSIGN_OR_RETURN(
      MemberSwitch member,
      MemberSwitch::Open({fs.get(), services.get(), clock.get(), init::Installed(kSwitchRecord),
                          settings.variables, account},
                         std::move(first)));
  const absl::Duration timeout = absl::Seconds(flags.seconds);
  if (step == "check-back") return Check(flags, settings, &member.record().etcd);
  if (step == "stop") return member.Stop();
  if (step == "start") return member.StartConversion();
  if (step == "switch") return SayIfUnfinished(member.Switch(timeout));
  if (step == "resume") return member.Resume();
  if (step == "leave") return member.Leave(flags.member);
  return SayIfUnfinished(member.Join(flags.initial_cluster, timeout));
}

}  // namespace

void AddMachineCommand(CLI::App& cluster, std::function<absl::Status()>& run) {
  const auto flags = std::make_shared<MachineFlags>();
  CLI::App& command =
      *cluster.add_subcommand("machine", "Take one step of `cluster apply` on this machine");
  command.group("");  // hides it
  command.add_option("STEP", flags->step, "The step")
      ->check(CLI::IsMember({"allow", "allow-again", "block", "check", "check-back", "finish",
                             "stop", "start", "switch", "resume", "leave", "join"}))
      ->required();
  command.add_option("--settings", flags->settings, "The member's settings");
  command.add_option("--record", flags->record, "How etcd runs, if the machine has no record yet");
  command.add_option("--initial-cluster", flags->initial_cluster, "The members that etcd joins");
  command.add_option("--peer-urls", flags->peer_urls, "The members to ask")->delimiter(',');
  command.add_option("--member", flags->member, "The ID of the member that leaves");
  command.add_option("--seconds", flags->seconds, "How long to wait");
  command.callback([&run, flags] { run = [flags] { return RunStep(*flags); }; });
}

}  // namespace etcdd::utl::cluster
