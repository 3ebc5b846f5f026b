#pragma once

// Finds out whether a data directory is the copy of a member that runs elsewhere.
//
// Blocks.

#include "absl/status/status.h"
#include "server/config/config.h"
#include "server/datadir/owner.h"
#include "server/start/host.h"

namespace etcdd::server {

// FailedPrecondition if another process serves as `owner` at its peer URLs. Two processes under one
// id acknowledge entries for each other. Requires: `host` listens, and does not serve yet.
absl::Status CheckNoTwin(Host& host, const Config& config, const Owner& owner);

}  // namespace etcdd::server
