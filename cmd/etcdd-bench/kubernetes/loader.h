#pragma once

// Fills an empty store with the objects that exist when the run begins.

#include <deque>

#include "absl/status/status.h"
#include "cmd/etcdd-bench/kubernetes/connection.h"
#include "cmd/etcdd-bench/kubernetes/history_checker.h"
#include "cmd/etcdd-bench/kubernetes/plan.h"

namespace etcdd::bench::kubernetes {

// Also grants all leases; none ends during the run. Fails when the store has not answered for
// plan.give_up_s.
absl::Status Load(Network* network, const Plan& plan, std::deque<HistoryChecker>* checkers);

}  // namespace etcdd::bench::kubernetes
