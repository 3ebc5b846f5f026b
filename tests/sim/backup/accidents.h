#pragma once

// One run: a cluster keeps an archive, accidents follow in random order, and after each one the
// checkers judge (restore_checker.h).

#include "tests/sim/backup/site.h"

namespace etcdd::sim {

// The result is in site.failures().
void PlayAccidents(Site& site);

}  // namespace etcdd::sim
