#pragma once

// Finds the CPU quota of this process: the lowest of its cgroup and the parent cgroups (v1 and v2).
//
// Reads files below /proc and /sys when asked; a missing or odd one counts as no quota.

#include "server/base/file_system.h"

namespace etcdd::server {

// The quota in CPUs, rounded up, and at most `processors`.
int ProcessorsWithinQuota(int processors, base::FileSystem& fs);

}  // namespace etcdd::server
