#pragma once

// Keeps a recent reading of the files that a member's settings name. A detached thread reads them,
// because they may lie on a mount that hangs.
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

  // Returns the last reading, with a digest in place of each shared content. Begins the next
  // reading if it is due.
  const SettingsFiles& Latest();
  // When that reading began. The infinite past: none has ended yet.
  absl::Time read_at() const { return read_at_; }
  // False before the first reading has ended, and while a file hangs.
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
