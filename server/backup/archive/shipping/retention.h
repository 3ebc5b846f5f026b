#pragma once

// Which files of a timeline are no longer needed: all before the newest base that is older than the
// retention and was proved.
//
// Age is counted so that a wrong clock makes files stay longer. While the member runs, a jump of
// its clock stops deletions for one whole retention. A jump while it did not run looks like a long
// pause between two bases, and such a pause counts only as far as the member has seen it pass.
//
// Confined to the loop.

#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/base/clock.h"

namespace etcdd::archive {

class Retention {
 public:
  // The clock outlives this object.
  Retention(const base::Clock* clock, absl::Duration retention, absl::Duration base_interval);

  // In the order in which to delete them: a crash between two leaves no chain with a hole.
  std::vector<File> Expired(const Timeline& timeline);

 private:
  void WatchClock();
  absl::Duration TrustedTime(absl::Time from, absl::Time to) const;

  const base::Clock& clock_;
  const absl::Duration retention_;
  const absl::Duration pause_max_;  // between two bases of a cluster that writes
  absl::Time monotonic_zero_;       // by the wall clock, at the last look
  absl::Time steady_since_;         // the start, or the last jump
  bool has_jumped_ = false;
};

}  // namespace etcdd::archive
