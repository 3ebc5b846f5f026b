#pragma once

// How much memory this process may use: what its control groups allow (v1 and v2, groups above its
// own included), else a part of the machine's memory.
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
// What the control groups allow: the kernel ends processes that take more.
MemoryLimit FindGroupLimit(base::FileSystem& fs);

// Parses a size as systemd writes it: a whole number, and optionally K, M, G or T. 0: it is none.
uint64_t ParseMemorySize(std::string_view text);

// The part of the machine's memory that a member takes when nothing limits it: others live there
// too.
constexpr uint64_t OwnPartOfMachine(uint64_t bytes) { return bytes / 4 * 3; }

}  // namespace etcdd::server
