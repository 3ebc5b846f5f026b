#pragma once

// Takes the steps of switch_plan.h that the machines' etcddutl and the client port offer.
//
// Thread-safe: no state. The calls block.

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/cluster/commands.h"
#include "cmd/etcddutl/cluster/fleet.h"
#include "cmd/etcddutl/cluster/plan.h"

namespace etcdd::utl::cluster {

// In the directory.
inline constexpr char kSnapshotOfEtcd[] = "before-switch.db";

// Makes the checks of Step::needs_checks. Returns a doubt that may pass, or nothing.
absl::StatusOr<std::string> CheckBefore(Action action, const Options& options,
                                        const Reading& reading, const Host& host);

// For the steps from Action::kSnapshot to Action::kJoinEtcd, and the end of Action::kPrepare.
// DeadlineExceeded: the machine may still be at work.
absl::Status TakeSwitchStep(Action action, const Options& options, const Reading& reading,
                            const Host& host);

}  // namespace etcdd::utl::cluster
