#pragma once

// Guards a running member against what an earlier installation or cluster has left:
// - It reports a second data directory in or above the member's own.
// - After a failover or a restore, it tells the former voters of this cluster.
//
// Confined to the loop.

#include <optional>
#include <utility>

#include "server/base/condition.h"
#include "server/config/config.h"
#include "server/datadir/directory_state.h"
#include "server/lifecycle/run_parts.h"

namespace etcdd::server {

class LocalMember;

class LeftoverWatch {
 public:
  // The pointers must outlive this object. `directory` is the state that the start has read.
  LeftoverWatch(const Config* config, const RunParts* parts, LocalMember* server,
                DirectoryState directory)
      : config_(*config), parts_(*parts), server_(server), directory_(std::move(directory)) {}

  // Requires: the server is ready.
  void Start();
  void Report(base::Conditions* out) const;

 private:
  // Repeats itself until the second data directory is gone.
  void WatchOtherData();
  // Keeps contacting the peers of --initial-cluster that are no longer members. Their own lists may
  // lack this member. If they return with empty disks, only these requests tell them not to found
  // a cluster, or not to serve one that they have created.
  void DialFormerVoters();
  // The identity header for such a peer; nullopt: this member's history is no news to it.
  std::optional<membership::PeerIdentity> IdentityFor(const membership::Member& listed) const;

  const Config& config_;
  const RunParts& parts_;
  LocalMember* const server_;
  DirectoryState directory_;
  bool has_failed_over_ = false;
  PeerUrls former_members_;  // that its last failover has removed
};

}  // namespace etcdd::server
