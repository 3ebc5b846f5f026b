#include "cmd/etcddutl/cluster/cluster_command.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/archive/open_archive.h"
#include "cmd/etcddutl/cluster/commands.h"
#include "cmd/etcddutl/cluster/machine/machine_command.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/init/init_command.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace cluster {
namespace {

struct ClusterFlags {
  Options options;
  std::vector<std::string> ssh_hosts;
  std::string timeout = "2m";
  std::string package;
  bool allows_downtime = false;
  Goal goal = Goal::kEtcdd;
  RestoreTarget target;
  AdoptRequest adoption;
};

// ssh would read a leading dash as an option, and may hand the rest to the shell of a proxy.
bool IsSshWord(const std::string& text) {
  return !text.starts_with('-') && std::ranges::all_of(text, [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
           std::string_view("-_.:@").find(c) != std::string_view::npos;
  });
}

absl::StatusOr<Options> ClusterOptionsOf(const ClusterFlags& flags) {
  Options options = flags.options;
  options.timeout = ParseAge(flags.timeout).value_or(absl::ZeroDuration());
  if (options.timeout < absl::Seconds(1) || options.timeout > absl::Hours(24)) {
    return absl::InvalidArgumentError("--timeout takes a time from 1s to 24h, such as 10m");
  }
  if (!IsSshWord(options.ssh_user)) return absl::InvalidArgumentError("--ssh-user is no user name");
  for (const std::string& text : flags.ssh_hosts) {
    const std::pair<std::string, std::string> named = absl::StrSplit(text, absl::MaxSplits('=', 1));
    if (named.second.empty() || !IsSshWord(named.second)) {
      return absl::InvalidArgumentError("--ssh-host takes NAME=HOST, such as m1=db1.example.com");
    }
    options.ssh_hosts.insert(named);
  }
  return options;
}

void AddTargetFlags(CLI::App& command, RestoreTarget& target) {
  command.add_option("BACKUP", target.backup,
                     "Snapshot file on this machine, or an archive's URL (default: the members')");
  const auto pass_on = [&](const std::string& flag, const char* help) {
    const auto take = [flag, &target](const std::string& value) {
      const std::string word = absl::StrCat(flag, "=", value);
      (flag == "--raise-to" ? target.revision_flag : target.state_flags.emplace_back()) = word;
      if (word.starts_with("--time=-")) target.age = ParseAge(value.substr(1));
    };
    return command.add_option_function<std::string>(flag, take, help);
  };
  pass_on("--time", "Go back to this time: -10m for ten minutes ago, or 2026-12-26T10:15:00Z");
  pass_on("--revision", "Go back to the state right after this revision");
  pass_on("--log-index", "Restore up to this raft index");
  pass_on("--timeline", "Use only this timeline. Give its name from `backup list`");
  command.add_flag_callback(
      "--keep-revision", [&target] { target.revision_flag = "--keep-revision"; },
      "Keep the revision and history. By default the revision is bumped");
  pass_on("--raise-to", "Bump the revision to this value")->excludes("--keep-revision");
  command.add_flag("--skip-hash-check", target.skips_hash_check,
                   "Ignore a snapshot's checksum, or the hash that an archive has recorded");
}

void AddAdoptFlags(CLI::App& command, AdoptRequest& request) {
  command.add_option("ADDRESS", request.address, "IP address or DNS name of one member's machine")
      ->required();
  AddBackupFlags(command, request.cluster);
  command
      .add_option("--cacert", request.ca_file,
                  "CA of the members' certificates (default: the one that they trust)")
      ->envname("ETCDCTL_CACERT");
  command
      .add_option("--cert", request.certificate_file,
                  "Your client certificate, if the cluster asks for one")
      ->envname("ETCDCTL_CERT");
  command.add_option("--key", request.key_file, "Private key of --cert")->envname("ETCDCTL_KEY");
  command
      .add_option(
          "--user", request.user,
          "NAME:PASSWORD of a user with the role root (default: ask, if the cluster has passwords)")
      ->envname("ETCDCTL_USER");
  command.add_option("--password", request.password, "Password; --user then takes only the name")
      ->envname("ETCDCTL_PASSWORD");
  command
      .add_flag("--insecure-skip-tls-verify", request.skips_verification,
                "Do not verify the members' certificates, as with --auto-tls")
      ->envname("ETCDCTL_INSECURE_SKIP_TLS_VERIFY");
}

}  // namespace
}  // namespace cluster

void AddClusterCommands(CLI::App& app, const std::string& form,
                        std::function<absl::Status()>& run) {
  using cluster::Options;
  const auto flags = std::make_shared<cluster::ClusterFlags>();
  CLI::App& top = *app.add_subcommand("cluster", "Change the machines of a cluster through ssh");
  const auto add = [&](const char* name, const char* help,
                       const std::function<absl::Status(const Options&)>& work) -> CLI::App& {
    CLI::App& command = *top.add_subcommand(name, help);
    command
        .add_option("--dir", flags->options.dir, "Directory of `etcddutl init` or `cluster adopt`")
        ->capture_default_str();
    command
        .add_option("--ssh-user", flags->options.ssh_user,
                    "Log in as this user, who needs sudo without a password. With '', the "
                    "configuration of ssh decides")
        ->capture_default_str();
    command
        .add_option("--ssh-host", flags->ssh_hosts,
                    "Reach this member's machine at HOST in place of its address. May be repeated")
        ->option_text("NAME=HOST")
        ->take_all()
        ->allow_extra_args(false);
    command.add_option("--timeout", flags->timeout, "How long a member may take to serve")
        ->capture_default_str();
    command.callback([&run, flags, work] {
      run = [flags, work]() -> absl::Status {
        ETCDD_ASSIGN_OR_RETURN(const Options options, cluster::ClusterOptionsOf(*flags));
        return work(options);
      };
    });
    return command;
  };

  cluster::AddAdoptFlags(
      add("adopt", "Write the directory for a running cluster of etcd, and change nothing",
          [flags](const Options& options) { return cluster::Adopt(options, flags->adoption); }),
      flags->adoption);

  CLI::App& apply =
      add("apply", "Make the machines match the directory", [flags](const Options& options) {
        return cluster::Apply(options, flags->package, flags->allows_downtime, flags->goal);
      });
  apply.add_option("--package", flags->package, "Install this Debian package or tarball")
      ->check(CLI::ExistingFile.description(""));
  apply.add_flag("--allow-downtime", flags->allows_downtime,
                 "Also restart a voter that the quorum needs, as in a cluster of one or two");
  apply
      .add_flag_callback(
          "--back", [flags] { flags->goal = cluster::Goal::kEtcd; },
          "In an adopted cluster, replace etcdd with etcd again, member by member")
      ->excludes("--package");
  apply
      .add_flag_callback(
          "--finish", [flags] { flags->goal = cluster::Goal::kFinished; },
          "Make the switch from etcd final: raise the cluster version, so that an older etcd "
          "cannot come back")
      ->excludes("--back");
  apply.add_flag("--overwrite", flags->options.overwrites,
                 "Replace settings, certificates and secrets that another copy of the directory "
                 "has installed");

  add("status", "Show the members, their differences from the directory, and the certificates",
      [&form](const Options& options) -> absl::Status {
        ETCDD_ASSIGN_OR_RETURN(const bool is_json, IsJson(form));
        return cluster::PrintStatus(options, is_json);
      });

  CLI::App& restore =
      add("restore", "Build one state on all machines, then stop the members and switch to it",
          [flags](const Options& options) {
            return cluster::Restore(options, flags->target, flags->package);
          });
  cluster::AddTargetFlags(restore, flags->target);
  restore
      .add_option("--package", flags->package, "Install this package on machines without a member")
      ->check(CLI::ExistingFile.description(""));
  restore.add_flag("--overwrite", flags->options.overwrites,
                   "Install machines without data although the directory may be an older copy");
  CLI::Option* const aborts =
      restore.add_flag("--abort", flags->target.aborts,
                       "Give up an unfinished restore, and start the members on their old data");

  for (CLI::App* command : {&apply, &restore}) {
    command->add_flag("--dry-run", flags->options.is_dry_run, "Print the plan, and change nothing");
    command->add_flag("--yes", flags->options.yes, kYesHelp);
    command->add_flag(
        "--ignore-unreachable", flags->options.ignores_unreachable,
        absl::StrCat("Without a quorum, start members although a machine does not answer. Check ",
                     "first that it has not failed over",
                     command == &apply ? ". With --back, start etcd on the other machines" : ""));
  }
  restore.get_option("--ignore-unreachable")->needs(aborts);
  cluster::AddMachineCommand(top, run);
}

}  // namespace etcdd::utl
