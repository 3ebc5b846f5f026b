#pragma once

// Gets the conditions that one endpoint knows. A member of this release tells them. If it refuses
// the call, as when nobody can log in without a quorum, its metrics have them without details. For
// etcd and earlier releases they follow from the Status and the metrics of each member.
//
// Blocks.

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "proto/overview.pb.h"
#include "server/client/client.h"

namespace etcdd::utl {

struct Findings {
  // From the least to the most that an endpoint tells.
  enum class Source : uint8_t { kNothing, kOwnId, kMetrics, kEachMember, kOverview };

  v1::OverviewResponse overview;
  std::string note;  // what is missing from it, and why
  Source source = Source::kNothing;
  std::string endpoint = {};
  // Of the member that has answered; 0: not known.
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  uint64_t bootstrap_id = 0;
  uint64_t run_id = 0;
  bool waits_for_disk_space = false;  // its process runs without a member
};

// InvalidArgument: the options are bad. A cluster that tells nothing is no error: its conditions
// say so.
absl::StatusOr<Findings> Examine(client::ClientOptions options, const std::string& endpoint);

}  // namespace etcdd::utl
