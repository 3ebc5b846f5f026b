#pragma once

// What a process has used so far, from its CPU clock and /proc (man 5 proc).

#include <sys/types.h>

#include <cstdint>
#include <optional>

namespace etcdd::bench {

struct ProcessStats {
  double cpu_s = 0;  // user and system
  uint64_t rss_kib = 0;
  uint64_t rss_anon_kib = 0;
};

// nullopt when there is no such process.
std::optional<ProcessStats> ReadProcessStats(pid_t pid);

// CPU seconds of this process so far.
double OwnCpuSeconds();

// False once the process is gone (or a zombie).
bool ProcessRuns(pid_t pid);

}  // namespace etcdd::bench
