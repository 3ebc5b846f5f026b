#pragma once

// Applies --backup-retention. It finds the newest base backup that is older than the retention, has
// passed a restore test, and was read completely by this process. All files before it expire, apart
// from the last base backup that was replayed (expiry.h).
// Superseded timelines expire once their own recorded retention has passed too.
//
// A wrong clock must only delay deletions. So:
//   * If the clock jumps while the member runs, nothing expires for one retention period.
//   * An unusually long pause between two base backups may be an earlier jump. Only the part of it
//     during which this process ran counts towards a file's age.
//   * The time from the archive's last entry until this member began to upload does not count,
//     because two members' clocks may differ.
//
// Confined to the loop.

#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/archive/shipping/clock_watch.h"
#include "server/base/clock.h"

namespace etcdd::archive {

class Retention {
 public:
  // The clock outlives this object.
  Retention(const base::Clock* clock, absl::Duration retention, absl::Duration base_interval);

  void set_period(absl::Duration retention) { retention_ = retention; }
  // Call when this member starts to upload. `last_entry` is the time of the last archived entry.
  void OnTakeover(absl::Time last_entry);

  // The oldest chain that must stay; null: all stay.
  const Chain* Kept(const Timeline& timeline, const std::set<std::string>& whole_bases);
  // The names of the files to delete, in that order. Requires: `timeline` is of `catalog`.
  std::vector<std::string> Expired(const Catalog& catalog, const Timeline& timeline,
                                   const std::set<std::string>& whole_bases);

 private:
  void WatchClock();
  absl::Duration TrustedTime(absl::Time from, absl::Time to) const;

  const base::Clock& clock_;
  absl::Duration retention_;
  const absl::Duration pause_max_;  // between two bases of a cluster that writes
  ClockWatch clock_watch_{&clock_};
  absl::Time steady_since_;  // the start, or the last jump
  bool has_jumped_ = false;
  absl::Time last_entry_;
  absl::Time takeover_;
};

}  // namespace etcdd::archive
