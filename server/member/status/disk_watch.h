#pragma once

// Tells the operator that the disk under the WAL or the storage is slow, while the call still
// hangs: in the log, in metrics and in /readyz.
//
// A part is stalled while it has waited longer than its limit, and slow from half of that on. The
// limits follow the election timeout. Only the present wait counts, so a member is ready again as
// soon as the call returns.
//
// Confined to the loop.

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/metrics.h"

namespace etcdd::server {

// The storage syncs whole files, and no request waits for one of them.
inline constexpr int kStorageStallElectionTimeouts = 3;
// A disk that is slow for good gets each of its lines once in this time.
inline constexpr absl::Duration kDiskWarningInterval = absl::Seconds(10);

class DiskWatch {
 public:
  // The pointers outlive the watch. The functions say how long the present wait has lasted.
  struct Parts {
    const base::Clock* clock = nullptr;
    base::Metrics* metrics = nullptr;
    std::function<absl::Duration()> wal_wait;
    std::function<absl::Duration()> storage_wait;
  };
  DiskWatch(const Parts& parts, absl::Duration election_timeout);
  DiskWatch(const DiskWatch&) = delete;
  DiskWatch& operator=(const DiskWatch&) = delete;

  // Logs and counts what has changed.
  void OnTick();
  // What is stalled at this moment, as a sentence.
  std::optional<std::string> Stall() const;
  // How many stalls have begun. One of both parts counts once.
  uint64_t stalls() const { return stalls_; }

 private:
  struct Part {
    std::string_view name;
    std::function<absl::Duration()> wait;
    absl::Duration limit;
    base::Counter* slow_waits = nullptr;
    absl::Duration seen_wait = absl::ZeroDuration();  // at the last tick
    absl::Duration slow_logged_at = -absl::InfiniteDuration();
    absl::Duration stall_logged_at = -absl::InfiniteDuration();
    bool stall_is_logged = false;  // the present one
  };

  void Look(Part& part) const;

  const base::Clock* const clock_;
  std::array<Part, 2> parts_;
  bool was_stalled_ = false;  // at the last tick
  uint64_t stalls_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
