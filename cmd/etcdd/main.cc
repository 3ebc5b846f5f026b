// etcdd: one member of an etcd-compatible cluster, or a proxy in front of one.

#include <cstdlib>
#include <string>
#include <vector>

#include "cmd/etcdd/flags.h"
#include "cmd/etcdd/proxy_commands.h"
#include "server/base/log.h"
#include "server/base/log/log_queue.h"
#include "server/base/seccomp.h"
#include "server/base/threads/small_pages.h"
#include "server/daemon/daemon.h"
#include "server/os/stacks.h"
#include "server/os/uncaught.h"
#include "server/process/processors.h"

// jemalloc reads this before `main`. It keeps small pages while a HugePages allows large ones.
extern "C" {
const char* malloc_conf = "thp:never";
}

namespace {

int Run(const std::vector<std::string>& arguments) {
  const std::vector<std::string> forbidden = etcdd::base::ForbiddenCalls();
  if (etcdd::cmd::IsProxyCommand(arguments)) return etcdd::cmd::RunProxyCommand(arguments);
  const etcdd::cmd::ParsedFlags parsed =
      etcdd::cmd::ParseFlags(arguments, etcdd::cmd::ProcessEnvironment());
  const bool can_log = etcdd::cmd::Report(parsed);
  if (!parsed.run) return parsed.exit_code;
  if (!can_log) return 1;
  if (!forbidden.empty()) {
    ETCDD_LOG(kInfo, "a seccomp filter forbids optional system calls; running without them",
              {{"calls", forbidden}});
  }
  return etcdd::server::RunDaemon(parsed.config);
}

}  // namespace

int main(int argc, char** argv) {
  etcdd::base::ForbidHugePages();
  etcdd::os::LogUncaughtExceptions();
  etcdd::server::FollowUsableProcessors();
  const int code = etcdd::os::RunWithLargeStacks([&] { return Run({argv, argv + argc}); });
  // An ordinary exit flushes stdio, and would wait for an output that has stalled.
  if (!etcdd::base::FlushLog()) std::_Exit(code);
  return code;
}
