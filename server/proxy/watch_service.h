#pragma once

// Clients' Watch streams in front of joined watches (joined_watches.h).
//
// Confined to the loop.

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "server/proxy/caller.h"
#include "server/proxy/joined_watches.h"
#include "server/proxy/key_space.h"
#include "server/proxy/upstream.h"
#include "server/rpc/call.h"

namespace etcdd::proxy {

class WatchService {
 public:
  // All must outlive the service. `seen_revision`: the latest that any client was told.
  WatchService(Upstream* upstream, const KeySpace* space, const int64_t* seen_revision,
               base::Metrics* metrics);

  void Dispatch(std::shared_ptr<rpc::Stream> stream);

  // The watches on the members that those of the clients need.
  size_t watches() const;

 private:
  class Session;
  class ClientWatch;

  // The members at which any stream is silent, each once.
  std::vector<uint64_t> SilentMembers() const;
  // Clients with equal metadata share a stream. While its member is silent, new clients get another
  // stream elsewhere, unless all connected members are silent.
  JoinedWatches* JoinedFor(const Metadata& metadata);
  std::unique_ptr<JoinedWatches> NewStream(const Metadata& metadata);
  // Destroys it once it has no client.
  void LeaveJoined(JoinedWatches* joined, JoinedWatches::Client* client);

  Upstream* const upstream_;
  const KeySpace* const space_;
  const int64_t* const seen_revision_;
  base::Counter& shared_events_;
  std::multimap<Metadata, std::unique_ptr<JoinedWatches>> joined_;
  size_t watchers_ = 0;
  size_t slow_streams_ = 0;
};

}  // namespace etcdd::proxy
