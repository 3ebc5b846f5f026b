#pragma once

// The part of plan.h that replaces etcd with etcdd, and back.
//
// Thread-safe: no state.

#include <optional>

#include "cmd/etcddutl/cluster/plan.h"

namespace etcdd::utl::cluster {

// nullopt: the next step, if there is any, is an ordinary one for a machine that has etcdd.
// Requires: the directory is the newest of this cluster.
std::optional<Step> NextSwitchStep(const Facts& facts, Allowances allows);

// The last step towards Goal::kFinished, which the machine of `m` takes for the whole cluster.
Step FinishStep(const Machine& m);

// For Plan. `m` is one of facts.machines.
void AssumeSwitchSuccess(Action action, Machine& m, Facts& facts);

}  // namespace etcdd::utl::cluster
