#include "tests/sim/diagnosis_checker.h"

#include <algorithm>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/member/status/overview.h"

namespace etcdd::sim {
namespace {

// The member has said that it cannot serve. A client that gives up proves nothing.
bool HasFailed(const Operation& operation) {
  const auto words = {"etcdserver: no leader", "timed out",     "too many requests",
                      "not carried out",       "no connection", "space exceeded"};
  return std::ranges::any_of(
      words, [&operation](const char* word) { return absl::StrContains(operation.error, word); });
}

bool HasWritten(const Operation& operation) {
  return operation.result == Result::kOk && operation.Changed();
}

// The history is in the order of beginnings, so this write may stand behind `last`.
bool HasWrittenBetween(const History& history, const Operation& first, const Operation& last) {
  return std::ranges::any_of(history.operations, [&](const Operation& other) {
    return other.member == last.member && HasWritten(other) && first.end < other.end &&
           other.end < last.end;
  });
}

}  // namespace

std::vector<std::string> ConditionsOfFaults(SimMember& member) {
  const std::set<std::string> drawn = {"clock_skew", "database_almost_full", "no_compaction",
                                       "nospace_alarm", "quota_exceeded"};
  std::vector<std::string> names;
  for (const v1::Condition& each : member.server().overview().last().conditions()) {
    if (drawn.contains(each.name())) continue;
    names.push_back(absl::StrCat(each.name(), " ", each.member_id()));
  }
  return names;
}

void DiagnosisChecker::Start(absl::Duration interval) {
  for (const auto& member : cluster_->members()) {
    if (!member->running()) continue;
    const v1::OverviewResponse& last = member->server().overview().last();
    const absl::Duration timeout = member->server().options().timeouts().election;
    samples_[member->index()].push_back(
        {scheduler_->Now(), member->life(), kTimeoutsToDiagnose * timeout,
         !member->paused() && !last.summary().empty() && last.conditions().empty(),
         server::HasCondition(last, base::ConditionKind::kMembersDiverged)});
  }
  world_->PostAfter(interval, [this, interval] { Start(interval); });
}

std::vector<std::string> DiagnosisChecker::Check(const History& history, int64_t* judged) const {
  std::vector<std::string> texts;
  for (const auto& [index, samples] : samples_) {
    const auto found = std::ranges::find(samples, true, &Sample::says_members_diverged);
    if (found == samples.end()) continue;
    texts.push_back(absl::StrCat("members have diverged, says member ", index, " at ",
                                 absl::FormatDuration(found->time)));
  }
  std::map<int, const Operation*> first_failures;  // by member, since its last success
  for (const Operation& operation : history.operations) {
    const Operation*& first = first_failures[operation.member];
    if (HasWritten(operation)) first = nullptr;
    if (!HasFailed(operation) || !samples_.contains(operation.member)) continue;
    if (first == nullptr || first->member_life != operation.member_life) first = &operation;
    std::vector<Sample> between = samples_.at(operation.member);
    std::erase_if(between, [&](const Sample& sample) {
      return sample.life != operation.member_life || sample.time < first->end ||
             sample.time > operation.end;
    });
    if (between.empty() || operation.end - first->end < between.front().limit) continue;
    if (HasWrittenBetween(history, *first, operation)) continue;
    ++*judged;
    if (std::ranges::all_of(between, &Sample::says_all_is_well)) {
      texts.push_back(absl::StrCat("all is well, says the member, from ", first->Describe(), " to ",
                                   operation.Describe()));
    }
    first = nullptr;
  }
  return texts;
}

}  // namespace etcdd::sim
