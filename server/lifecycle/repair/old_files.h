#pragma once

// The files of a member that cannot go on under its id, since its log is damaged or it was removed.
// They stay until the cluster has a new place for it (server/lifecycle/joining). Then damaged files
// are deleted, and those of a removed member are set aside (docs/membership.md). With `auto`, a
// member that has lost one of its two disks also sets the rest aside: that disk may still return.
//
// Blocks; no member runs on the directory. Requires: this process has locked it.

#include "absl/status/status.h"
#include "server/config/config.h"
#include "server/datadir/damage_note.h"
#include "server/start/host.h"

namespace etcdd::repair {

// OK: the files are gone, and the note tells the next start to join. Cancelled: the process was
// asked to stop. Other errors say what an operator can do; server::IsRemoval holds for a removed
// member that stays out.
absl::Status GiveUpFiles(server::Host& host, const server::Config& config, server::Damage damage);

// Deletes the log and the storage.
absl::Status RemoveMemberFiles(base::FileSystem& fs, const server::DataDir& dir);

}  // namespace etcdd::repair
