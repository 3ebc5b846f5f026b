#include "server/health/answers.h"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "server/health/diagnosis.h"

namespace etcdd::server {
namespace {

constexpr char kTwoClustersRun[] = "two clusters run";
constexpr char kDataDiffers[] = "members hold different data";
constexpr char kNobodyReports[] = "no member has reported on it";

v1::Answer MakeAnswer(v1::Answer::Verdict verdict, std::string_view evidence) {
  v1::Answer answer;
  answer.set_verdict(verdict);
  answer.set_evidence(AsDetail(evidence));
  return answer;
}

v1::Answer Yes(std::string_view evidence) { return MakeAnswer(v1::Answer::YES, evidence); }
v1::Answer No(std::string_view evidence) { return MakeAnswer(v1::Answer::NO, evidence); }
v1::Answer NotChecked(std::string_view why) { return MakeAnswer(v1::Answer::NOT_CHECKED, why); }

v1::Answer AnswerFailure(const v1::OverviewResponse& overview) {
  using enum base::ConditionKind;
  const int64_t spare = overview.failures_tolerated();
  if (HasCondition(overview, kTwoClusters)) return No(kTwoClustersRun);
  if (HasCondition(overview, kMembersDiverged)) return No(kDataDiffers);
  if (RequestsFail(overview)) return No("requests fail already");
  if (spare == 0 && HasCondition(overview, kNoAnswer)) return NotChecked("see no_answer");
  if (spare == 0 && HasCondition(overview, kMemberUnknown)) return NotChecked("see member_unknown");
  // An overview that was made from /metrics has no list of the members.
  if (std::ranges::none_of(overview.members(), &v1::MemberOverview::is_reachable)) {
    return MakeAnswer(spare > 0 ? v1::Answer::YES : v1::Answer::NO,
                      absl::StrCat("the metric etcdd_failures_tolerated is ", spare));
  }
  const auto voters =
      std::ranges::count(overview.members(), false, &v1::MemberOverview::is_learner);
  if (voters == 1) return No("the cluster has only one voter");
  const int64_t quorum = voters / 2 + 1;
  if (quorum == voters) return No("a quorum needs both voters");
  const std::string count =
      absl::StrCat(quorum + spare, " of ", voters,
                   " voters are up to date and reach each other, and a quorum needs ", quorum);
  return spare > 0 ? Yes(count) : No("at most " + count);
}

// The worst answer of any member.
v1::Answer AnswerRejoin(const v1::OverviewResponse& overview) {
  if (HasCondition(overview, base::ConditionKind::kTwoClusters)) return NotChecked(kTwoClustersRun);
  if (HasCondition(overview, base::ConditionKind::kMembersDiverged))
    return NotChecked(kDataDiffers);
  if (std::ranges::none_of(overview.members(), &v1::MemberOverview::has_rejoin)) {
    return NotChecked(kNobodyReports);
  }
  for (const auto answer : {v1::Rejoin::NO, v1::Rejoin::UNKNOWN}) {
    std::map<std::string, std::set<std::string>> names;  // by reason
    for (const v1::MemberOverview& member : overview.members()) {
      if (member.rejoin().answer() != answer) continue;
      names[member.rejoin().reason()].insert(NameIn(overview, member.id()));
    }
    if (names.empty()) continue;
    const std::string reasons = absl::StrJoin(names, "; ", [](std::string* out, const auto& group) {
      absl::StrAppend(out, absl::StrJoin(group.second, ", "), ": ", group.first);
    });
    return answer == v1::Rejoin::NO ? No(reasons) : NotChecked(reasons);
  }
  return Yes(absl::StrCat("all ", overview.members_size(),
                          " members passed a dry run of an empty start and opened new connections "
                          "to their peers, and each has a peer that would admit it"));
}

// The member that uploads also knows which files are corrupt. Null: no dry run has passed.
const v1::BackupVitals* BestDryRun(const v1::OverviewResponse& overview) {
  std::vector<const v1::BackupVitals*> passed;
  for (const v1::MemberOverview& member : overview.members()) {
    const v1::BackupVitals& backup = member.vitals().backup();
    if (backup.check_time() != 0 && backup.oldest_time() != 0) passed.push_back(&backup);
  }
  if (passed.empty()) return nullptr;
  return std::ranges::max(passed, {}, [](const v1::BackupVitals* one) {
    return std::tuple(one->is_shipping(), one->newest_time_us(), one->newest_time());
  });
}

// A dry run reads the names of the files, and a restore test reads the data. A yes needs both.
v1::Answer AnswerRestore(const v1::OverviewResponse& overview, const v1::BackupVitals* dry_run) {
  using enum base::ConditionKind;
  if (HasCondition(overview, kTwoClusters)) return NotChecked(kTwoClustersRun);
  if (HasCondition(overview, kBackupTwoClusters)) return NotChecked(kTwoClustersRun);
  if (HasCondition(overview, kMembersDiverged)) return NotChecked(kDataDiffers);
  if (HasCondition(overview, kBackupNotRestorable)) return No("see backup_not_restorable");
  if (HasCondition(overview, kBackupNotChecked)) return NotChecked("see backup_not_checked");
  int reporting = 0;
  bool has_backup = false;
  int64_t tested_at = 0;
  for (const v1::MemberOverview& member : overview.members()) {
    const v1::Vitals& vitals = member.vitals();
    if (vitals.backup().is_on_own_disk()) {
      return No("the archive is on the same disk as the data of " + NameIn(overview, member.id()) +
                (overview.members_size() == 1 ? ", or elsewhere on its machine" : ""));
    }
    if (vitals.backup().proof_has_failed()) return NotChecked("see backup_damaged");
    reporting += vitals.version().empty() ? 0 : 1;
    has_backup |= vitals.has_backup();
    tested_at = std::max(tested_at, vitals.backup().proof_time());
  }
  if (HasCondition(overview, kBackupNotTested)) return NotChecked("see backup_not_tested");
  if (reporting == 0) return NotChecked(kNobodyReports);
  if (!has_backup) {
    return No(reporting == overview.members_size()
                  ? "no member uploads to a --backup-url"
                  : "no member uploads to a --backup-url, of those that report");
  }
  if (dry_run == nullptr) return NotChecked("no dry run has passed");
  if (tested_at == 0) return NotChecked("no member knows of a restore test that has passed");
  std::set<std::string> checked;
  for (const v1::MemberOverview& member : overview.members()) {
    const std::string name = NameIn(overview, member.id());
    if (LacksDryRun(overview, member)) return NotChecked("no dry run has passed on " + name);
    if (member.vitals().backup().check_time() != 0) checked.insert(name);
  }
  return Yes(absl::StrCat(
      "a dry run on ", absl::StrJoin(checked, ", "), " found the files at ",
      UtcText(dry_run->check_time()), ", and a restore test passed at ", UtcText(tested_at),
      ". Inside the period, a time near a restart or an outage may be refused; "
      "--revision works there. Keep the settings and any key file off the members; that was not "
      "checked"));
}

}  // namespace

bool LacksDryRun(const v1::OverviewResponse& overview, const v1::MemberOverview& member) {
  if (!member.vitals().has_backup()) return false;
  const v1::BackupVitals& own = member.vitals().backup();
  const v1::BackupVitals* const best = BestDryRun(overview);
  return own.oldest_time() == 0 || best == nullptr || own.timeline() != best->timeline();
}

v1::Answers AnswersOf(const v1::OverviewResponse& overview) {
  const v1::BackupVitals* const dry_run = BestDryRun(overview);
  v1::Answers answers;
  *answers.mutable_failure() = AnswerFailure(overview);
  *answers.mutable_rejoin() = AnswerRejoin(overview);
  *answers.mutable_restore() = AnswerRestore(overview, dry_run);
  if (answers.restore().verdict() == v1::Answer::YES) {
    answers.set_restore_from(dry_run->oldest_time());
    answers.set_restore_to(dry_run->newest_time());
    answers.set_restore_from_us(dry_run->oldest_time_us());
    answers.set_restore_to_us(dry_run->newest_time_us());
  }
  return answers;
}

std::string UtcText(int64_t unix_seconds) {
  if (unix_seconds == 0) return "";
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixSeconds(unix_seconds),
                          absl::UTCTimeZone());
}

}  // namespace etcdd::server
