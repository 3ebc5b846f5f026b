#pragma once

// Which timeline a recovery target means. Only the archive's origin records relate timelines; their
// times and ids do not.
//
// Free functions are thread-safe.

#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/replay/recovery_target.h"

namespace etcdd::replay {

using Timelines = std::vector<const archive::Timeline*>;

// The timelines that the target may mean: one for each history that no other has superseded and
// that existed at the target. That is the history's last timeline, or the ancestor that has the
// target.
Timelines TimelinesMeant(const Timelines& timelines, const RecoveryTarget& target);

// The only one of those, if it can restore the target. OutOfRange names the nearest moments.
// FailedPrecondition: there are several. Requires: there are timelines, in the catalog's order.
absl::StatusOr<const archive::Timeline*> ChooseTimeline(const Timelines& timelines,
                                                        const RecoveryTarget& target,
                                                        absl::Time now);

}  // namespace etcdd::replay
