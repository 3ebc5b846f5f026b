#pragma once

// The load of this member (server/metrics/top), and of the whole cluster: the others tell theirs
// over the peer URLs. None of it is replicated or outlives the process.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "mvcc/watch/watch_hub.h"
#include "proto/top.pb.h"
#include "server/base/client_memory.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/member/network.h"
#include "server/membership/cluster.h"
#include "server/metrics/top/history.h"

namespace etcdd::server {

// A GET, with the seconds to look back as its body. The answer is an encoded top::Summary.
inline constexpr char kTopPath[] = "/etcdd/top";
// Questions that wait for other members, at one time.
inline constexpr size_t kTopQuestionsMax = 8;
// The most watchers that one search for lagging watchers visits.
inline constexpr size_t kWatchersVisitedMax = 100'000;

class Top {
 public:
  // Borrowed, outliving this.
  struct Parts {
    const base::Clock* clock = nullptr;
    const membership::Cluster* cluster = nullptr;
    const Network* network = nullptr;
    const mvcc::WatchHub* watch_hub = nullptr;
    const base::ClientMemory* clients = nullptr;
  };
  struct Options {
    uint64_t cluster_id = 0;
    uint64_t member_id = 0;
    absl::Duration peer_timeout;
  };
  Top(const Parts& parts, const Options& options)
      : parts_(parts), options_(options), history_(parts.clock->Monotonic()) {}

  // Where the present load belongs. Valid until the next call of any method.
  top::Summary& Present();
  // Of this member alone.
  top::Summary Last(uint32_t seconds) const;

  // The response lacks its header. It names the members that did not answer. `done` may run within
  // this call. Errors: InvalidArgument, kTooManyRequests.
  using Done = absl::AnyInvocable<void(absl::Status, v1::TopResponse)>;
  void Ask(const v1::TopRequest& request, Done done);

 private:
  struct Question;

  std::vector<v1::TopWatcher> WatchersBehind() const;
  void AskPeer(const membership::Member& member, int index,
               const std::shared_ptr<Question>& question);

  const Parts parts_;
  const Options options_;
  top::History history_;
  absl::Duration next_look_ = -absl::InfiniteDuration();  // for watchers
  size_t questions_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
