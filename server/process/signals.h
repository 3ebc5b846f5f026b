#pragma once

// Handles the signals that stop a member, and ignores the harmless ones.
//
// StopSignals are blocked in all threads; SignalWatcher is confined to its loop.

#include <signal.h>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "server/net/event_loop.h"
#include "server/net/timer_queue.h"

namespace etcdd::server {

sigset_t StopSignals();
// Sleeps until `at_most` has passed or a stop signal arrives. Returns that signal, or 0.
int WaitForStop(absl::Duration at_most);
// Raises an already handled signal again with its default action, so that the parent sees why the
// process ended (SRV-003). Returns if this is PID 1, for which signals have no default action.
void EndBySignal(int number);
// Ignores the signals that kill a process by default but that etcd, as a Go program, survives.
// Monitoring tools and scripts send them. With SIGXFSZ ignored, the write fails instead.
void IgnoreHarmlessSignals();

// Turns SIGINT and SIGTERM into a call on the loop.
class SignalWatcher final : private net::IoHandler {
 public:
  // `loop` outlives the watcher.
  SignalWatcher(net::EventLoop* loop, absl::AnyInvocable<void(int)> on_signal);
  ~SignalWatcher();
  SignalWatcher(const SignalWatcher&) = delete;
  SignalWatcher& operator=(const SignalWatcher&) = delete;

 private:
  void OnReady(uint32_t events) override;
  // Without signalfd, looks for a signal at intervals.
  void Poll();
  void OnSignal(int number);

  net::EventLoop* const loop_;
  absl::AnyInvocable<void(int)> on_signal_;
  int fd_ = -1;
  net::Timer poll_timer_{[this] { Poll(); }};
};

}  // namespace etcdd::server
