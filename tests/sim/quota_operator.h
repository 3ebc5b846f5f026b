#pragma once

// An operator who keeps setting and removing tight quotas on the clients' keys, through any member.
// It also updates keys as Kubernetes does, which uses the reserves. Half of the clusters begin at
// the feature level that has none. It has no checker of its own: a member that judged one write
// otherwise than the rest would have other events, hashes or records of quotas, and a refusal
// counts as a write that did not happen.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <string>

#include "server/base/random.h"
#include "tests/sim/sender.h"
#include "tests/sim/trace.h"

namespace etcdd::sim {

class QuotaOperator {
 public:
  // Begins at once. `trace` outlives it.
  QuotaOperator(uint64_t seed, const ClientWorld& world, Trace* trace);
  void Stop() { sender_.Stop(); }

 private:
  void ChangeAQuota();
  // Goes on with that key for a while. `revision` 0: its mod revision is not known yet.
  void Update(const std::string& key, int64_t revision);

  Sender sender_;
  base::Random* const random_ = &sender_.random();
  const ClientWorld world_;
  Trace* const trace_;
  const bool begins_without_reserves_ = sender_.OneIn(2);
  uint64_t values_ = 0;
};

}  // namespace etcdd::sim
