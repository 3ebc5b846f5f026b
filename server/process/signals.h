#pragma once

// Signals: those that ask a member to stop, and those that mean nothing to it.
//
// StopSignals are blocked in all threads; SignalWatcher is confined to its loop.

#include <signal.h>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "server/net/event_loop.h"
#include "server/net/timer_queue.h"

namespace etcdd::server {

sigset_t StopSignals();
// Waits, but ends early when the process is asked to stop. The signal that asked, or 0.
int WaitForStop(absl::Duration at_most);
// Ends the process by a signal it has already acted upon, so that whoever waits for it sees why it
// ended (SRV-003). As the first process of a container it has no default action.
void EndBySignal(int number);
// Signals that end a program unless it says otherwise, and that etcd, as every program in Go, does
// not mind: monitoring and scripts send them, and a limit of file sizes is an error of the write.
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
