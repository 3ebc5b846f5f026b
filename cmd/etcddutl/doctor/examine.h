#pragma once

// Gets the conditions of a cluster. A member of this release tells them. If it refuses the call, as
// when nobody can log in without a quorum, its metrics have them without details. For etcd and
// earlier releases they follow from the Status and the metrics of each member.
//
// Blocks.

#include <string>

#include "absl/status/statusor.h"
#include "proto/overview.pb.h"
#include "server/client/client.h"

namespace etcdd::utl {

struct Findings {
  v1::OverviewResponse overview;
  std::string note;  // what is missing from it, and why
};

// InvalidArgument: the options are bad. A cluster that tells nothing is no error: its conditions
// say so.
absl::StatusOr<Findings> Examine(const client::ClientOptions& options);

}  // namespace etcdd::utl
