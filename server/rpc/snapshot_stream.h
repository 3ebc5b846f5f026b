#pragma once

// Maintenance.Snapshot: a backup of the member's present state (MAINT-040..043).

#include "server/base/clock.h"
#include "server/base/strand.h"
#include "server/member/local_member.h"
#include "server/rpc/dispatch.h"

namespace etcdd::rpc {

// While others wait, a backup ends after so many seconds in which its client has taken nothing.
inline constexpr int kBackupStallSecondsMax = 10;
// The same while it pins garbage, and the database has more of that than the disk budget grants.
inline constexpr int kBackupPinSecondsMax = 30;

struct SnapshotParts {
  server::LocalMember* server = nullptr;
  server::ReadAdmission* admission = nullptr;
  // Where the state is read, in steps of some ten milliseconds; nobody must wait behind them. It
  // must run until the server has stopped.
  base::Executor* reader = nullptr;
  const base::Clock* clock = nullptr;
};

// Adds the handler; the parts must outlive it. Pieces are made on the reader and sent as fast as
// the client takes them; about three of 1 MiB are in memory. Only a few backups run at a time
// (read_admission.h). Called on the loop.
void RegisterSnapshot(const SnapshotParts& parts, ServiceDispatcher* dispatcher);

}  // namespace etcdd::rpc
