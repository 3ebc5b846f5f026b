#pragma once

// Which files are no longer needed: all before the newest base that is older than the retention,
// has passed a restore test and was read whole by this process; and the timelines whose place this
// one has taken, once their own recorded retention has passed, too.
//
// Age is counted so that a wrong clock makes files stay longer. While the member runs, a jump of
// its clock stops deletions for one whole retention. A jump while it did not run looks like a long
// pause between two bases, and such a pause counts only as far as the member has seen it pass.
// The time from the archive's last entry to a takeover does not count: the two clocks may differ.
//
// Confined to the loop.

#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/base/clock.h"

namespace etcdd::archive {

class Retention {
 public:
  // The clock outlives this object.
  Retention(const base::Clock* clock, absl::Duration retention, absl::Duration base_interval);

  void set_period(absl::Duration retention) { retention_ = retention; }
  // This member begins to upload, after an entry with this time.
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
  absl::Time monotonic_zero_;       // by the wall clock, at the last look
  absl::Time steady_since_;         // the start, or the last jump
  bool has_jumped_ = false;
  absl::Time last_entry_;
  absl::Time takeover_;
};

}  // namespace etcdd::archive
