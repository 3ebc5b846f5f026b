#pragma once

// The metrics of AddProcessMetrics show the last sample of /proc. To list many descriptors takes
// long, so a detached thread takes the sample, and the page waits for it.
//
// Confined to its strand.

#include <list>
#include <memory>

#include "server/base/strand.h"

namespace etcdd::base {

class ProcessSampler {
 public:
  // `strand` outlives the sampler.
  explicit ProcessSampler(Strand* strand) : strand_(strand) {}

  // Runs `then` once there is a new sample, or /proc hangs; not after the sampler is destroyed.
  void Sample(Task then);

 private:
  Strand* const strand_;
  std::list<std::shared_ptr<void>> waits_;
};

}  // namespace etcdd::base
