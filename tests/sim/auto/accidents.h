#pragma once

// What happens to a fleet in one seed; README.md has the list.

#include "tests/sim/auto/fleet.h"

namespace etcdd::sim {

// Starts the machines, plays accidents, mends all, and checks the cluster.
void PlayAccidents(Fleet& fleet);

}  // namespace etcdd::sim
