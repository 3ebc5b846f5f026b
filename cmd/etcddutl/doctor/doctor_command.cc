#include <algorithm>
#include <array>
#include <cstdio>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/doctor/answers.h"
#include "cmd/etcddutl/doctor/endpoints.h"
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

// The members' notes, each with the names of those that have it.
std::vector<std::string> NotesOf(const v1::OverviewResponse& overview) {
  std::map<std::string, std::set<std::string>> names;
  for (const v1::MemberOverview& member : overview.members()) {
    for (const std::string& note : member.vitals().notes()) {
      names[note].insert(server::NameIn(overview, member.id()));
    }
  }
  std::vector<std::string> notes;
  for (const auto& [note, members] : names) {
    notes.push_back(absl::StrCat(absl::StrJoin(members, ", "), ": ", note));
  }
  return notes;
}

// By name, in seconds. Empty: it has not caught up since its start.
std::map<std::string, std::string> StandbyLags(const v1::OverviewResponse& overview) {
  std::map<std::string, std::string> lags;
  for (const v1::MemberOverview& member : overview.members()) {
    if (!member.vitals().is_standby()) continue;
    const float lag = member.vitals().standby_lag_seconds();
    lags[server::NameIn(overview, member.id())] = lag >= 0 ? absl::StrFormat("%.1f", lag) : "";
  }
  return lags;
}

std::string FindingsAsText(const Findings& findings) {
  std::string text =
      ForTerminal(findings.overview.summary()) + "\n" + AnswersAsText(findings.overview);
  for (const auto& [name, lag] : StandbyLags(findings.overview)) {
    absl::StrAppend(&text, "Standby ", ForTerminal(name),
                    lag.empty() ? " has not caught up" : " lags by at most " + lag + " s", "\n");
  }
  std::string versions;
  for (const v1::MemberOverview& each : findings.overview.members()) {
    if (each.vitals().version().empty()) continue;
    absl::StrAppend(&versions, versions.empty() ? "etcdd versions: " : ", ",
                    server::NameIn(findings.overview, each.id()), " ", each.vitals().version());
  }
  if (!versions.empty()) text += ForTerminal(versions) + "\n";
  if (!findings.note.empty()) text += ForTerminal(findings.note) + "\n";
  for (const std::string& note : NotesOf(findings.overview)) {
    absl::StrAppend(&text, "Note on ", ForTerminal(note), "\n");
  }
  const auto add = [&text](const char* before, const std::string& value) {
    if (!value.empty()) absl::StrAppend(&text, before, ForTerminal(value));
  };
  for (const v1::Condition& each : findings.overview.conditions()) {
    add("\n", absl::StrCat(v1::Condition::Severity_Name(each.severity()), " ", each.name()));
    if (each.member_id() != 0) add(" on ", server::NameIn(findings.overview, each.member_id()));
    add(" since ", UtcText(each.since()));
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
        ",\"since\":", JsonText(UtcText(each.since())), ",\"cause\":", JsonText(each.cause()),
        ",\"detail\":", JsonText(each.detail()), ",\"remedy\":", JsonText(each.remedy()), "}");
  };
  const auto lag_to_json = [](const auto& lag) {
    return absl::StrCat("{\"member\":", JsonText(lag.first),
                        ",\"lag_seconds\":", lag.second.empty() ? "null" : lag.second, "}");
  };
  return absl::StrCat("{\"status\":\"", kStatusNames.at(static_cast<size_t>(exit_code)),
                      "\",\"summary\":", JsonText(overview.summary()), ",", AnswersAsJson(overview),
                      ",\"standbys\":", JsonList(StandbyLags(overview), lag_to_json),
                      ",\"member_notes\":", JsonList(NotesOf(overview), JsonText),
                      ",\"conditions\":", JsonList(overview.conditions(), to_json),
                      ",\"note\":", JsonText(findings.note), "}\n");
}

absl::Status RunDoctor(const Connection& connection, int* exit_code) {
  const std::string form = connection.Form();
  if (form != "simple" && form != "table" && form != "json") {
    return absl::InvalidArgumentError("doctor prints simple, table or json");
  }
  ETCDD_ASSIGN_OR_RETURN(const client::ClientOptions options, connection.Options());
  ETCDD_ASSIGN_OR_RETURN(const Findings findings, ExamineAll(options));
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
