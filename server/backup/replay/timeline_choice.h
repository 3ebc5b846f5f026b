#pragma once

// Chooses the timeline from which to restore a recovery target. Only the origin records say how
// timelines are related; their times and ids do not.
//
// Free functions are thread-safe.

#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/replay/recovery_target.h"

namespace etcdd::replay {

using Timelines = std::vector<const archive::Timeline*>;

// Returns the candidates for `target`. For each timeline that is not superseded, that is the
// timeline itself or the ancestor that covers the target, if there is one.
Timelines TimelinesMeant(const Timelines& timelines, const RecoveryTarget& target);

// Returns the only candidate. FailedPrecondition: there are several. OutOfRange: the target cannot
// be restored; the text names the nearest that can. Requires: `timelines` is not empty, and is in
// the catalog's order.
absl::StatusOr<const archive::Timeline*> ChooseTimeline(const Timelines& timelines,
                                                        const RecoveryTarget& target,
                                                        absl::Time now);

}  // namespace etcdd::replay
