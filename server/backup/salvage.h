#pragma once

// Builds a new data directory from the intact parts of a corrupt one, which is not changed.
//
// A WAL that holds the whole history replaces a corrupt database. Otherwise the result has the
// readable records, and the WAL entries after them. If data may be lost, it gets a new cluster id:
// its log no longer leads to its data, so it must continue neither the cluster nor the archive's
// timeline. The member keeps its own id if the WAL still has it.
//
// No member may run on either directory. Blocks, and reads the data several times.

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/check_dir.h"
#include "server/backup/offline.h"
#include "server/config/data_dir.h"

namespace etcdd::backup {

struct SalvageReport {
  std::vector<Finding> lost;     // empty: nothing was lost
  std::vector<Finding> rebuilt;  // corruption that the WAL has made up for
  uint64_t records = 0;          // revisions of keys that were saved
  int64_t revision = 0;          // the newest of them
  uint64_t entries = 0;          // saved WAL entries
  // The cluster had, or may have had, other members: the first start needs --force-new-cluster.
  bool had_others = false;

  // False if no finding in `lost` hides data. The fields below are set only if it is true
  // (salvage_loss.h).
  bool is_lossy = false;
  std::set<std::string> doubtful_keys;
  std::string doubtful_keys_file;  // empty if there are none
  bool has_auth = false;
  std::string root_password_file;  // empty: the users were kept
  std::vector<std::string> removed_users;
};

// `to` must be absent or empty. As with Restore, no member can start from it until it is complete.
// FailedPrecondition: a directory is in use. ResourceExhausted: there is too little disk space.
absl::StatusOr<SalvageReport> Salvage(const Offline& offline, const server::DataDir& from,
                                      const server::DataDir& to);

}  // namespace etcdd::backup
