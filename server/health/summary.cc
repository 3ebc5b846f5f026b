#include "server/health/summary.h"

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "server/health/answers.h"
#include "server/health/condition_texts.h"
#include "server/health/diagnosis.h"
#include "server/health/precedence.h"
#include "server/health/report_texts.h"

namespace etcdd::server {
namespace {

// The gravest comes first.
enum class Gravity : uint8_t { kOutage, kLostVoter, kDataAtRisk, kWarning, kUnknown };

bool IsAnyKind(const v1::Condition& condition, std::initializer_list<base::ConditionKind> kinds) {
  return std::ranges::any_of(
      kinds, [&condition](base::ConditionKind kind) { return IsKind(condition, kind); });
}

Gravity GravityOf(const v1::Condition& condition, bool is_of_learner, bool lacks_leader) {
  using enum base::ConditionKind;
  // Their remedies need a quorum.
  if (lacks_leader && IsAnyKind(condition, {kNoSpaceAlarm, kKeyMemoryFull})) {
    return Gravity::kLostVoter;
  }
  if (condition.severity() == v1::Condition::CRITICAL) return Gravity::kOutage;
  if (condition.severity() != v1::Condition::WARNING) return Gravity::kUnknown;
  if (!is_of_learner &&
      IsAnyKind(condition, {kStandbyCorrupt, kAddressChanged, kMemberUnreachable, kPeerLinkDown})) {
    // A cause is as grave as its effect.
    return lacks_leader ? Gravity::kOutage : Gravity::kLostVoter;
  }
  if (!is_of_learner && IsKind(condition, kPeerConnectFails)) return Gravity::kLostVoter;
  const bool risks_data =
      IsAnyKind(condition, {kStandbyCorrupt, kBackupFails, kBackupDamaged, kBackupNotRestorable,
                            kBackupLeftBehind, kPeerPortOpen, kForceFlagSet});
  return risks_data ? Gravity::kDataAtRisk : Gravity::kWarning;
}

// At equal gravity, a remedy comes before those that refer to it, and the order of the kinds puts
// causes before their effects. A kind of a later release comes after the known ones.
void SortConditions(v1::OverviewResponse* overview) {
  ConditionList& list = *overview->mutable_conditions();
  const bool lacks_leader = std::ranges::any_of(list, [](const v1::Condition& each) {
    return each.severity() == v1::Condition::CRITICAL &&
           IsAnyKind(each, {base::ConditionKind::kNoQuorum, base::ConditionKind::kNoLeader});
  });
  const auto texts = ConditionTexts();
  const auto& members = overview->members();
  const auto place = [&](const v1::Condition* condition) {
    const auto member = std::ranges::find(members, condition->member_id(), &v1::MemberOverview::id);
    const bool is_of_learner = member != members.end() && member->is_learner();
    return std::tuple(GravityOf(*condition, is_of_learner, lacks_leader),
                      KindOfRemedy(*condition) == RemedyKind::kDeferred,
                      std::ranges::find(texts, condition->name(), &ConditionText::name),
                      NameIn(*overview, condition->member_id()));
  };
  std::stable_sort(list.pointer_begin(), list.pointer_end(),
                   [&place](const auto* a, const auto* b) { return place(a) < place(b); });
}

// Scripts know how these sentences begin.
std::string DescribeState(const v1::OverviewResponse& overview) {
  const auto has = [&overview](v1::Condition::Severity severity) {
    return std::ranges::count(overview.conditions(), severity, &v1::Condition::severity) > 0;
  };
  const v1::Answer::Verdict failure = overview.answers().failure().verdict();
  const std::string no_spare = failure == v1::Answer::NO ? " No member may fail." : "";
  if (HasCondition(overview, base::ConditionKind::kMembersDiverged) &&
      !HasCondition(overview, base::ConditionKind::kTwoClusters)) {
    return "Members hold different data." + no_spare;
  }
  if (RequestsFail(overview) || HasCondition(overview, base::ConditionKind::kBackupTwoClusters)) {
    const bool is_split =
        !RequestsFail(overview) || HasCondition(overview, base::ConditionKind::kTwoClusters);
    return (is_split ? "Two clusters run." : "Requests fail on some or all members.") + no_spare;
  }
  const uint32_t spare = overview.failures_tolerated();
  std::string may_fail = absl::StrCat(spare == 0 ? "no" : std::to_string(spare),
                                      spare > 1 ? " members" : " member", " may fail.");
  if (failure == v1::Answer::NOT_CHECKED) may_fail = "it is not known whether a member may fail.";
  if (has(v1::Condition::CRITICAL) || has(v1::Condition::WARNING))
    return "The cluster needs attention; " + may_fail;
  if (overview.conditions().empty()) return "All is well; " + may_fail;
  return "It is not known whether all is well." + no_spare;
}

std::string DescribeRisks(const v1::OverviewResponse& overview) {
  const v1::Answer::Verdict rejoin = overview.answers().rejoin().verdict();
  const v1::Answer::Verdict restore = overview.answers().restore().verdict();
  const bool is_well = overview.conditions().empty();
  std::string text;
  if (rejoin == v1::Answer::NO) {
    absl::StrAppend(&text, is_well ? " But a" : " A",
                    " member that loses its disk does not come back",
                    restore == v1::Answer::NO ? ", and there" : ".");
  } else if (restore == v1::Answer::NO) {
    text = is_well ? " But there" : " There";
  }
  if (restore == v1::Answer::NO) text += " is no restore if all disks are lost.";
  // "All is well" must not vouch for these.
  if (is_well && rejoin == v1::Answer::NOT_CHECKED) text += " The loss of a disk was not checked.";
  if (is_well && restore == v1::Answer::NOT_CHECKED) text += " The restore was not checked.";
  if (is_well && NotesRefusedClients(overview)) {
    text += " Some clients are refused again and again; see the notes.";
  }
  return text;
}

}  // namespace

void Summarize(v1::OverviewResponse* overview) {
  DeferRemedies(overview);
  SortConditions(overview);
  if (RequestsFail(*overview)) overview->set_failures_tolerated(0);
  *overview->mutable_answers() = AnswersOf(*overview);
  overview->set_summary(DescribeState(*overview) + DescribeRisks(*overview));
}

}  // namespace etcdd::server
