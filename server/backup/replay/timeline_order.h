#pragma once

// Puts the timelines of an archive into the terms of server/membership/data_order.h, for restores
// and failovers.
//
// Thread-safe.

#include <cstdint>

#include "server/backup/archive/catalog.h"
#include "server/backup/replay/timeline_choice.h"
#include "server/membership/data_order.h"
#include "server/start/archived_history.h"

namespace etcdd::replay {

// Returns each timeline that has no newer one in `timelines`.
Timelines NewestTimelines(const Timelines& timelines);

int64_t HighestRevision(const archive::Catalog& catalog);

// The result lacks the terms, which no file name has.
server::ArchivedHistory FindHistory(const archive::Catalog& catalog,
                                    const server::HistoryQuery& query);
// Adds the terms from each timeline's last log file, if that can be read. Blocks.
server::ArchivedHistory WithTerms(objects::ObjectStore& store, const archive::Catalog& catalog,
                                  server::ArchivedHistory history);

}  // namespace etcdd::replay
