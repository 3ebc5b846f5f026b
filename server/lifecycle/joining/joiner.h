#pragma once

// Finds a place in a cluster for a member that has no usable log. In each round it asks its peers
// what they are, and does what next_step.h says. It changes no file but the directory id.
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

// All may be empty. An error from the last two ends the search.
struct Hooks {
  // As View::archive.
  std::function<absl::Status()> read_archive;
  // The cluster has given a member with a damaged log this id.
  std::function<absl::Status(const server::Successor&)> save_successor;
  // Runs after each wait.
  std::function<absl::Status()> check_files;
};

struct Admission {
  // The cluster that lists this member. nullopt: it founds one with `founders`, itself among them.
  std::optional<server::JoinedCluster> cluster;
  std::vector<membership::Member> founders = {};
  bool restores = false;   // the founder begins with the archive's data
  uint64_t id = 0;         // a founder's own
  bool keeps_log = false;  // instead of all that: the cluster lists Self::empty_log_id
  // The id is that of Hooks::save_successor, or the one that Self had from a repair.
  bool id_is_from_repair = false;
  uint64_t replaced_id = 0;  // the member that has served at these URLs; 0: none
};

// Returns when the member has a place. Cancelled: the process is asked to stop. Other errors say
// what an operator can do. Requires: `host` listens, and this process has locked the directory.
absl::StatusOr<Admission> FindCluster(server::Host& host, const server::Config& config, Self self,
                                      Hooks hooks);

}  // namespace etcdd::joining
