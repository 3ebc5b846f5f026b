#pragma once

// Decides whether a new history may use revisions that clients have seen with other data. Such a
// client misses writes without an error, until it is restarted. Failovers, restores, a salvage and
// the check for a rollback all decide by this rule (ADR 0040).
//
// Values and pure functions.

#include <cstdint>

namespace etcdd::membership {

// The headroom that covers the writes which no source shows.
inline constexpr int64_t kRevisionHeadroomMin = 500'000;

// What the sources show when a history begins. They are the disk, the archive and the peers.
struct NewHistory {
  // From the highest revision that they show up to the new history's; may be negative.
  int64_t headroom = 0;
  bool may_lack_writes = true;   // of the history that it replaces
  bool may_miss_a_bump = false;  // they need not show an earlier failover or restore
};

// The numbers are stored.
enum class RevisionReuse : uint8_t { kNone = 0, kNotBumped = 1, kUnseenBump = 2 };

constexpr RevisionReuse FindRevisionReuse(const NewHistory& history) {
  if (history.may_lack_writes && history.headroom < kRevisionHeadroomMin) {
    return RevisionReuse::kNotBumped;
  }
  return history.may_miss_a_bump ? RevisionReuse::kUnseenBump : RevisionReuse::kNone;
}

}  // namespace etcdd::membership
