#pragma once

// How much processor time the control groups give this process (v1 and v2, groups above its own
// included).
//
// Reads files below /proc and /sys when asked; a missing or odd one counts as no quota.

#include "server/base/file_system.h"

namespace etcdd::server {

// How many of `processors` the lowest quota keeps busy, rounded up.
int ProcessorsWithinQuota(int processors, base::FileSystem& fs);

}  // namespace etcdd::server
