#pragma once

// A machine's record of a restore, and the other texts from which `cluster restore` takes its
// facts.
//
// The record has a line each for the id, the request, the state and the flags. 1.4.0 wrote only
// those; the fifth line has the first revision, and whether the member ran. kRestoredLine may
// follow.
//
// Thread-safe: no state.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/cluster/probe.h"
#include "cmd/etcddutl/cluster/restore_plan.h"

namespace etcdd::utl::cluster {

std::string RestoreRecordText(const RestoreChoice& choice, bool ran_before);

// `stage` is what `restore_facts` of restore.sh has printed. Requires: `m` has its other facts.
void DescribeRestore(const Probe& probe, const Probe& stage, RestoreMachine& m);

// From the JSON that `etcddutl restore` has printed.
absl::StatusOr<RestoredCopy> ParseRestoredCopy(const std::string& output,
                                               std::vector<std::string>& warnings);

}  // namespace etcdd::utl::cluster
