#pragma once

// Gets an overview whose findings are newer than the question. A member answers at once from its
// last checks of its backup, its files and its peers, and makes the next ones in the background.

#include "absl/status/status.h"
#include "proto/overview.pb.h"
#include "server/base/clock.h"
#include "server/client/client.h"

namespace etcdd::utl {

// Asks until each member has checked again, and adds a condition for each that does not in time.
// The caller summarizes the overview again. Blocks; fails as a request does.
absl::Status GetCheckedOverview(client::Client& client, const base::Clock& clock,
                                v1::OverviewResponse* overview);

}  // namespace etcdd::utl
