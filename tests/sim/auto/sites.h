#pragma once

// Accidents around three voters with priorities, and one or two standbys in another site.

#include "tests/sim/auto/fleet.h"

namespace etcdd::sim {

// The failures are in `fleet`.
void PlaySites(Fleet& fleet);

}  // namespace etcdd::sim
