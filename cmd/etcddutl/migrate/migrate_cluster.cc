#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "cmd/etcdd/secret_files.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/migrate/migration_facts.h"
#include "cmd/etcddutl/migrate/migration_plan.h"
#include "cmd/etcddutl/migrate/migration_run.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

constexpr absl::Duration kPause = absl::Milliseconds(200);
constexpr absl::Duration kLookInterval = absl::Seconds(1);

struct MigrationFlags {
  std::vector<std::string> peer_urls;
  net::TlsConfig peer_tls;
  std::string peer_secret_file;
  net::TlsConfig client_tls;
  std::vector<std::string> health_urls;  // NAME=URL
  std::string data_dir;
  std::string wal_dir;
  std::string run;
  int step_timeout_seconds = 600;
  bool back = false;
  bool finish = false;
  bool yes = false;
};

// The files for peer URLs also serve for client URLs, unless those have their own.
absl::StatusOr<MemberClient::Options> MemberClientOptions(const MigrationFlags& flags) {
  MemberClient::Options options{flags.peer_tls, flags.peer_tls, {}};
  if (!flags.peer_secret_file.empty()) {
    ETCDD_ASSIGN_OR_RETURN(options.peer_tls.secrets, cmd::ReadPeerSecrets(flags.peer_secret_file));
  }
  if (!flags.client_tls.cert_file.empty()) {
    options.client_tls.cert_file = flags.client_tls.cert_file;
    options.client_tls.key_file = flags.client_tls.key_file;
  }
  if (!flags.client_tls.trusted_ca_file.empty()) {
    options.client_tls.trusted_ca_file = flags.client_tls.trusted_ca_file;
  }
  for (const std::string& item : flags.health_urls) {
    const size_t sign = item.find('=');
    options.health_urls[item.substr(0, sign)] = item.substr(sign + 1);
  }
  return options;
}

void Print(const ClusterFacts& cluster) {
  std::printf("%-16s %-20s %-12s %s\n", "NAME", "ID", "HASH", "PROGRAM");
  for (const MemberFacts& one : cluster.members) {
    const auto& member = one.member;
    const auto& version = one.version;
    std::string runs = "does not answer";
    if (version.has_value()) {
      runs = absl::StrCat(version->is_etcdd ? "etcdd, as etcd " : "etcd ", version->release);
    }
    std::printf("%-16s %-20s %-12s %s%s\n", member.name.c_str(), base::LogId(member.id).c_str(),
                one.hash.has_value() ? absl::StrCat(*one.hash).c_str() : "-", runs.c_str(),
                member.is_learner ? ", learner" : "");
  }
  std::fflush(stdout);
}

// Whether the operator wants what cannot be undone. A script says so by --yes, or on stdin.
absl::Status ConfirmFinish(const std::string& warning) {
  if (AskForYes(warning, stdout)) return absl::OkStatus();
  return absl::CancelledError("nothing was changed: --finish needs a yes, or the flag --yes");
}

// The member's name and URL come from the cluster: they are variables, never part of the command.
absl::Status RunCommand(const std::string& command, const membership::Member& member) {
  const std::string name = "MEMBER_NAME=" + member.name;
  const std::string url = "MEMBER_PEER_URL=" + member.peer_urls.front();
  const char* words[] = {"env", name.c_str(),    url.c_str(), "/bin/sh",
                         "-c",  command.c_str(), nullptr};
  pid_t child = 0;
  int ended = 0;
  const int error =
      posix_spawn(&child, "/usr/bin/env", nullptr, nullptr, const_cast<char**>(words), environ);
  if (error != 0) return absl::ErrnoToStatus(error, "cannot start the command of --run");
  if (waitpid(child, &ended, 0) != child)
    return absl::ErrnoToStatus(errno, "cannot wait for the command of --run");
  if (ended == 0) return absl::OkStatus();
  return absl::AbortedError(
      absl::StrCat("the command of --run ended with ", WIFEXITED(ended) ? "exit code " : "signal ",
                   WIFEXITED(ended) ? WEXITSTATUS(ended) : WTERMSIG(ended), " for ", member.name,
                   ". Make sure that this member runs, then repeat migrate-cluster"));
}

absl::StatusOr<ClusterFacts> ChangeAll(MemberClient& ask, const ClusterFacts& cluster,
                                       const MigrationFlags& flags) {
  // The member that --peer-urls names will be away, too.
  std::vector<std::string> urls;
  for (const MemberFacts& one : cluster.members) {
    urls.insert(urls.end(), one.member.peer_urls.begin(), one.member.peer_urls.end());
  }
  MigrationSteps steps;
  steps.look = [&](uint64_t changed) { return LookAt(ask, urls, {.changed = changed}); };
  steps.change = [&](const membership::Member& member) {
    absl::Status ran = RunCommand(flags.run, member);
    ask.Pause(kPause);  // the loop's clock and connections catch up
    return ran;
  };
  steps.report = [](const std::string& text) {
    std::printf("%s.\n", text.c_str());
    std::fflush(stdout);
  };
  steps.pause = [&] { ask.Pause(kLookInterval); };
  steps.now = [&] { return ask.now(); };
  return ChangeAllMembers(cluster, steps, absl::Seconds(flags.step_timeout_seconds));
}

absl::Status TakePeerSettings(const CLI::App& command, MigrationFlags& flags) {
  ETCDD_ASSIGN_OR_RETURN(const server::Config config, ReadSettings(command));
  if (flags.peer_urls.empty()) {
    flags.peer_urls = server::UrlTexts(config.initial_advertise_peer_urls);
  }
  if (flags.peer_secret_file.empty()) TakePeerTls(config.peer_tls, flags.peer_tls);
  return absl::OkStatus();
}

absl::Status Run(const MigrationFlags& flags) {
  ETCDD_ASSIGN_OR_RETURN(const MemberClient::Options options, MemberClientOptions(flags));
  ETCDD_ASSIGN_OR_RETURN(const auto ask, MemberClient::Create(options));
  ETCDD_ASSIGN_OR_RETURN(ClusterFacts cluster, LookAt(*ask, flags.peer_urls));
  if (!flags.data_dir.empty()) {
    ETCDD_ASSIGN_OR_RETURN(cluster.disk, LookAtDisk(flags.data_dir, flags.wal_dir));
  }
  Print(cluster);
  std::set<std::string> releases;
  for (const MemberFacts& one : cluster.members) {
    if (one.version.has_value() && !one.version->is_etcdd) releases.insert(one.version->release);
  }
  if (!flags.back) std::fputs(DifferencesText(releases).c_str(), stdout);
  if (!flags.run.empty()) {
    ETCDD_ASSIGN_OR_RETURN(cluster, ChangeAll(*ask, cluster, flags));
    Print(cluster);
  }
  const NextStep next = flags.back ? PlanStepBack(cluster) : PlanNextStep(cluster);
  if (!next.may_go_on) return absl::FailedPreconditionError(next.text);
  if (!flags.finish || next.is_done) {
    std::printf("%s.\n", next.text.c_str());
    return absl::OkStatus();
  }
  if (!next.can_finish) {
    return absl::FailedPreconditionError("the change cannot be finished yet: " + next.text);
  }
  if (!flags.yes) ETCDD_RETURN_IF_ERROR(ConfirmFinish(next.finish_warning));
  ETCDD_RETURN_IF_ERROR(FinishMigration(*ask, cluster));
  std::printf("The cluster has etcdd's own version.\n");
  return absl::OkStatus();
}

}  // namespace

void AddMigrateCluster(CLI::App& app, std::function<absl::Status()>& run) {
  auto flags = std::make_shared<MigrationFlags>();
  flags->peer_tls.for_peers = true;
  flags->peer_tls.alpn_protocols = {"http/1.1"};
  CLI::App& command = *app.add_subcommand("migrate-cluster",
                                          "Check and guide a rolling migration from etcd to etcdd");
  command.add_option("--peer-urls", flags->peer_urls, "Peer URLs of members, comma-separated")
      ->delimiter(',')
      ->required();
  command.add_option("--data-dir", flags->data_dir,
                     "Data directory of the next member, to check its free disk space");
  command.add_option("--wal-dir", flags->wal_dir, "That member's --wal-dir, if it has one")
      ->needs("--data-dir");
  command
      .add_option("--run", flags->run,
                  "Migrate each member with this shell command, which must restart $MEMBER_NAME "
                  "($MEMBER_PEER_URL) as etcdd. By default the next step is only printed")
      ->check([](const std::string& text) { return text.empty() ? "the command is empty" : ""; })
      ->excludes("--data-dir");
  command
      .add_option("--step-timeout", flags->step_timeout_seconds,
                  "With --run: seconds to wait for a member after the command exits")
      ->check(CLI::Range(1, 86400))
      ->capture_default_str();
  command.add_option("--cert", flags->peer_tls.cert_file, "TLS client certificate file");
  command.add_option("--key", flags->peer_tls.key_file, "Private key of --cert");
  command.add_option("--cacert", flags->peer_tls.trusted_ca_file,
                     "CA bundle to verify the members' certificates");
  command
      .add_option("--peer-tls-secret-file", flags->peer_secret_file,
                  "The members' peer secret. For TLS on client URLs, add the --client-* flags")
      ->excludes("--cert", "--key", "--cacert");
  CLI::Option* const client_cert = command.add_option("--client-cert", flags->client_tls.cert_file,
                                                      "Overrides --cert for client URLs");
  client_cert->needs(
      command.add_option("--client-key", flags->client_tls.key_file, "Key of --client-cert")
          ->needs(client_cert));
  command.add_option("--client-cacert", flags->client_tls.trusted_ca_file,
                     "Overrides --cacert for client URLs");
  command
      .add_option("--health-urls", flags->health_urls,
                  "HTTP endpoints of members that use --listen-client-http-urls, such as "
                  "m1=http://10.0.0.1:2381")
      ->delimiter(',')
      ->check([](const std::string& text) {
        return absl::StrContains(text, '=') ? "" : "NAME=URL is expected";
      });
  command
      .add_flag("--finish", flags->finish,
                "Raise the cluster version once all members run etcdd. Members of an older etcd "
                "can then no longer join. Asks for confirmation")
      ->excludes("--run");
  command.add_flag("--back", flags->back, "Print the next step of a rollback to etcd")
      ->excludes("--run", "--finish", "--data-dir");
  command.add_flag("--yes", flags->yes, "With --finish: do not ask for confirmation");
  AddSettingsFlags(command);
  RequireUnlessSettings(command, "--peer-urls");
  const auto work = [flags, &command] {
    if (HasSettings(command)) ETCDD_RETURN_IF_ERROR(TakePeerSettings(command, *flags));
    return Run(*flags);
  };
  command.callback([work, &run] { run = work; });
}

}  // namespace etcdd::utl
