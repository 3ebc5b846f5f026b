#pragma once

// Keeps the process within its memory by moving the bound of the values that the store holds: what
// the index takes is gone from them at once, and when the process is larger than all its parts
// should be, whatever the reason, they make room for that too. Freed memory is given back to the
// kernel where it is needed.
//
//   MemoryGovernor governor(&strand, hooks);
//   governor.Start();
//
// Confined to its strand, which may block: best a thread of its own, which a busy loop does not
// hold up. Construction, Start and Stop: anywhere, not beside each other.

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "absl/time/time.h"
#include "server/base/strand.h"
#include "server/os/memory/memory_budget.h"

namespace etcdd::server {

// How often it looks, and how often when there is little left.
inline constexpr absl::Duration kGovernorInterval = absl::Seconds(1);
inline constexpr absl::Duration kGovernorIntervalNearLimit = absl::Milliseconds(100);
// How often it asks what there is to divide: the limit of a container may change.
inline constexpr absl::Duration kBudgetInterval = absl::Seconds(1);

class MemoryGovernor {
 public:
  struct StoreUse {
    uint64_t index_bytes = 0;  // all that cannot give way: keys, leases, connections, watches
    uint64_t value_bytes = 0;
  };
  // How the governor measures and limits memory. Each is called on the strand.
  struct Hooks {
    // The current memory budget.
    std::function<MemoryBudget()> budget;
    // The anonymous memory of the process; 0 if unknown.
    std::function<uint64_t()> process_bytes;
    std::function<StoreUse()> store_use;
    std::function<void(uint64_t)> set_values_bytes_max;
    // Evicts some of the values above the limit. Returns true if more remain.
    std::function<bool()> drop_values;
    // Returns freed memory to the kernel.
    std::function<void()> return_freed;
  };

  // `strand` must outlive the governor, and be joined before anything that `hooks` use is
  // destroyed.
  MemoryGovernor(base::Strand* strand, Hooks hooks) : strand_(strand), hooks_(std::move(hooks)) {}
  ~MemoryGovernor() { Stop(); }

  void Start();
  // Nothing is looked at any more, save for what runs now.
  void Stop() { *stopped_ = true; }

  // One look. How long until the next.
  absl::Duration Look();

 private:
  uint64_t ValuesBytesMax(const StoreUse& store, uint64_t process_bytes) const;
  static void LookAgain(std::shared_ptr<const std::atomic<bool>> stopped, MemoryGovernor* governor);

  base::Strand* const strand_;
  const Hooks hooks_;
  MemoryBudget budget_;
  uint64_t usable_bytes_ = 0;
  uint64_t index_bytes_peak_ = 0;  // since freed memory was given back
  absl::Duration budget_age_ = absl::InfiniteDuration();
  const std::shared_ptr<std::atomic<bool>> stopped_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace etcdd::server
