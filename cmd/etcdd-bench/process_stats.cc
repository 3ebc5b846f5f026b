#include "cmd/etcdd-bench/process_stats.h"

#include <unistd.h>

#include <ctime>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/text/kernel_files.h"

namespace etcdd::bench {
namespace {

std::string ReadProcFile(pid_t pid, const char* name) {
  return base::ReadKernelFile(*base::NewPosixFileSystem(), absl::StrCat("/proc/", pid, "/", name));
}

}  // namespace

std::optional<ProcessStats> ReadProcessStats(pid_t pid) {
  const std::string stat = ReadProcFile(pid, "stat");
  uint64_t user = 0;
  uint64_t system = 0;
  // utime and stime, in clock ticks.
  if (!absl::SimpleAtoi(base::StatField(stat, 14), &user) ||
      !absl::SimpleAtoi(base::StatField(stat, 15), &system)) {
    return std::nullopt;
  }
  const std::string status = ReadProcFile(pid, "status");
  ProcessStats stats;
  stats.cpu_s = static_cast<double>(user + system) / static_cast<double>(sysconf(_SC_CLK_TCK));
  stats.rss_kib = base::NumberBehind("VmRSS:", status);
  stats.rss_anon_kib = base::NumberBehind("RssAnon:", status);
  return stats;
}

double OwnCpuSeconds() { return static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }

bool ProcessRuns(pid_t pid) {
  const std::string state = base::StatField(ReadProcFile(pid, "stat"), 3);
  return !state.empty() && state != "Z";
}

}  // namespace etcdd::bench
