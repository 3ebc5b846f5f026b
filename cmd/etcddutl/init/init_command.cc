#include "cmd/etcddutl/init/init_command.h"

#include <cstdio>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "cmd/etcddutl/init/actions.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace init {
namespace {

constexpr int kDaysMax = 3650;
constexpr int kPortMax = 65535;

using Action = absl::StatusOr<std::string> (*)(const Request&);

void AddRepeated(CLI::App& command, const char* flag, const char* form,
                 std::vector<std::string>& values, const std::string& help) {
  command.add_option(flag, values, help + ". May be repeated")
      ->option_text(form)
      ->take_all()
      ->allow_extra_args(false);
}

void AddNumber(CLI::App& command, const char* flag, int& value, int max, const char* help) {
  // The parser would read a number with a leading zero as octal.
  const auto to_decimal = [max](std::string& text) -> std::string {
    int number = 0;
    if (!absl::SimpleAtoi(text, &number) || number < 1 || number > max) {
      return "give a number from 1 to " + std::to_string(max);
    }
    text = std::to_string(number);
    return "";
  };
  command.add_option(flag, value, help)
      ->transform(CLI::Validator(to_decimal, ""))
      ->capture_default_str();
}

void AddDays(CLI::App& command, Request& request) {
  AddNumber(command, "--days", request.days, kDaysMax, "Days until the new certificates expire");
}

void AddSans(CLI::App& command, Request& request) {
  AddRepeated(command, "--san", "ADDRESS", request.sans,
              "Add an address, such as a load balancer's, to each new server certificate");
}

void AddMemberArguments(CLI::App& command, Request& request) {
  command
      .add_option("MEMBER", request.members.members,
                  "NAME=ADDRESS, with an IP address or a DNS name, such as m1=10.0.0.1")
      ->option_text(" ")
      ->take_all();
  AddRepeated(command, "--standby", "NAME", request.members.standbys,
              "Make this member a standby, which does not vote");
  AddRepeated(command, "--priority", "NAME=NUMBER", request.members.priorities,
              "Set this member's leader priority; the highest leads");
  AddSans(command, request);
  AddDays(command, request);
}

void AddClusterOptions(CLI::App& command, ClusterOptions& options) {
  AddBackupFlags(command, options);
  AddNumber(command, "--client-port", options.client_port, kPortMax, "Port for clients");
  AddNumber(command, "--peer-port", options.peer_port, kPortMax, "Port for the other members");
  AddRepeated(command, "--set", "VARIABLE=VALUE", options.assignments,
              "Give all members this setting, such as ETCD_ELECTION_TIMEOUT=2000");
}

// The parser hands `top` the arguments that its subcommand does not know. They would have no
// effect.
absl::Status CheckArgumentsApply(const CLI::App& top, const CLI::App& chosen) {
  if (&chosen == &top) return absl::OkStatus();
  for (const CLI::Option* option : top.get_options()) {
    if (option->count() == 0 || option->get_name() == "--dir") continue;
    const std::string word =
        option->get_positional() ? ForTerminal(option->results().front()) : option->get_name();
    return BadInput("init ", chosen.get_name(), " does not take ", word,
                    " here. See `etcddutl init ", chosen.get_name(), " --help`");
  }
  return absl::OkStatus();
}

absl::Status RunAction(Action action, Request request) {
  if (request.dir.empty() || ForTerminal(request.dir) != request.dir) {
    return BadInput("--dir is empty, or has a backslash or a character that cannot be printed. ",
                    "Choose another directory");
  }
  request.dir = base::WithoutLastSlashes(request.dir);
  // A shell completes the name of a folder with this.
  if (request.name.starts_with("./")) request.name.erase(0, 2);
  ETCDD_ASSIGN_OR_RETURN(const std::string steps, action(request));
  std::fputs(steps.c_str(), stdout);
  return absl::OkStatus();
}

}  // namespace
}  // namespace init

void AddBackupFlags(CLI::App& command, init::ClusterOptions& options) {
  const auto has_value = [](const std::string& text) -> std::string {
    return text.empty() ? "the value is empty. Give one, or leave out the flag" : "";
  };
  command
      .add_option("--backup-url", options.backup_url,
                  "Back up to s3://BUCKET/PREFIX or file:///PATH, encrypted with a new key")
      ->check(has_value);
  command
      .add_option("--backup-credentials-file", options.backup_credentials_file,
                  "Give the members these S3 credentials, in the format of ~/.aws/credentials")
      ->check(has_value);
}

void AddInitCommands(CLI::App& app, std::function<absl::Status()>& run) {
  const auto request = std::make_shared<init::Request>();
  std::map<const CLI::App*, init::Action> actions;
  const auto add = [&](CLI::App& parent, const char* name, init::Action action,
                       const char* help) -> CLI::App& {
    CLI::App* const command = parent.add_subcommand(name, help);
    command->add_option("--dir", request->dir, "Directory with the folders of members and clients")
        ->capture_default_str();
    actions[command] = action;
    return *command;
  };

  CLI::App& top = add(app, "init", init::CreateCluster,
                      "Write the settings, secrets and certificates of a new cluster");
  init::AddMemberArguments(top, *request);
  init::AddClusterOptions(top, request->cluster);

  init::AddMemberArguments(add(top, "add", init::AddMember, "Write the folder of one more member"),
                           *request);

  add(top, "remove", init::RemoveMember, "Remove a member from the settings of the others")
      .add_option("NAME", request->name, "Name of the member")
      ->required();

  CLI::App& client = add(top, "client", init::AddClient, "Issue a certificate for a client");
  client.add_option("NAME", request->name, "Name of the client's folder and user")->required();
  client.add_flag("--no-common-name", request->omits_common_name,
                  "Name no user in the certificate, for a client that logs in with a password");
  init::AddDays(client, *request);

  CLI::App& renew =
      add(top, "renew", init::RenewCertificates, "Renew the certificates of members and clients");
  init::AddRepeated(renew, "--only", "NAME", request->only, "Renew only this member or client");
  init::AddSans(renew, *request);
  init::AddDays(renew, *request);

  add(top, "revoke", init::RevokeClient, "Lock out every certificate of a client")
      .add_option("NAME", request->name, "Name of the client")
      ->required();

  CLI::App& rotate =
      add(top, "rotate", init::RotateCa, "Replace the CA and all TLS keys, in three steps");
  rotate.add_option("STEP", request->step, "First trust, then issue, then finish")
      ->check(CLI::IsMember({"trust", "issue", "finish"}))
      ->option_text(" ")
      ->required();
  init::AddDays(rotate, *request);

  init::AddDays(add(top, "rebuild", init::RebuildDirectory,
                    "Rebuild a lost directory from copies of the members' files"),
                *request);

  CLI::App& verify = add(top, "verify", init::VerifyFolder,
                         "Check a member's folder on its machine, as install.sh does");
  verify.add_flag("--values", request->prints_values,
                  "Check only the syntax of the settings, and print those that install.sh needs");
  verify.get_option("--dir")->description("The member's folder")->default_str("")->required();

  top.require_subcommand(0, 1);
  top.callback([&top, &run, request, actions] {
    const CLI::App* const chosen = top.get_subcommands().empty() ? &top : top.get_subcommands()[0];
    run = [&top, chosen, request, action = actions.at(chosen)]() -> absl::Status {
      ETCDD_RETURN_IF_ERROR(init::CheckArgumentsApply(top, *chosen));
      return init::RunAction(action, *request);
    };
  });
}

}  // namespace etcdd::utl
