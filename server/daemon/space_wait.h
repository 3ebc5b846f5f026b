#pragma once

// Keeps the process alive after a full disk has ended a run of its member. The next run starts from
// the files, as a new process would.
//
// Blocks. Confined to the main thread.

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/config/config.h"

namespace etcdd::server {

class SpaceWait {
 public:
  // Both outlive this object.
  SpaceWait(const Config* config, const base::Clock* clock) : config_(*config), clock_(*clock) {}

  // Shows `failure` in the log and to probes, until another run is worth a try. Returns the signal
  // that asks the process to stop, or 0.
  int Wait(const absl::Status& failure);

 private:
  const Config& config_;
  const base::Clock& clock_;
  absl::Duration pause_;  // grows while runs keep failing
  absl::Duration ended_at_ = -absl::InfiniteDuration();
};

}  // namespace etcdd::server
