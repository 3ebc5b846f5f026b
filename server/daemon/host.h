#pragma once

// The real machine under a start or a repair: the loop, the peers' sockets and the stop signals.
//
// Confined to the loop, or to its thread before Run.

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/metrics.h"
#include "server/base/strand.h"
#include "server/daemon/peers.h"
#include "server/daemon/threads.h"
#include "server/net/event_loop.h"
#include "server/os/detached.h"
#include "server/start/host.h"

namespace etcdd::server {

class DaemonHost final : public Host {
 public:
  // All outlive this object.
  struct Parts {
    base::FileSystem* fs = nullptr;
    const base::Clock* clock = nullptr;
    net::EventLoop* loop = nullptr;
    base::Metrics* metrics = nullptr;
    int* stop_signal = nullptr;            // the one that asked the process to stop; 0: none has
    net::IoThreads* io_threads = nullptr;  // may be null
  };
  explicit DaemonHost(const Parts& parts) : parts_(parts) {}

  base::FileSystem& fs() override { return *parts_.fs; }
  Location Locate(const std::string& path) override;
  const base::Clock& clock() override { return *parts_.clock; }
  bool Wait(absl::Duration duration) override;
  absl::Status Listen(const Config& config) override;
  void RefuseWith(std::string_view text) override { peers_.RefuseWith(text); }
  absl::StatusOr<PeerReply> Ask(std::vector<std::string> urls, PeerRequest request,
                                absl::Duration timeout) override;
  bool SameUrls(const std::vector<std::string>& a, const std::vector<std::string>& b) override;
  void Connect(Identity self) override;
  consensus::Transport* transport() override { return peers_.transport(); }
  PeerClient* peer_client() override { return peers_.client(); }
  void Receive(consensus::TransportEvents* events) override { peers_.Start(events); }
  void Disconnect() override;

  // Makes a call that may hang, such as a look-up, while the loop turns. The call owns all that it
  // uses. Cancelled: the process is to stop.
  template <typename Value>
  absl::StatusOr<Value> Await(absl::AnyInvocable<absl::StatusOr<Value>()> call) {
    return os::DetachedCall<absl::StatusOr<Value>>(std::move(call)).AwaitWhile([this] {
      return Wait(absl::Milliseconds(1));
    });
  }

  // Serves the others from now on, in place of Receive. `server` lives until Disconnect.
  void Serve(EtcdServer* server) { peers_.Start(server); }
  // The first half of Disconnect.
  void JoinThreads();

 private:
  const Parts parts_;
  // Images on their way to and from peers.
  std::unique_ptr<base::Strand> images_ = NewPatientStrand("etcdd-images");
  DaemonPeers peers_{{parts_.loop, images_.get(), parts_.metrics, parts_.io_threads}};
};

}  // namespace etcdd::server
