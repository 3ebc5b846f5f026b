#pragma once

// A member that an operator has removed and added again under its peer URLs. It sets its old data
// aside and joins with none (docs/membership.md).
//
// Blocks; no member runs on the directory.

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/lifecycle/repair/damage_note.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::repair {

// Whether this error reports a committed removal of this member.
bool SaysRemoved(const absl::Status& status);

// Sets the data aside if the cluster has added this member again, or finishes doing so after a
// crash. False: the member stays out, and nothing was changed. Requires: the member's removal is
// committed, and this process has locked the directory.
absl::StatusOr<bool> SetAsideIfAddedAgain(server::Host& host, const server::Config& config,
                                          Damage damage);

// The cluster of `damage`, if it lists a new member with these peer URLs that has never started.
// NotFound: no peer lists one. Other errors are JoinCluster's. Requires: `host` listens.
absl::StatusOr<server::JoinedCluster> FindNewMembership(server::Host& host,
                                                        const server::Config& config,
                                                        const Damage& damage);

}  // namespace etcdd::repair
