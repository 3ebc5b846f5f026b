#pragma once

// Watches for what an earlier set-up has left, while a member runs: a second data directory, a
// cluster of one beside the real cluster, and the former voters after a failover.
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
  // What is borrowed outlives this object. `directory` is what the start has found.
  LeftoverWatch(const Config* config, const RunParts* parts, LocalMember* server,
                DirectoryState directory)
      : config_(*config), parts_(*parts), server_(server), directory_(std::move(directory)) {}

  // Requires: the server is ready.
  void Start();
  void Report(base::Conditions* out) const;

 private:
  // Repeats itself until the second data directory is gone.
  void WatchOtherData();
  // Asks the listed peers while this member is the only voter. Ends the run if its data is left
  // over.
  void WatchPeers();
  void OnSurvey(Survey peers);
  // The former voters may not list the standby. If they return empty, only these calls tell them
  // not to found a cluster.
  void DialFormerVoters();

  const Config& config_;
  const RunParts& parts_;
  LocalMember* const server_;
  DirectoryState directory_;
  Survey watched_peers_;  // empty unless this member is the only voter
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
