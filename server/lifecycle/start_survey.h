#pragma once

// Asks the peers which cluster they are in, when a member starts as the only voter but its settings
// list other members. start_decision.h decides from the answers whether it may serve.
//
// Blocks. Returns Cancelled if the process is asked to stop.

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/datadir/directory_state.h"
#include "server/lifecycle/start_decision.h"
#include "server/start/host.h"
#include "server/start/surveyed_peer.h"

namespace etcdd::server {

// A silent peer that reported another cluster in `facts` keeps that answer: it may be restarting.
absl::StatusOr<Survey> SurveyAtStart(Host& host, const Config& config, const StartFacts& facts);

// Tells the peers whose data this member holds, and that it will not serve that data.
// Requires: Host::Listen was called.
absl::Status AnnounceYielded(Host& host, const Config& config, const DirectoryState& dir);

}  // namespace etcdd::server
