#pragma once

// What the backup archive shows about a member's cluster, for a failover.
//
// Values.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/membership/data_order.h"

namespace etcdd::server {

struct HistoryQuery {
  uint64_t cluster_id = 0;
  uint64_t bootstrap_id = 0;        // random, from the cluster's first start; 0: not known
  uint64_t last_removal_index = 0;  // of the last known removal of a member; 0: none
};

struct ArchivedTimeline {
  std::string name;
  uint64_t index = 0;
  int64_t revision = 0;
  uint64_t term = 0;  // 0: not known
  // Whether this timeline is older or newer than the member's data.
  membership::DataOrder order = membership::DataOrder::kSame;
  // Nothing orders the two, but this one has ended and the member's has gone on, as after a
  // rehearsal.
  bool is_abandoned = false;
};

struct ArchivedHistory {
  std::optional<ArchivedTimeline> own;
  // Timelines that share an ancestor with the member's, and that no later one has replaced.
  std::vector<ArchivedTimeline> others;
  int64_t highest_revision = 0;  // of all timelines
};

using ArchiveReader = std::function<absl::StatusOr<ArchivedHistory>(const HistoryQuery&)>;

}  // namespace etcdd::server
