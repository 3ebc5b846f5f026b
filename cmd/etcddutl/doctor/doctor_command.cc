#include <algorithm>
#include <array>
#include <cstdio>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/doctor/examine.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/member/status/diagnosis.h"

namespace etcdd::utl {
namespace {

// By exit code.
constexpr std::array kStatusNames = {"ok", "warning", "critical", "unknown"};

int ExitCodeOf(const server::ConditionList& conditions) {
  for (const auto severity : {v1::Condition::CRITICAL, v1::Condition::WARNING}) {
    if (std::ranges::count(conditions, severity, &v1::Condition::severity) > 0) return severity;
  }
  return conditions.empty() ? 0 : kHealthUnknown;
}

std::string SinceOf(const v1::Condition& condition) {
  if (condition.since() == 0) return "";
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixSeconds(condition.since()),
                          absl::UTCTimeZone());
}

std::string FindingsAsText(const Findings& findings) {
  std::string text = findings.note.empty() ? "" : ForTerminal(findings.note) + "\n";
  text += ForTerminal(findings.overview.summary()) + "\n";
  std::string versions;
  for (const v1::MemberOverview& each : findings.overview.members()) {
    if (each.vitals().version().empty()) continue;
    absl::StrAppend(&versions, versions.empty() ? "etcdd versions: " : ", ",
                    server::NameIn(findings.overview, each.id()), " ", each.vitals().version());
  }
  if (!versions.empty()) text += ForTerminal(versions) + "\n";
  const auto add = [&text](const char* before, const std::string& value) {
    if (!value.empty()) absl::StrAppend(&text, before, ForTerminal(value));
  };
  for (const v1::Condition& each : findings.overview.conditions()) {
    add("\n", absl::StrCat(v1::Condition::Severity_Name(each.severity()), " ", each.name()));
    if (each.member_id() != 0) add(" on ", server::NameIn(findings.overview, each.member_id()));
    add(" since ", SinceOf(each));
    add("\n  Cause:  ", each.cause());
    add("\n  Detail: ", each.detail());
    add("\n  Remedy: ", each.remedy());
    text += "\n";
  }
  return text;
}

std::string FindingsAsJson(const Findings& findings, int exit_code) {
  const v1::OverviewResponse& overview = findings.overview;
  const auto to_json = [&overview](const v1::Condition& each) {
    const uint64_t id = each.member_id();
    const std::string severity = v1::Condition::Severity_Name(each.severity());
    return absl::StrCat(
        "{\"name\":", JsonText(each.name()),
        ",\"severity\":", JsonText(absl::AsciiStrToLower(severity)),
        ",\"member\":", JsonText(id == 0 ? "" : server::NameIn(overview, id)),
        ",\"member_id\":", JsonText(id == 0 ? "" : base::LogId(id)),
        ",\"since\":", JsonText(SinceOf(each)), ",\"cause\":", JsonText(each.cause()),
        ",\"detail\":", JsonText(each.detail()), ",\"remedy\":", JsonText(each.remedy()), "}");
  };
  return absl::StrCat("{\"status\":\"", kStatusNames.at(static_cast<size_t>(exit_code)),
                      "\",\"summary\":", JsonText(overview.summary()),
                      ",\"failures_tolerated\":", overview.failures_tolerated(),
                      ",\"conditions\":", JsonList(overview.conditions(), to_json),
                      ",\"note\":", JsonText(findings.note), "}\n");
}

absl::Status RunDoctor(const Connection& connection, int* exit_code) {
  const std::string form = connection.Form();
  if (form != "simple" && form != "table" && form != "json") {
    return absl::InvalidArgumentError("doctor prints simple, table or json");
  }
  ETCDD_ASSIGN_OR_RETURN(client::ClientOptions options, connection.Options());
  options.prefer_nearest_error = true;
  ETCDD_ASSIGN_OR_RETURN(const Findings findings, Examine(options));
  *exit_code = ExitCodeOf(findings.overview.conditions());
  const std::string text =
      form == "json" ? FindingsAsJson(findings, *exit_code) : FindingsAsText(findings);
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
