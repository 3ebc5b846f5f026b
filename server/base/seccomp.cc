#include "server/base/seccomp.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <span>

#include "server/base/check.h"
#include "server/base/disk/descriptor.h"

namespace etcdd::base {
namespace {

struct OptionalCall {
  int64_t number = 0;
  const char* name = nullptr;
  bool permitted = true;
};

// Each fails without an effect for the arguments (-1, 0, ...). docs/reference/host.md has those
// whose loss an operator may notice. A member can do without the others for these reasons:
// - readahead and sync_file_range are only hints to the kernel.
// - fadvise64 drops cached pages. Without it, the WAL stays in the page cache, and a start uses
//   O_DIRECT to get past the pages of a failed sync.
// - getrusage only feeds process_cpu_seconds_total.
// - Without signalfd4, the member polls for SIGTERM and SIGINT.
constexpr auto kOptionalCalls = std::to_array<OptionalCall>({
    {SYS_capget, "capget"},
    {SYS_fadvise64, "fadvise64"},
    {SYS_fallocate, "fallocate"},
    {SYS_fchmod, "fchmod"},
    {SYS_fchown, "fchown"},
    {SYS_fgetxattr, "fgetxattr"},
    {SYS_fsetxattr, "fsetxattr"},
    {SYS_fstatfs, "fstatfs"},
    {SYS_getpriority, "getpriority"},
    {SYS_getrusage, "getrusage"},
    {SYS_ioctl, "ioctl"},
    {SYS_linkat, "linkat"},
    {SYS_readahead, "readahead"},
    {SYS_setpriority, "setpriority"},
    {SYS_signalfd4, "signalfd4"},
    {SYS_statfs, "statfs"},
    {SYS_sync_file_range, "sync_file_range"},
});

bool ChildSurvives(std::span<const OptionalCall> calls) {
  std::signal(SIGCHLD, SIG_DFL);  // if it is inherited as ignored, waitpid gets no status
  const pid_t child = fork();
  if (child == 0) {
    prctl(PR_SET_DUMPABLE, 0);  // SIGSYS would leave a core dump
    for (const OptionalCall& call : calls) syscall(call.number, -1L, 0L, 0L, 0L, 0L, 0L);
    syscall(SYS_exit_group, 0);
  }
  int status = 0;
  if (child > 0 && Retry([&] { return waitpid(child, &status, 0); }) == child) return status == 0;
  // Without a probe, leave out only what common filters kill for (systemd's @resources).
  return std::ranges::find(calls, SYS_setpriority, &OptionalCall::number) == calls.end();
}

std::span<const OptionalCall> ProbedCalls() {
  static const auto kProbed = [] {
    auto calls = kOptionalCalls;
    // The filters of container runtimes kill for none, so one child is usually enough.
    if (prctl(PR_GET_SECCOMP) == 0 || ChildSurvives(calls)) return calls;
    for (OptionalCall& call : calls) call.permitted = ChildSurvives({&call, 1});
    return calls;
  }();
  return kProbed;
}

}  // namespace

bool MayCall(int64_t number) {
  const auto calls = ProbedCalls();
  const auto found = std::ranges::find(calls, number, &OptionalCall::number);
  ETCDD_CHECK(found != calls.end());
  return found->permitted;
}

std::vector<std::string> ForbiddenCalls() {
  std::vector<std::string> names;
  for (const OptionalCall& call : ProbedCalls()) {
    if (!call.permitted) names.emplace_back(call.name);
  }
  return names;
}

}  // namespace etcdd::base
