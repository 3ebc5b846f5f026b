#include "cmd/etcddutl/cluster/preconditions.h"

#include <algorithm>
#include <cstddef>

#include "cmd/etcddutl/cluster/plan_rules.h"
#include "server/base/check.h"

namespace etcdd::utl::cluster {
namespace {

// Whether the voters that serve are a majority once `m` is stopped, or is no voter any more.
bool OthersHaveQuorum(const Facts& facts, const Machine& m, bool is_removal) {
  if (m.role != Role::kVoter) return true;
  int voters = is_removal ? 0 : 1;
  int serving = 0;
  for (const Machine& other : facts.machines) {
    if (&other == &m || other.role != Role::kVoter) continue;
    ++voters;
    serving += other.serves ? 1 : 0;
  }
  return 2 * serving > voters;
}

bool HasOldDataInPlace(const RestoreMachine& m) { return m.phase <= RestorePhase::kRecorded; }
bool IsSwitchedOrRemoved(const RestoreMachine& m) {
  return m.is_removed || m.phase == RestorePhase::kSwitched;
}

// Each member's machine must answer. A removed one takes part only if it answers.
template <typename Predicate>
bool HoldsForAll(const RestoreFacts& facts, Predicate holds) {
  return std::ranges::all_of(facts.machines, [&holds](const RestoreMachine& m) {
    return m.fault.empty() ? holds(m) : m.is_removed;
  });
}

void AssertForMachine(const RestoreFacts& facts, RestoreAction action, const RestoreMachine& m) {
  using enum RestoreAction;
  using M = RestoreMachine;
  const bool any_has_served = std::ranges::any_of(facts.machines, &M::has_served);
  switch (action) {
    case kBuild:  // deletes the stage, which has the way back of a switch
      ETCDD_CHECK(HasOldDataInPlace(m) || !m.has_stage);
      break;
    case kRecord:
      ETCDD_CHECK(HoldsForAll(facts, [](const M& each) {
        return each.is_removed || each.HasRecord() || each.copy.has_value();
      }));
      break;
    case kSwitch:
      ETCDD_CHECK(any_has_served || HoldsForAll(facts, [](const M& each) {
                    return !HasOldDataInPlace(each) || each.since_stop == SinceStop::kNothing;
                  }));
      [[fallthrough]];
    case kStop:
      if (any_has_served) {  // the member catches up with the restored cluster
        ETCDD_CHECK(facts.has_quorum && m.has_stage && !m.has_served && !m.has_leader);
        break;
      }
      ETCDD_CHECK(HoldsForAll(facts, [](const M& each) { return each.HasRecord(); }));
      break;
    case kStart:  // the way back ends once a member serves
      ETCDD_CHECK(m.phase == RestorePhase::kSwitched);
      ETCDD_CHECK(any_has_served || HoldsForAll(facts, IsSwitchedOrRemoved));
      break;
    case kFinish:
    case kFinishStale:
      ETCDD_CHECK(IsSwitchedOrRemoved(m));
      break;
    case kFinishAsIs:
    case kForget:
      ETCDD_CHECK(any_has_served);
      break;
    case kSwitchBack:
      ETCDD_CHECK(m.has_stage && !m.runs && !m.has_served);
      ETCDD_CHECK(!any_has_served || m.phase == RestorePhase::kSwitching);
      break;
    case kDiscard:
    case kGiveUp:
    case kStartOld:
      ETCDD_CHECK(!any_has_served && HasOldDataInPlace(m));
      break;
    default:
      break;
  }
}

}  // namespace

void AssertPreconditions(const Facts& facts, const Step& step, Allowances allows) {
  if (!step.IsChange() || step.ChangesOnlyFiles()) return;
  const auto found = std::ranges::find(facts.machines, step.peer_url, &Machine::peer_url);
  ETCDD_CHECK(found != facts.machines.end());
  const Machine& m = *found;
  ETCDD_CHECK(facts.obstacle.empty() && !FindObjection(facts).has_value());
  switch (step.action) {
    case Action::kStart:  // a member that a failover has removed could create a second cluster
      ETCDD_CHECK(m.HasEtcdd());
      ETCDD_CHECK(!m.is_removed && !m.awaits_restore && (facts.has_quorum || !m.is_left_behind));
      break;
    case Action::kRestart:
      ETCDD_CHECK(!m.is_removed && m.HasEtcdd() && facts.has_quorum);
      ETCDD_CHECK(allows.downtime || OthersHaveQuorum(facts, m, /*is_removal=*/false));
      break;
    case Action::kRemove:
      ETCDD_CHECK((m.is_removed || m.stage == Stage::kLeft) && facts.has_quorum);
      ETCDD_CHECK(m.stage == Stage::kLeft ? !IsRunning(m)
                                          : OthersHaveQuorum(facts, m, /*is_removal=*/true));
      break;
    case Action::kRetire:  // deletes the secrets, without which the member cannot start
      ETCDD_CHECK(m.is_removed && (facts.has_quorum ? m.role == Role::kNone : !m.has_data));
      break;
    case Action::kSwitch:
      ETCDD_CHECK(m.stage == Stage::kPrepared || IsSwitching(m));
      ETCDD_CHECK(allows.downtime || !m.serves || m.stage == Stage::kConverting ||
                  OthersHaveQuorum(facts, m, /*is_removal=*/false));
      break;
    case Action::kLeave:
      ETCDD_CHECK(!IsRunning(m) || OthersHaveQuorum(facts, m, /*is_removal=*/false));
      break;
    case Action::kJoinEtcd:  // sets the data aside
      ETCDD_CHECK(m.stage == Stage::kRemoved && facts.has_quorum && m.role != Role::kNone);
      break;
    default:
      break;
  }
}

void AssertPreconditions(const RestoreFacts& facts, const RestoreStep& step) {
  for (const size_t i : step.machines) {
    ETCDD_CHECK(i < facts.machines.size() && facts.machines[i].fault.empty());
    AssertForMachine(facts, step.action, facts.machines[i]);
  }
}

}  // namespace etcdd::utl::cluster
