#pragma once

// Carries out a plan with Txns. Each write has a compare with the revision at which its key was
// shown, so a key that has changed since stays as it is.
//
// Writes that free space go before those that take some, so a quota that the result fits is never
// reached on the way. A key of Kubernetes gets a Txn, and so a revision, of its own: its clients
// resume a watch after the last revision that they saw, and would miss the other keys of it.
//
// Confined to one thread; blocks.

#include <cstdint>
#include <functional>
#include <vector>

#include "absl/status/status.h"
#include "cmd/etcddutl/undo/cluster.h"
#include "cmd/etcddutl/undo/plan.h"

namespace etcdd::undo {

enum class Outcome : uint8_t {
  kWritten,
  kChanged,     // another client has written the key since it was shown
  kLeaseEnded,  // since it was shown
  kTooLarge,    // for the server, together with its compare
  kMadeAnew,    // by a controller, as in each new namespace; that is no failure
};

// `object_order` has the offsets of all differences that put a Kubernetes object.
// `tell` hears what became of each write. After an error the plan is carried out in part.
absl::Status PutBack(Plan& plan, const std::vector<int64_t>& object_order, Cluster& cluster,
                     std::function<void(const Difference&, Outcome)> tell);

}  // namespace etcdd::undo
