#include "server/process/processors.h"

#include <sched.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>

#include "server/base/file_system.h"
#include "server/base/threads/arenas.h"
#include "server/os/memory/cpu_quota.h"

namespace etcdd::server {
namespace {

std::atomic<int> processors_for_libraries = 0;  // 0: those that are online

int OnlineProcessors() { return static_cast<int>(std::max(sysconf(_SC_NPROCESSORS_ONLN), 1L)); }

int ProcessorsOfAffinity() {
  std::array<cpu_set_t, 8> sets{};  // Linux has 8192 processors at most
  if (sched_getaffinity(0, sizeof(sets), sets.data()) != 0) return OnlineProcessors();
  return CPU_COUNT_S(sizeof(sets), sets.data());
}

}  // namespace

int UsableProcessors() {
  static const int kCount =
      ProcessorsWithinQuota(ProcessorsOfAffinity(), *base::NewPosixFileSystem());
  return kCount;
}

void FollowUsableProcessors() {
  processors_for_libraries = UsableProcessors();
  base::LimitArenas(UsableProcessors());
}

}  // namespace etcdd::server

// RocksDB sizes its structures for each core by std::thread::hardware_concurrency, and has no
// option for it. That calls this function through the dynamic linker, which takes the program's own
// definition first.
extern "C" int get_nprocs() noexcept {
  const int told = etcdd::server::processors_for_libraries;
  return told > 0 ? told : etcdd::server::OnlineProcessors();
}
