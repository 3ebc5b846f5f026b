#pragma once

// Gives this member the bootstrap id of its cluster. One history never gets two ids (ADR 0024):
//
//   - In a founded or restored cluster the leader publishes first, and its entry carries the id.
//   - A member that joins later has saved the id before it starts.
//   - A member that has missed that entry, or has lost the id, takes it from any verified peer.
//   - An upgraded cluster has none. Its leader chooses one after every member has answered that it
//     has none and is not choosing one.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/lifetime.h"
#include "server/base/random.h"
#include "server/base/strand.h"
#include "server/config/timeouts.h"
#include "server/member/member_core.h"
#include "server/member/network.h"
#include "server/membership/cluster.h"
#include "server/membership/peer_identity.h"

namespace etcdd::server {

class BootstrapAgreement {
 public:
  // What is borrowed outlives this object.
  struct Parts {
    base::Strand* strand = nullptr;
    base::Executor* background = nullptr;
    base::Random* random = nullptr;
    const membership::Cluster* cluster = nullptr;
    const Network* network = nullptr;
    MemberCore* member = nullptr;
    // Makes the id durable. Runs on `background`.
    std::function<absl::Status(const membership::PeerIdentity&)> save;
    // Members::Publish.
    std::function<void(std::optional<uint64_t> founding_id)> publish;
    std::function<uint64_t()> leader;
    // Whether the member has caught up with its cluster since it started.
    std::function<bool()> ready;
  };
  // With State::kUntold the member takes no part, and only publishes.
  BootstrapAgreement(Parts parts, membership::BootstrapId stored, Timeouts timeouts);

  void Start() { RetryLater(); }
  // The member has a new leader, or has installed a snapshot. It publishes as soon as it may.
  void OnLeader();
  // Entries were applied.
  void OnApplied();
  // A member runs etcd or an older etcdd, so it may return with upgraded data.
  void OnOlderPeer();
  // What this member tells the member `to`, which may be 0.
  membership::PeerIdentity IdentityFor(uint64_t to) const;

 private:
  using State = membership::BootstrapId::State;
  // One attempt to learn or choose the id.
  struct Round {
    uint64_t term = 0;
    bool leads = false;
    size_t unanswered = 0;
    bool all_lack_it = true;
  };

  void StartRound();
  void AskPeers(const std::shared_ptr<Round>& round);
  void OnAnswer(uint64_t from, const absl::StatusOr<PeerReply>& reply);
  void Decide();
  // The cluster was founded without an id.
  void DropCandidate();
  void RetryLater();
  // Ends the round, and tries until `id` is durable.
  void Save(const membership::BootstrapId& id);
  bool HasPublished(uint64_t id) const;

  const Parts parts_;
  const Timeouts timeouts_;
  membership::BootstrapId stored_;  // what the file holds
  std::shared_ptr<Round> round_;    // null: none; callbacks of other rounds are dropped
  bool saving_ = false;
  bool met_older_peer_ = false;
  base::TimerId retry_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
