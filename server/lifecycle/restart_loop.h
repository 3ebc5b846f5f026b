#pragma once

// Runs a member, and once more each time that it found its files damaged and could repair them.
//
// Blocks for as long as the member lives.

#include <cstdint>
#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/clock.h"
#include "server/lifecycle/repair/damage_note.h"

namespace etcdd::server {

// How often each part of the member's files was repaired in this process.
struct RepairCounts {
  uint64_t storage = 0;
  uint64_t log = 0;
};

// `run` runs the member to its end (member_run.h) and returns the damage to repair, if any.
// `repair` calls repair::Repair with a new host. OK: the last run ended without damage. Otherwise
// the error of the repair, or that the disk is not worth another one.
absl::Status RunAndRepair(
    const base::Clock& clock,
    absl::FunctionRef<std::optional<repair::Damage>(const RepairCounts&)> run,
    absl::FunctionRef<absl::StatusOr<DamagedPart>(const repair::Damage&)> repair);

}  // namespace etcdd::server
