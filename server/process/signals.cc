#include "server/process/signals.h"

#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "server/base/log.h"
#include "server/base/log/log_queue.h"
#include "server/base/seccomp.h"

namespace etcdd::server {

sigset_t StopSignals() {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, SIGINT);
  sigaddset(&set, SIGTERM);
  return set;
}

int WaitForStop(absl::Duration at_most) {
  const sigset_t set = StopSignals();
  const timespec at_latest = absl::ToTimespec(at_most);
  return std::max(sigtimedwait(&set, nullptr, &at_latest), 0);
}

void EndBySignal(int number) {
  if (getpid() == 1) return;
  base::FlushLog();
  signal(number, SIG_DFL);
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, number);
  raise(number);
  sigprocmask(SIG_UNBLOCK, &set, nullptr);
}

void IgnoreHarmlessSignals() {
  for (const int number : {SIGPIPE, SIGUSR1, SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF, SIGXCPU, SIGXFSZ,
                           SIGPOLL, SIGPWR}) {
    signal(number, SIG_IGN);
  }
  for (int number = SIGRTMIN; number <= SIGRTMAX; ++number) signal(number, SIG_IGN);
}

SignalWatcher::SignalWatcher(net::EventLoop* loop, absl::AnyInvocable<void(int)> on_signal)
    : loop_(loop), on_signal_(std::move(on_signal)) {
  const sigset_t set = StopSignals();
  if (base::MayCall(SYS_signalfd4)) fd_ = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
  if (fd_ >= 0) {
    loop_->Watch(fd_, this);
  } else {
    poll_timer_.Schedule(&loop_->timers(), loop_->now());
  }
}

SignalWatcher::~SignalWatcher() {
  if (fd_ < 0) return;
  loop_->Unwatch(fd_, this);
  close(fd_);
}

void SignalWatcher::OnReady(uint32_t /*events*/) {
  signalfd_siginfo info;
  while (read(fd_, &info, sizeof info) == static_cast<ssize_t>(sizeof info)) {
    OnSignal(static_cast<int>(info.ssi_signo));
  }
}

void SignalWatcher::Poll() {
  constexpr absl::Duration kInterval = absl::Milliseconds(100);
  poll_timer_.Schedule(&loop_->timers(), loop_->now() + kInterval);
  if (const int number = WaitForStop(absl::ZeroDuration()); number != 0) OnSignal(number);
}

void SignalWatcher::OnSignal(int number) {
  ETCDD_LOG(kInfo, "received signal; shutting down",
            {{"signal", number == SIGINT ? "interrupt" : "terminated"}});
  on_signal_(number);
}

}  // namespace etcdd::server
