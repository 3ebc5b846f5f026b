#pragma once

// The questions of the only voter of a cluster at its start, if its settings list other members.
// start_decision.h decides from the answers whether it may serve.
//
// Blocks. Returns Cancelled if the process is asked to stop.

#include <optional>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/datadir/directory_state.h"
#include "server/lifecycle/peer_survey.h"
#include "server/start/host.h"

namespace etcdd::server {

// A peer that has shown another cluster in `earlier` keeps that answer while it is silent: it may
// only be restarting. The exception is for a member that `was_serving` until such a peer appeared.
// To stop that peer is then the operator's choice.
absl::StatusOr<Survey> SurveyAtStart(Host& host, const Config& config, const DirectoryState& dir,
                                     const std::optional<Survey>& earlier, bool was_serving);

}  // namespace etcdd::server
