#pragma once

// Turns the error that ends a run into the facts that its repair needs (repair/repair.h).
//
// Confined to the loop, or to its thread.

#include <optional>

#include "absl/status/status.h"
#include "mvcc/backend/view.h"
#include "server/datadir/damage_note.h"
#include "server/membership/cluster.h"

namespace etcdd::server {

struct DamageReport {
  // Sets `found` if `status` says that files are corrupt, or that the member was removed. `backend`
  // may be null. `running` is the member list of the server, or null during a start.
  void Note(const absl::Status& status, const mvcc::Backend* backend,
            const membership::Cluster* running);

  std::optional<Damage> found;
  // The damage note that an earlier run has left, if this start has not found its corruption yet.
  std::optional<Damage> doubted_note;
  // The note of the repair that has made this member a learner, until it has its vote again.
  std::optional<Damage> rejoin_note;
};

// Returns the members that the database lists. The result is empty if `backend` is null or cannot
// be read, or if the list may still be incomplete.
KnownMembers StoredMembers(const mvcc::Backend* backend);

}  // namespace etcdd::server
