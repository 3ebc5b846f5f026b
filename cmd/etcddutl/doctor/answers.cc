#include "cmd/etcddutl/doctor/answers.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/terminal.h"
#include "server/member/status/diagnosis.h"

namespace etcdd::utl {
namespace {

constexpr char kTwoClustersRun[] = "two clusters run";

struct Answer {
  std::string word;  // yes, no or unknown
  std::string reason = {};
  // Of a restore, in Unix seconds.
  int64_t from = 0;
  int64_t to = 0;
};

bool Has(const v1::OverviewResponse& overview, const std::string& condition) {
  return std::ranges::count(overview.conditions(), condition, &v1::Condition::name) > 0;
}

std::string WordOf(v1::Rejoin::Answer answer) {
  return absl::AsciiStrToLower(v1::Rejoin::Answer_Name(answer));
}

// The worst answer of any member.
Answer RejoinOf(const v1::OverviewResponse& overview) {
  if (Has(overview, "two_clusters")) return {"unknown", kTwoClustersRun};
  if (std::ranges::none_of(overview.members(), &v1::MemberOverview::has_rejoin)) return {"unknown"};
  for (const auto answer : {v1::Rejoin::NO, v1::Rejoin::UNKNOWN}) {
    std::map<std::string, std::set<std::string>> names;  // by reason
    for (const v1::MemberOverview& member : overview.members()) {
      if (member.rejoin().answer() != answer) continue;
      names[member.rejoin().reason()].insert(server::NameIn(overview, member.id()));
    }
    const auto describe = [](std::string* out, const auto& group) {
      absl::StrAppend(out, absl::StrJoin(group.second, ", "), ": ", group.first);
    };
    if (!names.empty()) return {WordOf(answer), absl::StrJoin(names, "; ", describe)};
  }
  return {"yes"};
}

Answer RestoreOf(const v1::OverviewResponse& overview) {
  if (Has(overview, "two_clusters")) return {"unknown", kTwoClustersRun};
  if (Has(overview, "backup_two_clusters")) return {"unknown", kTwoClustersRun};
  if (Has(overview, "backup_not_restorable")) return {"no", "see backup_not_restorable"};
  if (Has(overview, "backup_not_checked")) return {"unknown", "see backup_not_checked"};
  bool has_told = false;
  std::vector<const v1::BackupVitals*> backups;
  for (const v1::MemberOverview& member : overview.members()) {
    has_told |= !member.vitals().version().empty();
    if (member.vitals().has_backup()) backups.push_back(&member.vitals().backup());
    // A dry run reads names, and a restore test reads the data.
    if (member.vitals().backup().proof_has_failed()) return {"unknown", "see backup_damaged"};
  }
  if (!has_told) return {"unknown"};
  if (backups.empty()) return {"no", "no member uploads to a --backup-url"};
  // The member that uploads also knows which files are corrupt.
  const v1::BackupVitals& best = *std::ranges::max(backups, {}, [](const v1::BackupVitals* one) {
    return std::tuple(one->check_time() != 0 && one->oldest_time() != 0, one->is_shipping(),
                      one->newest_time());
  });
  if (best.check_time() == 0 || best.oldest_time() == 0) {
    return {"unknown", "no dry run has passed; run `etcddutl backup verify`"};
  }
  return {"yes", "", best.oldest_time(), best.newest_time()};
}

std::string AsText(const Answer& answer) {
  if (answer.from != 0)
    return absl::StrCat("from ", UtcText(answer.from), " to ", UtcText(answer.to));
  return answer.word + (answer.reason.empty() ? "" : " (" + ForTerminal(answer.reason) + ")");
}

std::string AsFields(const Answer& answer) {
  return absl::StrCat("\"answer\":", JsonText(answer.word),
                      ",\"reason\":", JsonText(answer.reason));
}

}  // namespace

std::string AnswersAsText(const v1::OverviewResponse& overview) {
  const bool is_unknown = overview.failures_tolerated() == 0 &&
                          (Has(overview, "no_answer") || Has(overview, "member_unknown"));
  return absl::StrCat("Members that may fail: ",
                      is_unknown ? "unknown" : absl::StrCat(overview.failures_tolerated()),
                      "\nA member that loses its disk comes back: ", AsText(RejoinOf(overview)),
                      "\nRestore if all disks are lost: ", AsText(RestoreOf(overview)), "\n");
}

std::string AnswersAsJson(const v1::OverviewResponse& overview) {
  const Answer restore = RestoreOf(overview);
  return absl::StrCat("\"failures_tolerated\":", overview.failures_tolerated(), ",\"rejoin\":{",
                      AsFields(RejoinOf(overview)), "},\"restore\":{", AsFields(restore),
                      ",\"from\":", JsonText(UtcText(restore.from)),
                      ",\"to\":", JsonText(UtcText(restore.to)), "}");
}

std::string UtcText(int64_t unix_seconds) {
  if (unix_seconds == 0) return "";
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixSeconds(unix_seconds),
                          absl::UTCTimeZone());
}

}  // namespace etcdd::utl
