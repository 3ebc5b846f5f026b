#pragma once

// Typed facts about the health of all members, taken from their status reports (vitals). Leadership
// transfers, promotion, admission control and the backup decide by these facts. They never read the
// report for operators (diagnosis.h), so its wording can change without affecting them.
//
// Plain values and pure functions.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/condition.h"

namespace etcdd::server {

// A field keeps its default if the member has not reported it.
struct MemberFacts {
  bool IsShortOfSpace() const {
    return disk_is_almost_full || disk_is_out_of_space || disk_is_full;
  }
  // It may need a snapshot, for which its disk has no room.
  bool MayNotCatchUp() const { return is_behind && IsShortOfSpace(); }

  uint64_t id = 0;
  bool is_learner = false;
  bool is_reachable = false;      // it has answered the member that asked
  bool is_running = false;        // it is reachable, or a reachable member reaches it
  bool reports_faults = false;    // it is reachable, and runs etcdd 1.0 or later
  std::vector<uint64_t> reaches;  // the members to which its links work

  uint64_t applied_index = 0;
  uint64_t size_bytes = 0;
  uint64_t quota_bytes = 0;         // 0: none
  uint64_t memory_limit_bytes = 0;  // 0: none
  bool cannot_serve = false;        // or only reads and deletes, because its disk is full
  bool takes_deletes = false;
  bool is_behind = false;
  bool has_corruption_alarm = false;
  bool disk_is_stalled = false;
  bool disk_is_slow = false;
  bool disk_is_almost_full = false;
  bool disk_is_out_of_space = false;  // it still stores puts, but should not lead
  bool disk_is_full = false;
  bool key_memory_is_full = false;
  bool certificate_is_expired = false;

  // These four are explained at Vitals in proto/overview.proto.
  bool is_standby = false;
  bool is_fit_to_lead = false;
  uint64_t leader_priority = 0;
  uint32_t priority_transfers = 0;

  std::optional<absl::Duration> backup_retention;  // zero: it has no backup
  std::string newest_base_backup;                  // only from the member that uploads
};

struct ClusterFacts {
  // False until the members have been asked once.
  bool is_known() const { return !members.empty(); }
  // Returns the defaults, with the id 0, if there is no such member.
  const MemberFacts& Of(uint64_t id) const;
  // The size of a snapshot for this member, whose database is outdated if it is behind.
  uint64_t SnapshotBytesFor(uint64_t id, uint64_t own_bytes) const;

  std::vector<MemberFacts> members;
};

// Sets the flags in `vitals` for those conditions in `found` that members act on: a slow or full
// disk, full key memory, and an expired certificate.
void AddFaults(const base::Conditions& found, v1::Vitals* vitals);

// Reads the members and the alarms of `replies`, and none of its conditions. A member that has not
// applied the entry `due_index` is behind.
ClusterFacts GatherFacts(const v1::OverviewResponse& replies, uint64_t due_index);

}  // namespace etcdd::server
