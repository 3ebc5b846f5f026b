#pragma once

// The measurements of a run, second by second and in all, and the verdict. Times count from the
// beginning of the run, and a latency from the time for which the work was planned. Pure.

#include <array>
#include <cstdint>
#include <utility>
#include <vector>

#include "cmd/etcdd-bench/histogram.h"
#include "cmd/etcdd-bench/kubernetes/plan.h"
#include "cmd/etcdd-bench/report.h"

namespace etcdd::bench::kubernetes {

class Timeline {
 public:
  enum Work { kWrite, kEvent, kPage, kWorks };

  explicit Timeline(const Plan& plan);

  void Offer(Work work, uint64_t count) { totals_[work].offered += count; }
  void Record(Work work, uint64_t planned_ns, uint64_t done_ns);

  // For each second: how much was done in it, and the p99 and the slow writes of what was planned
  // for it.
  std::vector<Report> Seconds() const;
  // Whether the offered rates were reached, and the p99 outside of the failover are within limits.
  bool Held() const;
  // Whether a p99 misses its limit even if all further work is fast.
  bool Lost() const;
  void AppendTo(Report* report) const;

 private:
  struct Second {
    std::array<uint64_t, kWorks> done{};
    std::array<Histogram, kWorks> latency;
    uint64_t slow_writes = 0;               // outside of the failover
    std::pair<uint64_t, uint64_t> slowest;  // of these: its latency and its planned time
  };
  struct Total {
    uint64_t offered = 0;
    uint64_t reached = 0;  // done before the planned end
    Histogram latency;     // outside of the failover
    uint64_t late = 0;     // of these, above the limit
  };

  Second& SecondAt(uint64_t time_ns);

  const uint64_t end_ns_;
  const uint64_t slow_ns_;
  const uint64_t kill_ns_;          // UINT64_MAX: there is no failover
  const uint64_t failover_end_ns_;  // 0 then
  std::vector<Second> seconds_;
  std::array<Total, kWorks> totals_;
  uint64_t last_write_ns_ = 0;
  uint64_t pause_ns_ = 0;     // the longest between two acknowledgments during the failover
  uint64_t recovery_ns_ = 0;  // from the kill to the last write or event of it that was late
};

}  // namespace etcdd::bench::kubernetes
