#include "cmd/etcdd-bench/process_stats.h"

#include <ctime>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/base/text/kernel_files.h"

namespace etcdd::bench {
namespace {

std::string ReadProcFile(pid_t pid, const char* name) {
  return base::ReadKernelFile(*base::NewPosixFileSystem(), absl::StrCat("/proc/", pid, "/", name));
}

}  // namespace

std::optional<ProcessStats> ReadProcessStats(pid_t pid) {
  clockid_t clock = 0;
  timespec cpu{};
  if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &cpu) != 0) return std::nullopt;
  const std::string status = ReadProcFile(pid, "status");
  ProcessStats stats;
  stats.cpu_s = static_cast<double>(cpu.tv_sec) + static_cast<double>(cpu.tv_nsec) / 1e9;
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
