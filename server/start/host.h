#pragma once

// What a member needs of the machine while no server runs: files, time and the other members. A
// start and a repair are straight code that blocks in AwaitAnswer and Wait. The daemon turns its
// loop there; the simulator lets virtual time pass.
//
// Confined to the thread that starts the member. A host serves one start or one repair.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/random.h"
#include "server/consensus/transport.h"
#include "server/membership/peer_client.h"
#include "server/start/peer_questions.h"

namespace etcdd::server {

struct Config;

// Questions to peers require Listen.
class Host : public PeerNetwork {
 public:
  // Who this member says it is.
  struct Identity {
    uint64_t member_id = 0;
    uint64_t cluster_id = 0;
    std::vector<std::string> peer_urls;
    std::string release;  // three numbers, such as 3.7.1
  };

  struct Location {
    std::string path;     // absolute, and without links
    uint64_t device = 0;  // 0: the path does not exist
  };

  enum class Port : uint8_t { kSilent, kClosed, kOpen };

  virtual base::FileSystem& fs() = 0;
  virtual Location Locate(const std::string& path) = 0;
  virtual const base::Clock& clock() = 0;
  virtual base::Random& random() = 0;
  // Waits for `duration`, which may be zero. Returns false if the process is asked to stop.
  virtual bool Wait(absl::Duration duration) = 0;

  // Binds the peer URLs; whoever asks there gets status 503. A second call does nothing.
  virtual absl::Status Listen(const Config& config) = 0;
  // What goes with that status from now on. Peers act on `activity`. People read `text`, and so do
  // releases before 1.2.
  virtual void RefuseWith(membership::Activity activity, std::string_view text) = 0;
  // The cluster of a member that has dialled these URLs since the last call; 0: none has.
  virtual uint64_t TakeCallingCluster() = 0;
  // Tries a connection to each of `urls`, and sends nothing. The port of a paused process is open,
  // that of a stopped one is closed, and that of a machine that is cut off is silent.
  virtual Port ProbePort(const std::vector<std::string>& urls, absl::Duration timeout) = 0;
  // Whether two lists of URLs lead to the same places, in any order.
  virtual bool SameUrls(const std::vector<std::string>& a, const std::vector<std::string>& b) = 0;

  // Makes the transport for raft's messages. Once. Requires: Listen, and PeerClient::Identify.
  virtual void Connect(Identity self) = 0;
  virtual consensus::Transport* transport() = 0;
  virtual PeerClient* peer_client() = 0;
  // `events` hears what the transport brings, until Disconnect. Requires: Connect.
  virtual void Receive(consensus::TransportEvents* events) = 0;
  // Ends all connections and the images on their way.
  virtual void Disconnect() = 0;
};

}  // namespace etcdd::server
