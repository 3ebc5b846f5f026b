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
  std::vector<std::string> peer_urls = {};  // of the members that are restored; empty: not known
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

  // Each text is empty, or says why the state may be another than the request means.
  std::string clock_doubt;    // the clock has stepped since the target time
  std::string restore_doubt;  // the request names no timeline, and a restore has begun this one
};

// The timelines whose names begin with `prefix`, in the catalog's order.
Timelines TimelinesNamed(const archive::Catalog& catalog, const std::string& prefix);

// NotFound: there is no such timeline. FailedPrecondition: the request must name one, because the
// request's members were replaced by others in the newest one. Other errors are those of
// ChooseTimeline.
absl::StatusOr<RecoveryPlan> PlanRecovery(const archive::Catalog& catalog,
                                          const RecoveryRequest& request);

}  // namespace etcdd::replay
