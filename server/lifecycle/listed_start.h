#pragma once

// The questions of a first start without `auto`, as in etcd. They write no file of a member, so a
// start that gets no answer leaves an empty directory empty.
//
// Blocks. Requires: the host listens.

#include <optional>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/lifecycle/run_parts.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {

struct ListedStart {
  Config config;                      // with the members and the token that discovery has found
  std::optional<JoinedCluster> join;  // nullopt: the member founds the cluster of `config`
};

// With `existing`, fetches the cluster from the peers. With `new`, checks that they have not seen
// this member run.
absl::StatusOr<ListedStart> AskListedCluster(const Config& config, const RunParts& parts);

}  // namespace etcdd::server
