#include <cstddef>
#include <cstdio>
#include <filesystem>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/doctor/endpoints.h"
#include "cmd/etcddutl/doctor/report.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/subcommands.h"
#include "server/base/status_macros.h"
#include "server/base/text/shell_word.h"
#include "server/health/diagnosis.h"

namespace etcdd::utl {
namespace {

// Adds `flags` to each `command` in `text` that connects to the cluster and names no endpoint.
// Members of all releases put the commands of their remedies between backticks.
void CompleteCommands(const std::string& flags, std::string* text) {
  std::vector<std::string> parts = absl::StrSplit(*text, '`');
  for (size_t i = 1; i + 1 < parts.size(); i += 2) {
    if (absl::StrContains(parts[i], "--endpoints")) continue;
    for (const char* const command : {"etcdctl ", "etcddutl du", "etcddutl quota ", "etcddutl top",
                                      "etcddutl backup lost-writes "}) {
      if (parts[i].starts_with(command)) parts[i] += flags;
    }
  }
  *text = absl::StrJoin(parts, "`");
}

// If the client certificate lies in a directory from `etcddutl init`, this is the workstation.
// Returns that directory, or an empty path.
std::filesystem::path InitDirectory(const std::string& certificate) {
  std::error_code error;
  const auto dir = std::filesystem::absolute(certificate, error).parent_path().parent_path();
  const bool is_of_init =
      !certificate.empty() &&
      std::filesystem::exists(dir / init::kAdminFolder / init::kClientSettings, error);
  return is_of_init ? dir : std::filesystem::path();
}

// The commands that must run on the workstation get their files from `dir`.
void UseInitDirectory(const std::filesystem::path& dir, const std::string& member,
                      std::string* remedy) {
  std::error_code error;
  const auto key = dir / member / init::kBackupKey;
  std::vector<std::string> parts = absl::StrSplit(*remedy, '`');
  for (size_t i = 1; i + 1 < parts.size(); i += 2) {
    if (parts[i].starts_with("etcddutl init ")) parts[i] += " --dir " + base::ShellWord(dir);
    if (parts[i].starts_with("etcddutl backup lost-writes ") &&
        std::filesystem::exists(key, error)) {
      absl::StrReplaceAll({{" /etc/etcdd/backup.key ", " " + base::ShellWord(key) + " "}},
                          &parts[i]);
    }
  }
  *remedy = absl::StrJoin(parts, "`");
}

absl::Status RunDoctor(const Connection& connection, int* exit_code) {
  const std::string form = connection.Form();
  if (form != "simple" && form != "table" && form != "json") {
    return absl::InvalidArgumentError("doctor prints simple, table or json");
  }
  ETCDD_ASSIGN_OR_RETURN(const client::ClientOptions options, connection.Options());
  ETCDD_ASSIGN_OR_RETURN(Findings findings, ExamineAll(options));
  // A member that waits would not answer the commands that it advises.
  const bool waits = server::HasCondition(findings.overview, base::ConditionKind::kMemberWaits);
  const std::string flags =
      connection.FlagsToRepeat(waits ? "A_SERVING_MEMBER" : findings.endpoint, options.user);
  const std::filesystem::path dir = InitDirectory(options.tls.cert_file);
  for (v1::Condition& each : *findings.overview.mutable_conditions()) {
    CompleteCommands(flags, each.mutable_detail());
    CompleteCommands(flags, each.mutable_remedy());
    if (dir.empty()) continue;
    UseInitDirectory(dir, server::NameIn(findings.overview, each.member_id()),
                     each.mutable_remedy());
  }
  *exit_code = ExitCodeOf(findings);
  const std::string text = form == "json" ? FindingsAsJson(findings) : FindingsAsText(findings);
  if (std::fputs(text.c_str(), stdout) >= 0 && std::fflush(stdout) == 0) return absl::OkStatus();
  return absl::UnavailableError("cannot write to the standard output");
}

}  // namespace

void AddDoctorCommand(CLI::App& app, std::function<absl::Status()>& run, int& exit_code) {
  CLI::App& command =
      *app.add_subcommand("doctor", "Diagnose a cluster, and print how to fix each problem");
  command.footer(
      "-w json prints JSON. Exit codes: 0 healthy, 1 warning, 2 critical, 3 unknown or an error.");
  command.callback([&run, &exit_code, connection = Connection(command)] {
    run = [&exit_code, connection] { return RunDoctor(connection, &exit_code); };
  });
}

}  // namespace etcdd::utl
