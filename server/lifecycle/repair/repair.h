#pragma once

// Repairs a member whose files are corrupt, between two runs, so that it can start again
// (docs/damage.md). The method depends on which part is corrupt:
//
// - The database. The WAL still has all that the member acknowledged and voted for, so the member
//   keeps its id. It receives a database snapshot from another member, records that in the WAL, and
//   deletes the corrupt database. If the WAL begins with the first entry, the next start rebuilds
//   the database from it instead.
// - The WAL. The member may have forgotten what it acknowledged and voted for, so it must not keep
//   its id. The others remove it and add it again as a learner. It starts without data, and gets
//   its vote back when it has caught up (old_files.h).
//
// With `auto`, the loss of one of two disks is repaired like a corrupt WAL.
// A removed member rejoins without data once it has been added again.
//
// During a repair the member serves no client and takes no part in raft. A kill at any point is
// harmless: the next start finds the corruption again, with the help of the damage note
// (server/datadir/damage_note.h). The repair ends with a RestartError (stop_reason.h) if a missing
// disk appears, or if no member sends its state after a read error, which may have ended.
//
// Blocks; no member runs on the directory.

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/datadir/damage_note.h"
#include "server/images/install_image.h"
#include "server/start/damage.h"
#include "server/start/host.h"

namespace etcdd::repair {

// Repairs the member, which can then be started again. Returns the part that was repaired: that is
// the WAL if it turns out to be corrupt as well as the database. Returns Cancelled if the process
// is asked to stop. Other errors say what an operator can do. `host` is disconnected afterwards.
// `receiving` says how another member's snapshot is loaded; its file system, clock and directory
// are taken from `host` and `config`.
absl::StatusOr<server::DamagedPart> Repair(server::Host& host, const server::Config& config,
                                           server::Damage damage, server::InstallOptions receiving);

}  // namespace etcdd::repair
