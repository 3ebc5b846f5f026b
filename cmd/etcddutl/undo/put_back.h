#pragma once

// Carries out a plan with Txns. Each write has a compare with the revision at which its key was
// shown, so a key that has changed since stays as it is.
//
// Confined to one thread; blocks.

#include <cstdint>
#include <functional>

#include "absl/status/status.h"
#include "cmd/etcddutl/undo/cluster.h"
#include "cmd/etcddutl/undo/plan.h"

namespace etcdd::undo {

enum class Outcome : uint8_t {
  kWritten,
  kChanged,     // another client has written the key since it was shown
  kLeaseEnded,  // since it was shown
  kTooLarge,    // for the server, together with its compare
};

// `tell` hears what became of each write. After an error the plan is carried out in part.
absl::Status PutBack(Plan& plan, Cluster& cluster,
                     std::function<void(const Difference&, Outcome)> tell);

}  // namespace etcdd::undo
