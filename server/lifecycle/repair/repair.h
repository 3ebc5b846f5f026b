#pragma once

// What a member does whose files are damaged, between two runs: it gets ready for a
// start with the state of the others in place of its own (docs/damage.md).
//
//   storage  The log is whole, and with it all that was acknowledged and voted for: the member
//            stays who it is. Another member sends its state, the log goes on behind it, and the
//            damaged storage is removed. A log that begins with the first entry needs no other
//            member.
//   log      What the member acknowledged and voted for may be forgotten, so it must not go on
//            under its id. The others remove it and add it again as a learner; it begins with
//            nothing, and gets its vote back when it has caught up (old_files.h).
//
// With `auto`, the loss of one of two disks is repaired like a damaged log.
// A removed member joins with nothing once it was added again.
//
// Meanwhile it serves no client and takes no part in raft. A kill at any point is harmless: the
// next start finds the damage again, with the help of the note (damage_note.h).
// If a missing disk appears, the repair ends with a RestartError (stop_reason.h).
//
// Blocks; no member runs on the directory.

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/datadir/damage_note.h"
#include "server/images/install_image.h"
#include "server/start/damage.h"
#include "server/start/host.h"

namespace etcdd::repair {

// Returns what was repaired: the log may turn out to be damaged as well as the storage. Then the
// member can be started again. Cancelled: the process was asked to stop. Other errors say what an
// operator can do. `host` is disconnected afterwards. `receiving` says how another member's state
// is loaded; its file system, clock and directory are taken from `host` and `config`.
absl::StatusOr<server::DamagedPart> Repair(server::Host& host, const server::Config& config,
                                           server::Damage damage, server::InstallOptions receiving);

}  // namespace etcdd::repair
