#pragma once

// The facts of switch_plan.h, for a directory from `cluster adopt`.
//
// Thread-safe: no state.

#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/cluster/fleet.h"
#include "proto/rpc.pb.h"

namespace etcdd::utl::cluster {

// Corrects what Probe::Describe has said of a machine. It blocks, and looks at that machine.
absl::Status DescribeStage(Host& host, Machine& m, bool has_package, absl::Duration timeout);

// Adds what follows from all machines, and from the cluster's list of members.
void DescribeSwitch(Reading& reading);

// Fails for an alarm, or a member without a leader.
absl::Status CheckHealth(const std::string& name, const etcdserverpb::StatusResponse& status);

}  // namespace etcdd::utl::cluster
