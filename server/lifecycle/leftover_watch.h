#pragma once

// Guards a running member against what an earlier installation or cluster has left:
// - It reports a second data directory in or above the member's own.
// - It notices if the member is the only voter while its peers run in another cluster.
// - After a failover, it keeps the former voters from founding a new cluster.
//
// Confined to the loop.

#include <utility>

#include "server/base/condition.h"
#include "server/base/lifetime.h"
#include "server/config/config.h"
#include "server/datadir/directory_state.h"
#include "server/lifecycle/peer_survey.h"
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
  // Polls the peers of --initial-cluster while this member is the only voter. With `auto`, it ends
  // the run if CheckNotLeftOver (start_decision.h) fails.
  void WatchPeers();
  void OnSurvey(Survey peers);
  // Keeps contacting the peers of --initial-cluster that are no longer members. Their own lists may
  // lack this member. If they return with empty disks, only these requests tell them not to found
  // a cluster.
  void DialFormerVoters();

  const Config& config_;
  const RunParts& parts_;
  LocalMember* const server_;
  DirectoryState directory_;
  Survey watched_peers_;  // empty unless this member is the only voter
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
