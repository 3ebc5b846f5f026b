#pragma once

// Finds how much memory this process may use: the lowest limit of its cgroup and the parent cgroups
// (v1 and v2), but at most three quarters of the machine's memory.
//
// Reads files below /proc and /sys when asked; a missing or odd one counts as no limit.

#include <cstdint>
#include <string>
#include <string_view>

#include "server/base/file_system.h"

namespace etcdd::server {

struct MemoryLimit {
  uint64_t bytes = 0;  // 0: nothing could be found out
  // The file that says so.
  std::string source;
};

MemoryLimit FindMemoryLimit(base::FileSystem& fs);
// The cgroup limit alone. The kernel kills or throttles a process that takes more.
MemoryLimit FindGroupLimit(base::FileSystem& fs);

// Parses a size as systemd writes it: a whole number, and optionally K, M, G or T. 0: invalid.
uint64_t ParseMemorySize(std::string_view text);

// The most that a member takes of the machine's memory by default. The rest is for other processes.
constexpr uint64_t OwnPartOfMachine(uint64_t bytes) { return bytes / 4 * 3; }

}  // namespace etcdd::server
