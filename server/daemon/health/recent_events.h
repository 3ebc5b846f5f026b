#pragma once

// Keeps the elections, disk stalls and slowest WAL syncs of a running member's last hour. It
// derives them from counters that the member has anyway, at no cost to requests.
//
// Confined to the loop.

#include <cstdint>
#include <deque>
#include <vector>

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/condition.h"
#include "server/base/metrics.h"

namespace etcdd::server {

class RecentEvents {
 public:
  // All only grow.
  struct Counters {
    absl::Duration now;
    uint64_t leaders_seen = 0;
    uint64_t term = 0;
    uint64_t disk_stalls = 0;
  };

  // `syncs` outlives this object.
  RecentEvents(const base::Histogram* syncs, absl::Duration started)
      : syncs_(*syncs), started_(started), sync_counts_(syncs->bounds().size() + 1) {}

  // Call it every few seconds.
  void Update(const Counters& counters);
  // As of the last update, and without the restarts.
  v1::LastHour Sum() const;
  // Adds a condition for repeated stalls.
  void Report(base::Conditions* out) const;

 private:
  struct Minute {
    absl::Duration began;
    uint64_t elections = 0;
    uint64_t disk_stalls = 0;
    double slowest_sync_seconds = 0;
  };

  // An upper bound for the syncs since the last call.
  double TakeSlowestSync();

  const base::Histogram& syncs_;
  const absl::Duration started_;
  std::vector<uint64_t> sync_counts_;  // for each bucket
  double sync_sum_ = 0;
  Counters last_;
  uint64_t leader_term_ = 0;  // of the last leader; 0: there was none
  std::deque<Minute> minutes_;
};

}  // namespace etcdd::server
