// etcdd: one member of an etcd-compatible cluster, or a proxy in front of one.

#include <cstdlib>
#include <string>
#include <vector>

#include "absl/synchronization/mutex.h"
#include "cmd/etcdd/flags.h"
#include "cmd/etcdd/proxy_commands.h"
#include "server/base/log/journal.h"
#include "server/base/log/log_queue.h"
#include "server/daemon/daemon.h"
#include "server/os/stacks.h"
#include "server/os/uncaught.h"
#include "server/process/processors.h"

namespace {

int Run(const std::vector<std::string>& arguments) {
  if (etcdd::cmd::IsProxyCommand(arguments)) return etcdd::cmd::RunProxyCommand(arguments);
  const etcdd::cmd::ParsedFlags parsed =
      etcdd::cmd::ParseFlags(arguments, etcdd::cmd::ProcessEnvironment());
  const bool can_log = etcdd::cmd::Report(parsed);
  if (!parsed.run) return parsed.exit_code;
  if (!can_log) return 1;
  return etcdd::server::RunDaemon(parsed.config);
}

}  // namespace

int main(int argc, char** argv) {
#ifdef NDEBUG
  // Debian builds Abseil with its deadlock detector, which takes a global lock with every mutex.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
#endif
  etcdd::os::LogUncaughtExceptions();
  if (const absl::Status stacks = etcdd::os::EnsureLargeStacks(); !stacks.ok()) {
    etcdd::base::PrintError("etcdd: " + std::string(stacks.message()) + "\n");
    return 1;
  }
  etcdd::server::FollowUsableProcessors();
  const int code = Run({argv, argv + argc});
  // An ordinary exit flushes stdio, and would wait for an output that has stalled.
  if (!etcdd::base::FlushLog()) std::_Exit(code);
  return code;
}
