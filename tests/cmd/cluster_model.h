#pragma once

// A model of machines, their cluster and an operator's directories, for the planner of
// `cluster apply`. It knows nothing of the planner's rules.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "cmd/etcddutl/cluster/last_seen.h"
#include "cmd/etcddutl/cluster/plan.h"

namespace etcdd::utl::cluster {

struct ModelDirectory {
  std::map<int, bool> members;  // by the machine's number; true for a standby
  std::set<int> added;
  std::set<int> removed;
  std::string changes;
  std::set<int> revoked;
  int settings = 0;
  int certificates = 0;
  std::set<int> issued;               // to clients
  std::map<int, LastSeen> last_seen;  // by machine
  // The versions that this copy has had, or of whose loss its operator was told.
  std::set<int> known = {0};

  FileHashes Hashes() const;
};

struct ModelMachine {
  bool is_foreign = false;
  bool is_off = false;      // or it hangs
  bool is_cut_off = false;  // from its peers
  bool is_installed = false;
  bool is_standby = false;
  bool has_data = false;
  bool has_copy = false;
  bool is_full = false;  // its system disk
  bool is_disabled = false;
  bool has_failed_over = false;
  bool is_left_behind = false;
  std::set<int> issued;
  Service service = Service::kStopped;
  ModelDirectory files;  // what was installed last
  int settings = -1;     // with which it has started
  // These two belong to the cluster.
  Role role = Role::kNone;
  bool is_kept_out = false;

  FileHashes Hashes() const;
};

struct ModelCluster {
  std::vector<ModelMachine> machines;
  int leader = -1;

  int Voters() const;
  bool HasQuorum() const;
  bool Serves(int number) const;
  int Serving() const;
  // What the server requires of a new learner.
  bool TakesLearner() const;
  // Lets the member do what it would do next by itself.
  void Advance(int number);

  // What a run sees. It does not reach `unreached` by ssh.
  Facts Read(const ModelDirectory& directory, const std::set<int>& unreached) const;
};

}  // namespace etcdd::utl::cluster
