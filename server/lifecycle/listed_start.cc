#include "server/lifecycle/listed_start.h"

#include "absl/functional/bind_front.h"
#include "server/base/status_macros.h"
#include "server/start/join.h"

namespace etcdd::server {

absl::StatusOr<ListedStart> AskListedCluster(const Config& config, const RunParts& parts) {
  ListedStart start{config, std::nullopt};
  if (parts.discover) {
    ETCDD_ASSIGN_OR_RETURN(start.config, parts.discover());
    ETCDD_RETURN_IF_ERROR(CheckInitialCluster(start.config));
  }
  const PeerScope peers = InAnyCluster(*parts.host);
  if (config.initial_cluster_state == "existing") {
    ETCDD_ASSIGN_OR_RETURN(start.join, JoinCluster(start.config, peers,
                                                   absl::bind_front(&Host::SameUrls, parts.host)));
  } else {
    ETCDD_RETURN_IF_ERROR(CheckNotBootstrapped(start.config, peers));
  }
  return start;
}

}  // namespace etcdd::server
