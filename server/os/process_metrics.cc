#include "server/os/process_metrics.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/synchronization/mutex.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/log/log_queue.h"
#include "server/base/metrics.h"
#include "server/base/seccomp.h"
#include "server/base/text/kernel_files.h"
#include "server/os/fresh_reading.h"

namespace etcdd::os {
namespace {

std::string ReadProc(const std::string& path) {
  return base::ReadKernelFile(*base::NewPosixFileSystem(), path);
}

// Field `number` of /proc/self/stat; 0 when unreadable.
double StatField(size_t number) {
  double value = 0;
  return absl::SimpleAtod(base::StatField(ReadProc("/proc/self/stat"), number), &value) ? value : 0;
}

double CpuSeconds() {
  rusage usage{};
  if (!base::MayCall(SYS_getrusage) || getrusage(RUSAGE_SELF, &usage) != 0) return 0;
  const auto seconds = [](const timeval& time) {
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
  };
  return seconds(usage.ru_utime) + seconds(usage.ru_stime);
}

// Taken when the program loads: ProcSubset=pid hides the boot time in /proc/stat.
const absl::Time kStartTime = base::NewSystemClock()->Wall();

double OpenFiles() {
  const auto names = base::NewPosixFileSystem()->List("/proc/self/fd");
  // Listing them takes one more.
  return names.ok() && !names->empty() ? static_cast<double>(names->size() - 1) : 0;
}

// A counter of the IP layer, of the process's network namespace, as every program in Go has it.
double IpOctets(absl::string_view name) {
  std::vector<absl::string_view> names;
  const std::string text = ReadProc("/proc/self/net/netstat");
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    if (!absl::StartsWith(line, "IpExt: ")) continue;
    const std::vector<absl::string_view> words = absl::StrSplit(line, ' ', absl::SkipEmpty());
    if (names.empty()) {
      names = words;
      continue;
    }
    for (size_t i = 0; i < std::min(names.size(), words.size()); ++i) {
      double value = 0;
      if (names[i] == name && absl::SimpleAtod(words[i], &value)) return value;
    }
  }
  return 0;
}

double Limit(__rlimit_resource_t resource) {
  rlimit limit{};
  return getrlimit(resource, &limit) == 0 ? static_cast<double>(limit.rlim_cur) : 0;
}

struct ProcSample {
  double resident_bytes = 0;
  double virtual_bytes = 0;
  double open_files = 0;
  double received_bytes = 0;
  double sent_bytes = 0;
};

// The last sample of this process.
class ProcSamples {
 public:
  // Never destroyed: a reading may outlive main.
  static ProcSamples& Get() {
    static auto* const samples = new ProcSamples();
    return *samples;
  }

  // Blocks.
  void Take() {
    const ProcSample sample{StatField(24) * static_cast<double>(getpagesize()), StatField(23),
                            OpenFiles(), IpOctets("InOctets"), IpOctets("OutOctets")};
    const absl::MutexLock lock(&mu_);
    last_ = sample;
  }
  ProcSample last() {
    const absl::MutexLock lock(&mu_);
    return last_;
  }
  FreshReading& reading() { return reading_; }

 private:
  absl::Mutex mu_;
  ProcSample last_ ABSL_GUARDED_BY(mu_);
  FreshReading reading_{[this] { Take(); }};
};

std::function<double()> Sampled(double ProcSample::*field) {
  return [field] { return ProcSamples::Get().last().*field; };
}

}  // namespace

void ProcessSampler::Sample(base::Task then) {
  const auto wait = waits_.emplace(waits_.end());
  *wait =
      ProcSamples::Get().reading().Await(strand_, [this, wait, then = std::move(then)]() mutable {
        waits_.erase(wait);
        then();
      });
}

void AddProcessMetrics(base::Metrics* metrics) {
  ProcSamples::Get().Take();
  metrics->AddCounterFunction("etcdd_log_dropped_lines_total",
                              "Log lines that were dropped because their output was too slow.", {},
                              [] { return static_cast<double>(base::DroppedLogLines()); });
  metrics->AddCounterFunction("process_cpu_seconds_total",
                              "Total user and system CPU time spent in seconds.", {}, CpuSeconds);
  metrics->AddGaugeFunction("process_resident_memory_bytes", "Resident memory size in bytes.", {},
                            Sampled(&ProcSample::resident_bytes));
  metrics->AddGaugeFunction("process_virtual_memory_bytes", "Virtual memory size in bytes.", {},
                            Sampled(&ProcSample::virtual_bytes));
  metrics->AddGaugeFunction("process_open_fds", "Number of open file descriptors.", {},
                            Sampled(&ProcSample::open_files));
  metrics->AddGaugeFunction("process_max_fds", "Maximum number of open file descriptors.", {},
                            [] { return Limit(RLIMIT_NOFILE); });
  metrics->AddGaugeFunction("process_virtual_memory_max_bytes",
                            "Maximum amount of virtual memory available in bytes.", {},
                            [] { return Limit(RLIMIT_AS); });
  metrics->AddCounterFunction("process_network_receive_bytes_total",
                              "Number of bytes received by the process over the network.", {},
                              Sampled(&ProcSample::received_bytes));
  metrics->AddCounterFunction("process_network_transmit_bytes_total",
                              "Number of bytes sent by the process over the network.", {},
                              Sampled(&ProcSample::sent_bytes));
  // etcd's own names for the two, which its dashboards have.
  metrics->AddGaugeFunction("os_fd_used", "Number of open file descriptors.", {},
                            Sampled(&ProcSample::open_files));
  metrics->AddGaugeFunction("os_fd_limit", "Maximum number of open file descriptors.", {},
                            [] { return Limit(RLIMIT_NOFILE); });
  const double start = absl::ToDoubleSeconds(kStartTime - absl::UnixEpoch());
  metrics->AddGaugeFunction("process_start_time_seconds",
                            "Start time of the process since unix epoch in seconds.", {},
                            [start] { return start; });
}

}  // namespace etcdd::os
