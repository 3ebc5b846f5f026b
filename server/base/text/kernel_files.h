#pragma once

// The files of the kernel, below /proc and /sys (man 5 proc). Thread-safe: no state.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "server/base/file_system.h"

namespace etcdd::base {

// Empty when there is no such file.
std::string ReadKernelFile(FileSystem& fs, const std::string& path);

// The number after `name` in lines such as "MemTotal:  123 kB" or "limit 123"; 0: none.
uint64_t NumberBehind(std::string_view name, const std::string& text);

// Field `number` of the text of /proc/PID/stat, as proc(5) counts them; empty when it is absent.
// Requires: number >= 3.
std::string StatField(const std::string& stat, size_t number);

}  // namespace etcdd::base
