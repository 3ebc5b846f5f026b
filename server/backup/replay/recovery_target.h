#pragma once

// A moment in the history of a cluster, and the chains of an archive that lead there.
//
// Values; free functions are thread-safe.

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
    // Right behind the entry that made the revision. Later entries may leave the revision as it is,
    // but are not part of the moment: so it stays the same while the archive grows.
    kRevision,
    kTime,   // behind the last entry up to this time
    kIndex,  // behind this entry
  };
  static RecoveryTarget OfRevision(int64_t revision) { return {Kind::kRevision, revision}; }
  static RecoveryTarget OfTime(absl::Time time) { return {Kind::kTime, 0, 0, time}; }
  static RecoveryTarget OfIndex(uint64_t index) { return {Kind::kIndex, 0, index}; }

  // Whether a replay to this moment is sure to come by `position`.
  bool Passes(const archive::Position& position) const;
  // "revision 12"
  std::string ToString() const;

  Kind kind = Kind::kNewest;
  int64_t revision = 0;
  uint64_t index = 0;
  absl::Time time = absl::UnixEpoch();
};

// The best one first. Each later one can stand in when the bases before it are damaged.
std::vector<const archive::Chain*> ChainsTo(const archive::Timeline& timeline,
                                            const RecoveryTarget& target);

// OutOfRange, with the cause and the nearest moments that can be restored.
// Requires: no chain leads to `target`.
absl::Status Refusal(const archive::Timeline& timeline, const RecoveryTarget& target);
// The sentence of a refusal that names these. Either may be null.
std::string NearestText(const archive::Position* before, const archive::Position* after);
// Says what is missing, and names the file behind it.
std::string GapText(const archive::Timeline& timeline, const archive::Gap& gap);

// RFC 3339 in UTC, exact enough to be given back as a moment.
std::string TimeText(absl::Time time);
// "revision 12 (2026-12-26T10:15:00.250000Z)"
std::string PositionText(const archive::Position& position);

}  // namespace etcdd::replay
