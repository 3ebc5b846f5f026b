#pragma once

// Builds a new data directory from the intact parts of a corrupt one: the readable database
// records, and the WAL entries after them. The corrupt directory is not changed. The member keeps
// its ids if the WAL still has them.
//
// No member may run on either directory. Blocks, and reads the data several times.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/check_dir.h"
#include "server/backup/offline.h"
#include "server/config/data_dir.h"

namespace etcdd::backup {

struct SalvageReport {
  std::vector<Finding> lost;  // empty: nothing was lost
  uint64_t records = 0;       // revisions of keys that were saved
  int64_t revision = 0;       // the newest of them
  uint64_t entries = 0;       // saved WAL entries, which the first start applies
  // The cluster had, or may have had, other members: the first start needs --force-new-cluster.
  bool had_others = false;
};

// `to` must be absent or empty. As with Restore, no member can start from it until it is complete.
// FailedPrecondition: a directory is in use. ResourceExhausted: there is too little disk space.
absl::StatusOr<SalvageReport> Salvage(const Offline& offline, const server::DataDir& from,
                                      const server::DataDir& to);

}  // namespace etcdd::backup
