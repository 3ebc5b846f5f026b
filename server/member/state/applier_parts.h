#pragma once

// Hands the replicated state to an Applier. A member and a replay of its archive both do it here,
// so that they decide every entry by the same parts.

#include "server/apply/applier.h"
#include "server/member/state/replicated_state.h"

namespace etcdd::server {

// The caller adds what is not replicated. Requires: `state` was restored.
inline apply::ApplierParts ApplierPartsOf(ReplicatedState& state) {
  apply::ApplierParts parts;
  parts.store = &state.store();
  parts.lessor = &state.lessor();
  parts.alarms = &state.alarms();
  parts.cluster = &state.cluster();
  parts.auth = &state.auth();
  parts.prefix_quotas = &state.prefix_quotas();
  return parts;
}

}  // namespace etcdd::server
