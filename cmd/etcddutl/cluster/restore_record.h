#pragma once

// A machine's record of a restore, and the other texts from which `cluster restore` takes its
// facts.
//
// The record has a line each for the id, the request, the state and the flags. The fifth line has
// the first revision, and whether the member ran. kRestoredLine may follow.
//
// Thread-safe: no state.

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/cluster/probe.h"
#include "cmd/etcddutl/cluster/restore_plan.h"
#include "cmd/etcddutl/restore_warning.h"

namespace etcdd::utl::cluster {

std::string RestoreRecordText(const RestoreChoice& choice, bool ran_before);

// `stage` is what `restore_facts` of restore.sh has printed. Requires: `m` has its other facts.
void DescribeRestore(const Probe& probe, const Probe& stage, RestoreMachine& m);

// From the JSON that `etcddutl restore` has printed.
absl::StatusOr<RestoredCopy> ParseRestoredCopy(const std::string& output,
                                               RestoreWarnings& warnings);

// Whether the user of `cluster restore` needs this warning of a build. `knows_revision`: the
// workstation knows the old cluster's revision.
bool ConcernsUser(const RestoreWarning& warning, bool knows_revision);

// Why a build, or a check before it, has failed.
bool LacksSpace(const absl::Status& built);
bool LacksMemory(const absl::Status& built);

}  // namespace etcdd::utl::cluster
