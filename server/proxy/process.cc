#include "server/proxy/process.h"

#include <signal.h>

#include <utility>

#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/process/service_manager.h"
#include "server/process/system.h"

namespace etcdd::proxy {

Process::Process(net::ClientTlsFactory tls)
    : clock_(base::NewSystemClock()),
      random_(base::NewSystemRandom()),
      loop_(clock_.get()),
      dialer_({&loop_, std::move(tls)}) {
  const sigset_t set = server::StopSignals();
  pthread_sigmask(SIG_BLOCK, &set, nullptr);
  server::IgnoreHarmlessSignals();
}

absl::StatusOr<size_t> Process::ConnectionsMax() const {
  ETCDD_ASSIGN_OR_RETURN(const size_t connections, server::MakeRoomForConnections());
  return connections / 2;
}

void Process::NotifyReady() const {
  server::NotifyServiceManager("READY=1", [](const absl::Status& status) {
    if (status.ok()) return;
    ETCDD_LOG(kError, "failed to notify systemd for readiness", {base::LogField(status)});
  });
}

bool Process::GoesOn() {
  const int signal = server::WaitForStop(absl::ZeroDuration());
  if (signal != 0) server::EndBySignal(signal);
  return signal == 0;
}

void Process::Run(Drain drain) {
  int signal = 0;
  server::SignalWatcher watcher(&loop_, [&](int number) {
    if (std::exchange(signal, number) != 0) return loop_.Stop();
    drain([this] { loop_.Stop(); });
  });
  loop_.Run();
  server::EndBySignal(signal);
}

}  // namespace etcdd::proxy
