#pragma once

// An operator who keeps setting and removing tight quotas on the clients' keys, through any member.
// It has no checker of its own: a member that judged one write otherwise than the rest would have
// other events, hashes or records of quotas, and a refusal counts as a write that did not happen.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <memory>

#include "server/base/random.h"
#include "tests/sim/sender.h"
#include "tests/sim/trace.h"

namespace etcdd::sim {

class QuotaOperator {
 public:
  // Begins at once. `trace` outlives it.
  QuotaOperator(uint64_t seed, const ClientWorld& world, Trace* trace);
  void Stop() { stopped_ = true; }

 private:
  void Later();
  void ChangeAQuota();

  const std::unique_ptr<base::Random> random_;
  const ClientWorld world_;
  Trace* const trace_;
  bool stopped_ = false;
};

}  // namespace etcdd::sim
