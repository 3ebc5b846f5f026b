#pragma once

// Plans a recovery from the catalog alone: which timeline and chain it uses, and what it cannot
// restore. A restore carries the plan out; `backup verify`, the restore test and each member's dry
// run report it.
//
// Pure functions. Their results point into the catalog.

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/replay/recovery_target.h"
#include "server/backup/replay/timeline_choice.h"

namespace etcdd::replay {

struct RecoveryRequest {
  std::string timeline = {};  // its name, or the beginning of it; empty: the origins decide
  RecoveryTarget target = {};
  absl::Time now;
  // How far back the timeline should reach. By default the shortest retention in its origins.
  std::optional<absl::Duration> retention = {};
};

struct RecoveryPlan {
  const archive::Timeline* timeline = nullptr;
  RecoveryTarget target;                  // earlier than requested only with `shortfall`
  const archive::Chain* chain = nullptr;  // the best of ChainsTo
  archive::Span window;                   // the timeline's last span

  // Each text is empty, or says what the recovery cannot bring back.
  std::string shortfall;        // the newest log files are empty
  std::string gap;              // the window is shorter than the retention
  std::string left_behind;      // an ancestor has writes that this timeline lacks
  bool has_lost_files = false;  // the files of the gap were in the archive
};

// The timelines whose names begin with `prefix`, in the catalog's order.
Timelines TimelinesNamed(const archive::Catalog& catalog, const std::string& prefix);

// NotFound: there is no such timeline. Other errors are those of ChooseTimeline.
absl::StatusOr<RecoveryPlan> PlanRecovery(const archive::Catalog& catalog,
                                          const RecoveryRequest& request);

}  // namespace etcdd::replay
