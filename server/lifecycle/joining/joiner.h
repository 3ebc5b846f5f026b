#pragma once

// Finds the cluster that a member without a usable WAL will join or found. In each round it asks
// the peers for their state, and does what next_step.h decides, such as asking to be added. The
// only file that it writes is the directory id (server/datadir/directory_id.h).
//
// Blocks; no member runs on the directory.

#include <functional>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/lifecycle/joining/next_step.h"
#include "server/member/replacement.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::joining {

// Optional callbacks of FindCluster. An error from all but the first makes it fail.
struct Hooks {
  // Checks whether the archive holds a backup. View::archive explains the result.
  std::function<absl::Status()> read_archive;
  // Saves the new id that the cluster has given to a member with a corrupt WAL.
  std::function<absl::Status(const server::Successor&)> save_successor;
  // Checks after each wait that the member's files have not changed.
  std::function<absl::Status()> check_files;
  // Gets what each peer says about itself, in each round.
  std::function<absl::Status(const membership::PeerIdentity&)> see_peer = nullptr;
};

// How the member is to start: by joining a cluster, by founding one, or with its empty WAL.
struct Admission {
  // The cluster that lists this member. nullopt: it founds one with `founders`, itself among them.
  std::optional<server::JoinedCluster> cluster;
  std::vector<membership::Member> founders = {};
  bool restores = false;  // the founder begins with the archive's data
  uint64_t id = 0;        // a founder's own
  // The cluster lists Self::empty_log_id, so the member restarts with that WAL. The fields above
  // are then unused.
  bool keeps_log = false;
  // The id is that of Hooks::save_successor, or the one that Self had from a repair.
  bool id_is_from_repair = false;
  uint64_t replaced_id = 0;  // the member that has served at these URLs; 0: none
};

// Waits until the member can join or found a cluster. Returns Cancelled if the process is asked to
// stop. Other errors say what an operator can do.
// Requires: `host` listens, and this process has locked the directory.
absl::StatusOr<Admission> FindCluster(server::Host& host, const server::Config& config, Self self,
                                      Hooks hooks);

}  // namespace etcdd::joining
