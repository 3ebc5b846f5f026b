#pragma once

// What must hold right before a step that can cost the quorum, the data or the way back.
// The planners keep these rules, so a broken one is our own mistake. The command then aborts
// before the step, and the machines stay as after any other interruption.
//
// Thread-safe: no state.

#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/cluster/restore_plan.h"

namespace etcdd::utl::cluster {

// `step` must have been chosen from these `facts`.
void AssertPreconditions(const Facts& facts, const Step& step, Allowances allows);
void AssertPreconditions(const RestoreFacts& facts, const RestoreStep& step);

}  // namespace etcdd::utl::cluster
