#pragma once

// The target of a point-in-time recovery, and the backup chains that reach it.
//
// RecoveryTarget is a value type. The free functions are thread-safe.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"

namespace etcdd::replay {

struct RecoveryTarget {
  enum class Kind : uint8_t {
    kNewest,
    // Just after the entry that created the revision. Later entries are excluded even if they keep
    // the revision, so the target stays the same while the archive grows.
    kRevision,
    kTime,   // after the last entry up to this time
    kIndex,  // after the entry with this raft index
  };
  static RecoveryTarget OfRevision(int64_t revision) { return {Kind::kRevision, revision}; }
  static RecoveryTarget OfTime(absl::Time time) { return {Kind::kTime, 0, 0, time}; }
  static RecoveryTarget OfIndex(uint64_t index) { return {Kind::kIndex, 0, index}; }

  // Whether a replay to this target is certain to pass through `position`.
  bool Passes(const archive::Position& position) const;
  // For example, "revision 12".
  std::string ToString() const;

  Kind kind = Kind::kNewest;
  int64_t revision = 0;
  uint64_t index = 0;
  absl::Time time = absl::UnixEpoch();
};

// Returns the chains that reach `target`, best first. The later ones are fallbacks for corrupt base
// backups.
std::vector<const archive::Chain*> ChainsTo(const archive::Timeline& timeline,
                                            const RecoveryTarget& target);

// Whether a replay that has ended at `end` may lack writes from before the target: the timeline has
// no later entry, and no heartbeat shows that the cluster was idle until then.
bool MayLackWrites(const archive::Timeline& timeline, const archive::Position& end,
                   const RecoveryTarget& target);

// Returns OutOfRange, with the cause and the nearest targets that can be restored.
// Requires: no chain reaches `target`.
absl::Status Refusal(const archive::Timeline& timeline, const RecoveryTarget& target);
// Returns the sentence of that error which names the nearest targets. Either may be null.
std::string NearestText(const archive::Position* before, const archive::Position* after);
// Describes what the gap lacks, and names the file after it.
std::string GapText(const archive::Timeline& timeline, const archive::Gap& gap);

// RFC 3339 in UTC, precise enough to be used as a recovery target.
std::string TimeText(absl::Time time);
// For example, "revision 12 (2026-12-26T10:15:00.250000Z)".
std::string PositionText(const archive::Position& position);

}  // namespace etcdd::replay
