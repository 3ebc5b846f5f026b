#pragma once

// Chooses the timeline whose writes `backup lost-writes` reads, if no flag names one. That is the
// timeline which the running cluster has left last. An earlier one may end with a mistake that a
// restore has undone, so only the operator may choose it.
//
// Pure functions.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/backup/archive/catalog.h"

namespace etcdd::undo {

// `own` is the name of the running cluster's timeline, or empty. `failover_id` is its bootstrap id,
// if a failover or --force-new-cluster has made it. Null: the operator must choose.
const archive::Timeline* FindLeftTimeline(const archive::Catalog& catalog, const std::string& own,
                                          std::optional<uint64_t> failover_id);

// The timelines other than `own` that may have writes which it lacks, and which nobody has given
// up.
std::vector<const archive::Timeline*> UnsettledTimelines(const archive::Catalog& catalog,
                                                         const std::string& own);

}  // namespace etcdd::undo
