#pragma once

// What plan.cc and switch_plan.cc have in common.
//
// Thread-safe: no state.

#include <algorithm>
#include <functional>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/cluster/plan.h"

namespace etcdd::utl::cluster {

using MaybeStep = std::optional<Step>;
using Machines = std::vector<const Machine*>;

template <typename Predicate>
const Machine* Find(const Machines& machines, Predicate holds) {
  const auto found =
      std::ranges::find_if(machines, [&](const Machine* m) { return std::invoke(holds, *m); });
  return found == machines.end() ? nullptr : *found;
}

inline int Quorum(int voters) { return voters / 2 + 1; }

inline bool IsVoter(const Machine& m) { return m.role == Role::kVoter; }
inline bool IsRunning(const Machine& m) { return m.service >= Service::kStarting; }
inline bool RunsEtcd(const Machine& m) {
  return m.stage == Stage::kEtcd || m.stage == Stage::kPrepared;
}
// Its etcd has begun to stop, and no conversion is recorded yet.
inline bool IsSwitching(const Machine& m) {
  return m.stage == Stage::kStopping || m.stage == Stage::kStopped || m.stage == Stage::kConverting;
}
inline bool IsOfSwitch(Action action) { return action >= Action::kPrepare; }
// Another run may be restarting a voter whose lock this one does not hold.
inline bool IsDependable(const Machine& m) { return IsVoter(m) && m.serves && m.IsReached(); }

// A member that waits without data has no vote, so its restart costs nothing.
inline bool NeedsStart(const Machine& m) {
  return !m.is_installed || !IsRunning(m) ||
         (m.service == Service::kStarting && !m.has_data && !m.restart_cause.empty());
}

template <typename... Parts>
Step Do(Action action, const Machine& m, const Parts&... parts) {
  Step step = {action, m.peer_url, absl::StrCat(parts...)};
  if (!step.IsChange()) return step;
  const bool installs =
      action == Action::kStart || action == Action::kRestart || action == Action::kPrepare;
  absl::StrAppend(&step.text, " (", m.address,
                  installs && !m.versions.empty() ? ", " + m.versions : "", ")");
  return step;
}

inline Step Unreached(const Machine& m) {
  return Do(Action::kRefuse, m, "cannot reach ", m.name, ": ", m.fault);
}

inline Step WaitFor(const Machine& m) {
  return Do(Action::kWait, m, "Wait until ", m.name, " serves");
}

inline Step WithoutProgram(const Machine& m) {
  return Do(Action::kRefuse, m, m.name, " does not have etcdd. Give --package");
}

inline bool KeepsQuorumWithout(const Facts& facts, const Machine& m, int voters) {
  const auto others = std::ranges::count_if(
      facts.machines, [&m](const Machine& other) { return &other != &m && IsDependable(other); });
  return !IsVoter(m) || others >= Quorum(voters);
}

inline void AssumeSettled(Machine& m) {
  if (m.role != Role::kVoter) m.role = m.is_standby ? Role::kLearner : Role::kVoter;
  m.service = Service::kReady;
  m.serves = IsVoter(m);
  m.has_data = true;
  m.lacks_leader = false;
}

}  // namespace etcdd::utl::cluster
