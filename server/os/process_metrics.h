#pragma once

// The metrics of AddProcessMetrics show the last sample of /proc. To list many descriptors takes
// long, so a detached thread takes the sample, and the page waits for it.
//
// Confined to its strand.

#include <list>
#include <memory>

#include "server/base/metrics.h"
#include "server/base/strand.h"

namespace etcdd::os {

// The process_... metrics every Prometheus client library shows: CPU seconds, memory, open files
// and their limit, start time. Read from /proc when a page is made.
void AddProcessMetrics(base::Metrics* metrics);

class ProcessSampler {
 public:
  // `strand` outlives the sampler.
  explicit ProcessSampler(base::Strand* strand) : strand_(strand) {}

  // Runs `then` once there is a new sample, or /proc hangs; not after the sampler is destroyed.
  void Sample(base::Task then);

 private:
  base::Strand* const strand_;
  std::list<std::shared_ptr<void>> waits_;
};

}  // namespace etcdd::os
