#include "cmd/etcddutl/doctor/report.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/replay/recovery_target.h"
#include "server/base/log.h"
#include "server/health/answers.h"
#include "server/health/diagnosis.h"

namespace etcdd::utl {
namespace {

using server::UtcText;

// By exit code.
constexpr std::array kStatusNames = {"ok", "warning", "critical", "unknown"};

// As --time takes it. Empty for 0.
std::string RestoreTimeText(int64_t unix_microseconds) {
  const absl::Time time = absl::FromUnixMicros(unix_microseconds);
  const int64_t seconds = absl::ToUnixSeconds(time);
  return time == absl::FromUnixSeconds(seconds) ? UtcText(seconds) : replay::TimeText(time);
}

// By the name of each member that tells it.
std::multimap<std::string, v1::LastHour> LastHours(const v1::OverviewResponse& overview) {
  std::multimap<std::string, v1::LastHour> hours;
  for (const v1::MemberOverview& member : overview.members()) {
    if (!member.vitals().has_last_hour()) continue;
    hours.emplace(server::NameIn(overview, member.id()), member.vitals().last_hour());
  }
  return hours;
}

std::string LastHoursAsText(const v1::OverviewResponse& overview) {
  std::string rows;
  for (const auto& [name, hour] : LastHours(overview)) {
    const absl::Duration sync = absl::Milliseconds(std::round(1000 * hour.slowest_sync_seconds()));
    absl::StrAppendFormat(&rows, "  %11s  %8d  %7d  %9d  %6d  %12s  %s\n",
                          absl::FormatDuration(absl::Seconds(hour.uptime_seconds())),
                          hour.restarts(), hour.crashes(), hour.elections(), hour.disk_stalls(),
                          hour.slowest_sync_seconds() == 0
                              ? "none"
                              : "<= " + absl::FormatDuration(std::max(sync, absl::Milliseconds(1))),
                          ForTerminal(name));
  }
  if (rows.empty()) return "";
  return "The last hour:\n"
         "       UPTIME  RESTARTS  CRASHES  ELECTIONS  STALLS  SLOWEST SYNC  MEMBER\n" +
         rows;
}

std::string LastHoursAsJson(const v1::OverviewResponse& overview) {
  return JsonList(LastHours(overview), [](const auto& each) {
    const v1::LastHour& hour = each.second;
    return absl::StrCat(
        "{\"member\":", JsonText(each.first), ",\"uptime_seconds\":", hour.uptime_seconds(),
        ",\"restarts\":", hour.restarts(), ",\"crashes\":", hour.crashes(),
        ",\"elections\":", hour.elections(), ",\"disk_stalls\":", hour.disk_stalls(),
        ",\"slowest_sync_seconds\":", hour.slowest_sync_seconds(), "}");
  });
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

// `value` stands in place of the verdict, unless it is empty or nothing was checked.
std::string AnswerAsText(const v1::Answer& answer, const std::string& value) {
  const std::string evidence = ForTerminal(answer.evidence());
  if (answer.verdict() == v1::Answer::NOT_CHECKED) return "not checked (" + evidence + ")\n";
  if (answer.verdict() == v1::Answer::NO && value.empty()) return "no (" + evidence + ")\n";
  return absl::StrCat(value.empty() ? "yes" : value, "\n  Evidence: ", evidence, "\n");
}

std::string AnswersAsText(const v1::OverviewResponse& overview) {
  const v1::Answers& answers = overview.answers();
  std::string period;
  if (answers.restore().verdict() == v1::Answer::YES) {
    period = "from " + RestoreTimeText(answers.restore_from_us()) + " to " +
             RestoreTimeText(answers.restore_to_us());
  }
  return absl::StrCat(
      "Members that may fail: ",
      AnswerAsText(answers.failure(), absl::StrCat(overview.failures_tolerated())),
      "A member that loses its disk comes back: ", AnswerAsText(answers.rejoin(), ""),
      "Restore if all disks are lost: ", AnswerAsText(answers.restore(), period));
}

std::string AnswerAsFields(const v1::Answer& answer) {
  if (answer.verdict() == v1::Answer::YES) return R"("answer":"yes","reason":"")";
  return absl::StrCat(
      "\"answer\":", JsonText(answer.verdict() == v1::Answer::NO ? "no" : "unknown"),
      ",\"reason\":", JsonText(answer.evidence()));
}

std::string AnswersAsJson(const v1::OverviewResponse& overview) {
  const v1::Answers& answers = overview.answers();
  return absl::StrCat("\"failures_tolerated\":", overview.failures_tolerated(), ",\"failure\":{",
                      AnswerAsFields(answers.failure()), "},\"rejoin\":{",
                      AnswerAsFields(answers.rejoin()), "},\"restore\":{",
                      AnswerAsFields(answers.restore()),
                      ",\"from\":", JsonText(RestoreTimeText(answers.restore_from_us())),
                      ",\"to\":", JsonText(RestoreTimeText(answers.restore_to_us())),
                      "},\"evidence\":{\"failure\":", JsonText(answers.failure().evidence()),
                      ",\"rejoin\":", JsonText(answers.rejoin().evidence()),
                      ",\"restore\":", JsonText(answers.restore().evidence()), "}");
}

// "May fail" reads as a forecast. Scripts know those words, so the JSON keeps them.
std::string SummaryText(const v1::OverviewResponse& overview) {
  const uint32_t spare = overview.failures_tolerated();
  const std::string members = absl::StrCat(spare, spare == 1 ? " member" : " members");
  return absl::StrReplaceAll(overview.summary(),
                             {{members + " may fail", "the cluster can lose " + members},
                              {"no member may fail", "it cannot lose a member"},
                              {"No member may fail", "The cluster cannot lose a member"},
                              {"a member may fail", "it can lose a member"}});
}

// Conditions with the same name and remedy, the gravest first. It is never empty.
using SharedFault = std::vector<const v1::Condition*>;

std::vector<SharedFault> GroupConditions(const v1::OverviewResponse& overview) {
  std::vector<SharedFault> faults;
  for (const v1::Condition& each : overview.conditions()) {
    const auto same = std::ranges::find_if(faults, [&each](const SharedFault& fault) {
      const v1::Condition& first = *fault.front();
      return first.name() == each.name() && first.remedy() == each.remedy();
    });
    (same == faults.end() ? faults.emplace_back() : *same).push_back(&each);
  }
  return faults;
}

std::string MembersWith(const v1::OverviewResponse& overview, const SharedFault& fault) {
  std::vector<std::string> names;
  for (const v1::Condition* const each : fault) {
    if (each->member_id() != 0) names.push_back(server::NameIn(overview, each->member_id()));
  }
  return absl::StrJoin(names, ", ");
}

std::string FaultAsText(const v1::OverviewResponse& overview, const SharedFault& fault) {
  std::map<std::string, SharedFault> by_detail;
  int64_t since = 0;
  for (const v1::Condition* const each : fault) {
    by_detail[each->detail()].push_back(each);
    if (each->since() != 0 && (since == 0 || each->since() < since)) since = each->since();
  }
  std::string text;
  const auto add = [&text](const char* before, const std::string& value) {
    if (!value.empty()) absl::StrAppend(&text, before, ForTerminal(value));
  };
  const v1::Condition& first = *fault.front();
  add("\n", absl::StrCat(v1::Condition::Severity_Name(first.severity()), " ", first.name()));
  add(" on ", MembersWith(overview, fault));
  add(" since ", UtcText(since));
  add("\n  Cause:  ", first.cause());
  for (const v1::Condition* const each : fault) {
    const SharedFault& alike = by_detail.at(each->detail());
    if (each != alike.front() || each->detail().empty()) continue;
    const std::string names = by_detail.size() > 1 ? MembersWith(overview, alike) : "";
    add("\n  Detail: ", absl::StrCat(names, names.empty() ? "" : ": ", each->detail()));
  }
  add("\n  Remedy: ", first.remedy());
  return text + "\n";
}

}  // namespace

int ExitCodeOf(const Findings& findings) {
  const server::ConditionList& conditions = findings.overview.conditions();
  for (const auto severity : {v1::Condition::CRITICAL, v1::Condition::WARNING}) {
    if (std::ranges::count(conditions, severity, &v1::Condition::severity) > 0) return severity;
  }
  return conditions.empty() ? 0 : kHealthUnknown;
}

std::string FindingsAsText(const Findings& findings) {
  std::string text =
      ForTerminal(SummaryText(findings.overview)) + "\n" + AnswersAsText(findings.overview);
  for (const auto& [name, lag] : StandbyLags(findings.overview)) {
    absl::StrAppend(
        &text, "Standby ", ForTerminal(name),
        lag.empty() ? " has not caught up since its start" : " lags by at most " + lag + " s",
        "\n");
  }
  std::string versions;
  for (const v1::MemberOverview& each : findings.overview.members()) {
    if (each.vitals().version().empty()) continue;
    absl::StrAppend(&versions, versions.empty() ? "etcdd versions: " : ", ",
                    server::NameIn(findings.overview, each.id()), " ", each.vitals().version());
  }
  if (!versions.empty()) text += ForTerminal(versions) + "\n";
  text += LastHoursAsText(findings.overview);
  if (!findings.note.empty()) text += ForTerminal(findings.note) + "\n";
  for (const std::string& note : NotesOf(findings.overview)) {
    absl::StrAppend(&text, "Note on ", ForTerminal(note), "\n");
  }
  for (const SharedFault& fault : GroupConditions(findings.overview)) {
    text += FaultAsText(findings.overview, fault);
  }
  return text;
}

std::string FindingsAsJson(const Findings& findings) {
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
  return absl::StrCat("{\"status\":\"", kStatusNames.at(static_cast<size_t>(ExitCodeOf(findings))),
                      "\",\"summary\":", JsonText(overview.summary()), ",", AnswersAsJson(overview),
                      ",\"standbys\":", JsonList(StandbyLags(overview), lag_to_json),
                      ",\"last_hour\":", LastHoursAsJson(overview),
                      ",\"member_notes\":", JsonList(NotesOf(overview), JsonText),
                      ",\"conditions\":", JsonList(overview.conditions(), to_json),
                      ",\"note\":", JsonText(findings.note), "}\n");
}

}  // namespace etcdd::utl
