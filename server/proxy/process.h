#pragma once

// The process of either proxy: its event loop, its dialer, and its shutdown on a signal.
//
// Confined to the thread that made it.

#include <cstddef>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/base/clock.h"
#include "server/base/random.h"
#include "server/net/dialer.h"
#include "server/net/event_loop.h"
#include "server/os/detached.h"
#include "server/process/signals.h"

namespace etcdd::proxy {

class Process {
 public:
  // Signals that ask for the end wait until Run. `tls` as in net::Dialer::Options.
  explicit Process(net::ClientTlsFactory tls = nullptr);
  Process(const Process&) = delete;
  Process& operator=(const Process&) = delete;

  // Clients that fit into the limit of file descriptors, where each needs a connection to a server.
  absl::StatusOr<size_t> ConnectionsMax() const;

  // Makes a call of the start that may hang, such as a look-up; it owns all that it uses. A signal
  // meanwhile ends the process. Cancelled: it is the first of a container, and must exit by itself.
  template <typename Value>
  static absl::StatusOr<Value> Await(absl::AnyInvocable<absl::StatusOr<Value>()> call) {
    return os::DetachedCall<absl::StatusOr<Value>>(std::move(call)).AwaitWhile(GoesOn);
  }

  // Tells systemd that the service is there.
  void NotifyReady() const;

  // Turns the loop until a signal comes. Then `drain` ends what runs and calls what it is given,
  // after which the process ends by that signal; a second one ends it at once.
  using Drain = absl::AnyInvocable<void(absl::AnyInvocable<void()> drained)>;
  void Run(Drain drain);

  // Another way to others, with another TLS. It must not outlive the process.
  net::Dialer MakeDialer(net::ClientTlsFactory tls) {
    return net::Dialer({&loop_, std::move(tls)});
  }

  net::EventLoop& loop() { return loop_; }
  net::Dialer& dialer() { return dialer_; }
  base::Random& random() { return *random_; }
  const base::Clock& clock() const { return *clock_; }

 private:
  static bool GoesOn();

  const std::unique_ptr<base::Clock> clock_;
  const std::unique_ptr<base::Random> random_;
  net::EventLoop loop_;
  net::Dialer dialer_;
};

}  // namespace etcdd::proxy
