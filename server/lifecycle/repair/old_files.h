#pragma once

// Gets a new member id for a member whose WAL is corrupt or that was removed, and then clears its
// old files. The files stay until the cluster has added the new id (server/lifecycle/joining). Then
// corrupt files are deleted, and those of a removed member move to member.removed
// (docs/membership.md). With `auto`, a member that has lost one of its two disks also moves its
// remaining files there, because that disk may still return.
//
// Blocks; no member runs on the directory. Requires: this process has locked it.

#include "absl/status/status.h"
#include "server/config/config.h"
#include "server/datadir/damage_note.h"
#include "server/start/host.h"

namespace etcdd::repair {

// Returns OK once the old files are gone and the damage note tells the next start to join. Returns
// Cancelled if the process is asked to stop. Other errors say what an operator can do;
// server::IsRemoval holds for the error if the member was removed and not added again.
absl::Status GiveUpFiles(server::Host& host, const server::Config& config, server::Damage damage);

// Deletes the WAL, the database and the other files in member/snap.
absl::Status RemoveMemberFiles(base::FileSystem& fs, const server::DataDir& dir);

}  // namespace etcdd::repair
