#include "server/health/precedence.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/condition.h"
#include "server/health/diagnosis.h"
#include "server/health/report_texts.h"

namespace etcdd::server {
namespace {

using Kinds = std::vector<base::ConditionKind>;

enum class Scope : uint8_t {
  kCluster,
  kClusterIfVoter,  // only the condition of a voter counts
  kSameMember,
};

struct Rule {
  base::ConditionKind first;
  Scope scope;
  Kinds later;
  const char* warning = "";   // what the later ones must still say
  bool needs_voters = false;  // it holds only with Voters::kEnoughRun
};

Kinds Both(Kinds one, const Kinds& other) {
  one.insert(one.end(), other.begin(), other.end());
  return one;
}

// The first rule that fits decides. No kind is `later` in a rule below its own, so that the
// references have no cycle.
std::vector<Rule> Rules() {
  using enum base::ConditionKind;
  // Their remedies start a member, connect it, or wait for it.
  const Kinds reconnect = {kMemberUnreachable, kPeerLinkDown,    kPeerConnectFails, kMemberBehind,
                           kLearnerWaits,      kRequestsTimeOut, kCannotRejoin};
  // Their remedies also assume that the members agree on whose data counts.
  const Kinds keep_this_side =
      Both(reconnect, {kNoQuorum, kAddressChanged, kCorruptionAlarm, kStandbyCorrupt,
                       kBackupLeftBehind, kBackupNotRestorable, kBackupHasGap});
  return {
      {kTwoClusters, Scope::kCluster, Both(keep_this_side, {kOtherCluster, kMembersDiverged})},
      {kOtherCluster, Scope::kCluster, Both(keep_this_side, {kMembersDiverged})},
      {kMembersDiverged, Scope::kCluster, keep_this_side},
      // The old addresses bring a quorum back only if enough voters run, which cut_off.cc finds.
      {kAddressChanged, Scope::kClusterIfVoter, {kNoQuorum}, "", /*needs_voters=*/true},
      {kAddressChanged, Scope::kSameMember, reconnect},
      // A replacement needs a quorum, and the quorum may need this member.
      {kNoQuorum, Scope::kCluster, {kCorruptionAlarm}, "Do not fail over to it. "},
      {kCorruptionAlarm, Scope::kSameMember, reconnect},
      {kStandbyCorrupt, Scope::kSameMember, reconnect},
  };
}

bool IsLearner(const v1::OverviewResponse& overview, uint64_t member_id) {
  const auto found = std::ranges::find(overview.members(), member_id, &v1::MemberOverview::id);
  return found != overview.members().end() && found->is_learner();
}

// Returns the condition that takes precedence over `later` by this rule, or null.
const v1::Condition* FirstBy(const Rule& rule, const v1::OverviewResponse& overview,
                             const v1::Condition& later) {
  const auto is_later = [&later](base::ConditionKind kind) { return IsKind(later, kind); };
  if (std::ranges::none_of(rule.later, is_later)) return nullptr;
  for (const v1::Condition& each : overview.conditions()) {
    if (!IsKind(each, rule.first)) continue;
    if (rule.scope == Scope::kSameMember && each.member_id() != later.member_id()) continue;
    if (rule.scope == Scope::kClusterIfVoter && IsLearner(overview, each.member_id())) continue;
    return &each;
  }
  return nullptr;
}

}  // namespace

void DeferRemedies(v1::OverviewResponse* overview, Voters voters) {
  static const auto* const rules = new std::vector<Rule>(Rules());
  for (v1::Condition& each : *overview->mutable_conditions()) {
    for (const Rule& rule : *rules) {
      if (rule.needs_voters && voters != Voters::kEnoughRun) continue;
      const v1::Condition* const first = FirstBy(rule, *overview, each);
      if (first == nullptr) continue;
      each.set_remedy(absl::StrCat(rule.warning, kDeferralWords, first->name(), "."));
      break;
    }
  }
}

}  // namespace etcdd::server
