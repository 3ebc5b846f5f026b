#pragma once

// When a command has started, by the clocks of the machines. The archive has the members' times, so
// the workstation's wall clock does not count.
//
// Thread-compatible.

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/cluster/fleet.h"
#include "server/base/clock.h"

namespace etcdd::utl::cluster {

class CommandStart {
 public:
  // `monotonic` is the start by `clock`, which outlives this object.
  CommandStart(const base::Clock* clock, absl::Duration monotonic)
      : clock_(*clock), monotonic_(monotonic) {}

  // Takes the earliest answer, so that a delay makes the time earlier, not later. With
  // `must_agree`, it fails if the clocks differ. Requires: `hosts` is not empty.
  absl::Status AskMachines(const Fleet& fleet, const std::vector<const Host*>& hosts,
                           bool must_agree);
  // nullopt until the machines have answered.
  const std::optional<absl::Time>& time() const { return time_; }
  // How long ago `text` was; nullopt if it is no time.
  std::optional<absl::Duration> AgeOf(const std::string& text) const;

 private:
  absl::Duration Elapsed() const { return clock_.Monotonic() - monotonic_; }

  const base::Clock& clock_;
  const absl::Duration monotonic_;
  std::optional<absl::Time> time_;
};

}  // namespace etcdd::utl::cluster
