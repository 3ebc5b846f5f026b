#pragma once

// Changes all members of a cluster from etcd to etcdd, one at a time. The next member is stopped
// only when the previous one runs etcdd, all are healthy, and their hashes are equal.

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/migrate/migration_plan.h"

namespace etcdd::utl {

struct MigrationSteps {
  // May leave out the hashes until the member with this id runs etcdd.
  std::function<absl::StatusOr<ClusterFacts>(uint64_t changed)> look;
  // Restarts the member as etcdd. It need not serve yet when this returns.
  std::function<absl::Status(const membership::Member&)> change;
  std::function<void(const std::string&)> report;
  std::function<void()> pause;
  std::function<absl::Duration()> now;
};

// Returns the facts once all members run etcdd, or the first doubt. Waits up to `step_timeout` for
// each changed member.
absl::StatusOr<ClusterFacts> ChangeAllMembers(ClusterFacts cluster, const MigrationSteps& steps,
                                              absl::Duration step_timeout);

}  // namespace etcdd::utl
