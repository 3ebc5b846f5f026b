#pragma once

// The conditions that a member finds in its own components. The process adds those of its files,
// certificates and backup (Overview::Host).
//
// Confined to the loop.

#include <cstdint>

#include "absl/time/time.h"
#include "server/base/condition.h"
#include "server/member/status/recent_quantile.h"

namespace etcdd::server {

class LocalMember;
struct Components;

class OwnConditions {
 public:
  // Both outlive this object.
  OwnConditions(const LocalMember* member, const Components* own);

  void OnTick();
  // Checks whether the WAL syncs since the last call were slow. Call it every few seconds.
  void CheckSyncs();
  void Report(base::Conditions* out);
  // On the leader, adds a condition if the history is large and nobody has compacted it lately.
  // Call it only for a member without automatic compaction.
  void ReportCompaction(base::Conditions* out);

 private:
  // When a number was last seen to change.
  struct Change {
    absl::Duration AgeAt(absl::Duration now, uint64_t present);

    uint64_t value = 0;
    absl::Duration at = -absl::InfiniteDuration();
  };

  uint64_t CountTimeouts() const;
  bool IsStarting(absl::Duration now) const;
  void ReportMemory(base::Conditions* out);

  const LocalMember& member_;
  const Components& own_;
  RecentQuantile median_sync_;
  absl::Duration sync_;                                     // the last median
  int slow_checks_ = 0;                                     // in a row
  absl::Duration starting_at_ = -absl::InfiniteDuration();  // the last tick before it was ready
  Change timeouts_;
  Change refusals_;
  Change dropped_lines_;
  Change compactions_;
};

}  // namespace etcdd::server
