#pragma once

// Sends a follower's keepalives to one leader, many in a request. So the round trip does not limit
// how many leases a member can renew.
//
// A keepalive gets a request of its own if the leader is etcd or an older etcdd, or has left it
// undecided in a batch. Those of one caller and lease share a request while it waits to be sent.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "server/member/lease_exchange.h"
#include "server/member/leases/lease_parts.h"

namespace etcdd::server {

// While so many batches are unanswered, keepalives gather for up to kKeepAliveGatherMax.
inline constexpr size_t kPromptBatchesMax = 4;
inline constexpr absl::Duration kKeepAliveGatherMax = absl::Milliseconds(50);
// Each takes a connection, and the pool must have some left for other requests.
inline constexpr size_t kSingleKeepAlivesMax = 224;

class LeaseBatcher {
 public:
  // Both outlive this.
  LeaseBatcher(const LeaseParts& parts, const LeaseOptions& options)
      : parts_(parts), options_(options) {}

  // One attempt. Errors: kAuthOldRevision, kTimeout. `done` does not run after this is destroyed.
  void Send(KeepAlive keepalive, LeaseInfoDone done);

 private:
  struct Queued {
    KeepAlive keepalive;
    LeaseInfoDone done;
    absl::Duration since;
  };

  using Singles = std::map<std::pair<int64_t, const LeaseCaller*>, std::vector<Queued>>;

  void QueueSingle(Queued queued);
  void Flush();
  void SendBatch(std::vector<Queued> batch, size_t* in_flight);
  void OnBatchReply(std::vector<Queued> batch, const absl::StatusOr<PeerReply>& reply);
  void SendSingle(Queued queued);

  const LeaseParts& parts_;
  const LeaseOptions& options_;

  bool leader_takes_batches_ = true;
  std::vector<Queued> gathered_;
  Singles singles_;
  std::deque<Singles::iterator> singles_order_;  // oldest first
  size_t batches_in_flight_ = 0;
  size_t singles_in_flight_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
