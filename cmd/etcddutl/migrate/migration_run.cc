#include "cmd/etcddutl/migrate/migration_run.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

bool RunsEtcdd(const MemberFacts& one) { return one.version.has_value() && one.version->is_etcdd; }

// Empty: waiting does not change anything.
std::string ReasonToWait(const absl::StatusOr<ClusterFacts>& cluster,
                         const membership::Member& changed) {
  if (!cluster.ok()) return std::string(cluster.status().message());
  for (const MemberFacts& one : cluster->members) {
    if (one.member.id == changed.id && one.version.has_value() && !one.version->is_etcdd) {
      return absl::StrCat(changed.name, " still runs etcd. Check the command of --run");
    }
  }
  const NextStep next = PlanNextStep(*cluster);
  return next.may_pass ? next.text : "";
}

// A reason may quote the errors of any server or library, which have their advice in the same text.
std::string FirstSentence(const std::string& text) { return text.substr(0, text.find(". ")); }

absl::StatusOr<ClusterFacts> Await(const membership::Member& changed, const MigrationSteps& steps,
                                   absl::Duration timeout) {
  const absl::Duration until = steps.now() + timeout;
  std::string reported;
  while (true) {
    absl::StatusOr<ClusterFacts> cluster = steps.look(changed.id);
    const std::string reason = ReasonToWait(cluster, changed);
    if (reason.empty()) return cluster;
    if (steps.now() >= until) {
      return absl::DeadlineExceededError(absl::StrCat("the change of ", changed.name,
                                                      " did not end within ",
                                                      absl::FormatDuration(timeout), ": ", reason));
    }
    // The advice after the first sentence applies only once the time is over.
    const std::string fact = FirstSentence(reason);
    if (std::exchange(reported, fact) != fact) steps.report("Waiting: " + fact);
    steps.pause();
  }
}

}  // namespace

absl::StatusOr<ClusterFacts> ChangeAllMembers(ClusterFacts cluster, const MigrationSteps& steps,
                                              absl::Duration step_timeout) {
  while (true) {
    const NextStep next = PlanNextStep(cluster);
    const auto done = std::count_if(cluster.members.begin(), cluster.members.end(), RunsEtcdd);
    if (next.may_go_on && done == std::ssize(cluster.members)) return cluster;
    if (!next.to_change.has_value()) return absl::FailedPreconditionError(next.text);
    if (CountVoters(cluster) < 3) {
      return absl::FailedPreconditionError(
          "a cluster of fewer than three voters does not serve while one restarts. Add a member, "
          "or change them without --run");
    }
    steps.report(absl::StrCat("All members are healthy and equal at revision ", cluster.revision,
                              ". Changing ", next.to_change->name, " (", done + 1, " of ",
                              cluster.members.size(), ")"));
    ETCDD_RETURN_IF_ERROR(steps.change(*next.to_change));
    ETCDD_ASSIGN_OR_RETURN(cluster, Await(*next.to_change, steps, step_timeout));
  }
}

}  // namespace etcdd::utl
