#pragma once

// What all parts of one transport share, and the parts' view of the peer they belong to.
//
// Confined to the loop.

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "raft/types.h"
#include "server/base/lifetime.h"
#include "server/base/log.h"
#include "server/base/log/repeated_lines.h"
#include "server/base/strand.h"
#include "server/consensus/transport.h"
#include "server/net/dialer.h"
#include "server/net/event_loop.h"
#include "server/transport/identity.h"
#include "server/transport/limits.h"
#include "server/transport/peer_metrics.h"
#include "server/transport/stream_codec.h"

namespace etcdd::transport {

// Of the connections. They are longer when members are far apart, and when the operator says so
// (--raft-read-timeout, --raft-write-timeout).
struct StreamTimeouts {
  absl::Duration read = kStreamIdleMax;   // without a byte from the peer
  absl::Duration write = kStreamIdleMax;  // while the peer takes nothing
  absl::Duration dial = kDialWaitMax;
};

struct Context {
  // Runs `task` on the loop, later, unless the transport has gone by then.
  void Post(absl::AnyInvocable<void()> task) { loop->Post(lifetime->Guard(std::move(task))); }
  // Another member says that we were removed: told to the server once.
  void ReportRemoved() {
    if (std::exchange(removed_reported, true)) return;
    Post([this] { events->OnRemovedByOthers(); });
  }
  // Others try again many times a second what failed. How often `what` happened with this member
  // since its last line, when it is time for one; else 0.
  uint64_t TimesToLog(std::string_view what, raft::NodeId member) {
    return repeated.Note(absl::StrCat(base::LogId(member), " ", std::string(what)), loop->now());
  }

  Identity self;
  StreamTimeouts timeouts;
  net::EventLoop* loop = nullptr;
  net::Dialer* dialer = nullptr;
  base::Strand* blocking = nullptr;
  consensus::TransportEvents* events = nullptr;  // null until the transport is started
  PeerMetrics* metrics = nullptr;
  bool removed_reported = false;
  base::RepeatedLines repeated;
  std::optional<base::Lifetime> lifetime{std::in_place};  // a stop begins a new one
};

// One peer as its streams, pipeline and snapshots see it.
class PeerHost {
 public:
  virtual raft::NodeId id() const = 0;
  virtual const PeerMetrics::OfPeer& metrics() const = 0;
  // The URL to try now. Another one is picked after a failure at this one.
  virtual std::string PickUrl() const = 0;
  virtual void OnUrlFailed(const std::string& url) = 0;
  // Whoever answers there is not this peer. `why` comes from VerifyPeer.
  virtual void OnWrongPeer(const std::string& url, const membership::PeerIdentity& sender,
                           const absl::Status& why) = 0;
  // Something reached the peer, or did not.
  virtual void OnActive() = 0;
  virtual void OnInactive(const absl::Status& why) = 0;
  // The peer has ended a stream and refuses a new connection.
  virtual void OnGone() = 0;
  // The peer's stream of messages has ended after missing its heartbeats.
  virtual void OnSilent() {}
  // Raft is to be told that messages to this peer were lost.
  virtual void OnLost() = 0;
  // A message from the peer. False: the peer has been stopped meanwhile.
  virtual bool OnReceived(raft::Message message) = 0;

 protected:
  ~PeerHost() = default;
};

}  // namespace etcdd::transport
