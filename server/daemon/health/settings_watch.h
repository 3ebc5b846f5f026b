#pragma once

// Rereads the files that a member's settings name, such as secrets and CA certificates, and caches
// the result for the health report. A detached thread reads them, because they may be on a mount
// that hangs.
//
// Confined to the loop.

#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/os/detached.h"

namespace etcdd::server {

class SettingsWatch {
 public:
  // All outlive this object.
  SettingsWatch(const Config* config, const base::Clock* clock, base::Strand* loop)
      : config_(*config), clock_(*clock), inbox_(loop) {}

  // Returns the cached result without blocking, and starts the next read if it is due.
  // SettingsFiles::shared holds digests instead of the files' contents.
  const SettingsFiles& Latest();
  // When the cached read began, or the infinite past if no read has finished yet.
  absl::Time read_at() const { return read_at_; }
  // Whether the cached read began within the last minute. False until the first read has finished.
  bool IsRecent() const;

 private:
  const Config& config_;
  const base::Clock& clock_;
  SettingsFiles files_;
  absl::Time read_at_ = absl::InfinitePast();
  absl::Duration next_reading_ = -absl::InfiniteDuration();  // infinite while one is under way
  os::Inbox inbox_;
};

}  // namespace etcdd::server
