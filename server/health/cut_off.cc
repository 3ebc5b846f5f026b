#include "server/health/cut_off.h"

#include <algorithm>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/health/condition_texts.h"
#include "server/health/diagnosis.h"
#include "server/health/precedence.h"
#include "server/health/remedies.h"
#include "server/health/report_texts.h"

namespace etcdd::server {
namespace {

using enum base::ConditionKind;
using ReportsById = std::map<uint64_t, v1::OverviewResponse>;

// A member that is cut off blames all others, so only what it says of itself counts.
void MergeOwnConditions(uint64_t id, const v1::OverviewResponse& own,
                        v1::OverviewResponse* report) {
  const auto told = std::ranges::find(own.members(), id, &v1::MemberOverview::id);
  for (v1::MemberOverview& member : *report->mutable_members()) {
    if (member.id() != id) continue;
    if (member.vitals().time_ms() != 0) return;
    if (told != own.members().end() && told->has_setup()) *member.mutable_setup() = told->setup();
  }
  const auto texts = ConditionTexts();
  for (v1::Condition each : own.conditions()) {
    if (each.member_id() != id) continue;
    // It may refer to a condition that `report` lacks.
    const auto* const text = std::ranges::find(texts, each.name(), &ConditionText::name);
    if (KindOfRemedy(each) == RemedyKind::kDeferred && text != texts.end()) {
      each.set_remedy(std::string(text->remedy));
    }
    MergeCondition(each, report->mutable_conditions());
  }
}

bool QuorumRuns(const ReportsById& others, const v1::OverviewResponse& report) {
  std::set<uint64_t> silent;
  for (const v1::Condition& each : report.conditions()) {
    if (IsKind(each, kMemberUnreachable) && !others.contains(each.member_id())) {
      silent.insert(each.member_id());
    }
  }
  // A report from /metrics does not tell who votes.
  if (std::ranges::none_of(report.members(), &v1::MemberOverview::is_reachable)) {
    return silent.empty();
  }
  int majority = 0;
  for (const v1::MemberOverview& member : report.members()) {
    if (!member.is_learner()) majority += silent.contains(member.id()) ? -1 : 1;
  }
  return majority > 0;
}

}  // namespace

void MergeCutOffMembers(const ReportsById& others, v1::OverviewResponse* report) {
  if (others.empty()) return;
  for (const auto& [id, own] : others) MergeOwnConditions(id, own, report);
  const bool quorum_runs = QuorumRuns(others, *report);
  for (v1::Condition& each : *report->mutable_conditions()) {
    if (IsKind(each, kNoQuorum) && quorum_runs) {
      each.set_remedy(
          "Enough voters run and answer doctor, so do not fail over. Connect them again, as the "
          "remedy of member_unreachable says.");
    } else if (IsKind(each, kMemberUnreachable) && others.contains(each.member_id())) {
      each.set_remedy(absl::StrCat(
          "It runs and answers doctor", quorum_runs ? ", so do not fail over" : "",
          ". Check the network, names and peer certificates between the members. If its address "
          R"(has changed, see docs/membership.md, "Change a member's address".)",
          FirewallRemedy(*report, each.member_id())));
    }
  }
  if (quorum_runs) DeferRemedies(report, Voters::kEnoughRun);
}

}  // namespace etcdd::server
