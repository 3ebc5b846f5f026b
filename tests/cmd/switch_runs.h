#pragma once

// Runs `cluster apply` against switch_model.h, and checks the promises of the switch at each
// change. A broken one fails the present test.

#include <cstddef>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "cmd/etcddutl/cluster/plan.h"
#include "tests/cmd/switch_model.h"

namespace etcdd::utl::cluster {

struct SwitchCommand {
  Allowances allows;
  bool has_package = true;
  std::set<size_t> unreached;
};

class SwitchRuns {
 public:
  enum class Event { kNothing, kAccident, kRunVanishes };
  enum class Moment { kBetweenSteps, kInStep, kWaiting };

  // `pass_time` lets the servers and the operator act.
  SwitchRuns(AdoptedCluster* cluster, std::function<Event(Moment)> pass_time);

  // Returns the step at which the run has ended. A change has failed, and a wait has timed out.
  Step Apply(SwitchCommand command);

  const std::map<Action, int>& counts() const { return counts_; }
  // The steps so far, for a failure's message.
  const std::string& history() const { return history_; }

 private:
  Step TakeSteps();
  void CheckStep(const Facts& facts, const AdoptedMachine& m) const;
  void CheckFirstStop(const Facts& facts, const AdoptedMachine& m) const;
  void CheckGoal();
  void CheckMachines() const;

  // Does nothing once the run has vanished.
  void Change(const std::function<void()>& change);
  void Pass(Moment moment);

  // These are the steps of machine/member_switch.h. False: the step has failed.
  bool Take(const Facts& facts, AdoptedMachine& m);
  void Enter(AdoptedMachine& m, Stage phase);
  void Block(ModelUnit& unit);
  void Start(ModelUnit& unit);
  void Install(AdoptedMachine& m);
  bool StopUnlessConverted(AdoptedMachine& m);
  void Stop(AdoptedMachine& m);
  void StartConversion(AdoptedMachine& m);
  bool Switch(AdoptedMachine& m);
  void StartEtcd(AdoptedMachine& m);
  void Resume(AdoptedMachine& m);
  bool Join(AdoptedMachine& m);

  AdoptedCluster& cluster_;
  const std::function<Event(Moment)> pass_time_;
  std::map<Action, int> counts_;
  std::string history_;
  bool directory_has_snapshot_ = false;  // since all members last ran etcd

  // Of the present run.
  SwitchCommand command_;
  Step step_;
  bool has_snapshot_ = false;
  bool has_finished_ = false;
  bool is_gone_ = false;
  bool is_undisturbed_ = false;    // no accident so far
  bool must_keep_quorum_ = false;  // in the present step
  bool returns_to_etcd_ = false;   // a full stop has failed
};

}  // namespace etcdd::utl::cluster
