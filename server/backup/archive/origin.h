#pragma once

// The record of where a timeline comes from, like a timeline history file of PostgreSQL:
//
//   TIMELINE/origin/FILE
//
// Its name holds all fields, so that one listing shows how the timelines are related. The file
// itself is only a header. It is encrypted if the archive is, so reading it tests a member's key.
//
// Values; free functions are thread-safe.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "server/backup/archive/names.h"

namespace etcdd::archive {

struct Origin {
  enum class Reason : uint8_t {
    kFirst,    // no parent is known
    kGap,      // the same cluster; the member's log did not reach back to the parent's end
    kClock,    // the same cluster; the parent ends far in the future
    kMerge,    // the same cluster; two of its members had begun a timeline each
    kForced,   // --force-new-cluster
    kRestore,  // etcddutl backup restore
    kCopy,     // the data directory is a copy, or was moved to another volume or machine
    kFork,     // the parent has entries that this cluster lacks
  };

  TimelineId timeline;
  Reason reason = Reason::kFirst;
  uint64_t bootstrap_id = 0;  // of the cluster (ADR 0024); 0: it had none
  absl::Duration retention;   // --backup-retention of the writer, in whole microseconds

  std::optional<TimelineId> parent;
  // The two histories are equal at least up to this entry of the parent, and this revision.
  uint64_t branch_index = 0;
  int64_t branch_revision = 0;
  // The first revision that belongs to this timeline. It follows `branch_revision` directly, unless
  // the revision was bumped at the branch.
  int64_t first_own_revision = 0;
  // Where the parent ended when this record was written: Timeline::newest and Timeline::last_seen.
  uint64_t parent_end_index = 0;
  absl::Time parent_end_time = absl::UnixEpoch();

  uint32_t tag = 0;  // random, so that a second attempt overwrites nothing

  std::string Name() const;
  // Whether the parent's cluster may still run beside this one, whatever the archive shows.
  bool IsBesideParent() const { return reason == Reason::kCopy || reason == Reason::kFork; }
  // Whether the revision was bumped at the branch, before the cluster wrote anything.
  bool SkipsRevisions() const {
    return first_own_revision > 0 && first_own_revision - 1 > branch_revision;
  }
  // An operator has given up the parent's entries after the branch.
  bool AcceptsLoss() const { return tag == 0; }
  friend bool operator==(const Origin&, const Origin&) = default;
};

// "first", "gap", "clock", "merge", "forced", "restore", "copy", "fork".
std::string_view ReasonName(Origin::Reason reason);

// nullopt: no origin record has this name.
std::optional<Origin> ParseOriginName(std::string_view name);

}  // namespace etcdd::archive
