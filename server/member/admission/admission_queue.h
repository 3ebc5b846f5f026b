#pragma once

// A base::MemoryQueue whose waiters do not wait for memory that does not come. When the queue has
// stood still for the request timeout because memory is short, it refuses those who have waited
// that long. Nobody is refused while the queue moves, or while slow clients take their replies: a
// burst of requests only takes longer.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <list>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/client_memory.h"
#include "server/base/clock.h"
#include "server/base/memory_account.h"

namespace etcdd::server {

// How often the queues are checked for memory that has become free.
inline constexpr absl::Duration kAdmissionInterval = absl::Milliseconds(5);

// The answer to a request whose wait for memory has timed out.
absl::Status MemoryTimeoutError();

class AdmissionQueue {
 public:
  struct Decision {
    base::MemoryQueue::Turn turn = base::MemoryQueue::Turn::kGrant;
    bool lacks_memory = false;  // else it waits for a thread, or for its client
  };

  // The pointers outlive this object. The permits count in `parent`, which may be null.
  AdmissionQueue(base::MemoryAccount* parent, const base::ClientMemory* clients,
                 const base::Clock* clock, absl::Duration timeout)
      : queue_(parent), clients_(clients), clock_(clock), timeout_(timeout) {}

  void Add(base::MemoryOwner* owner, uint64_t bytes, base::MemoryQueue::OnPermit on_permit);
  // As MemoryQueue::LetIn.
  void LetIn(absl::FunctionRef<Decision(base::MemoryQueue::Waiter& next)> decide);
  void RefuseAll(const absl::Status& status) { queue_.RefuseAll(status); }

  // The bytes that all permits hold.
  uint64_t bytes() const { return queue_.bytes(); }
  size_t waiting() const { return queue_.waiting(); }

 private:
  struct Arrival {
    absl::Duration at;
    base::MemoryQueue::Place place;
  };

  base::MemoryQueue queue_;
  const base::ClientMemory* const clients_;
  const base::Clock* const clock_;
  const absl::Duration timeout_;
  std::list<Arrival> arrivals_;  // of the waiters, oldest first
  absl::Duration stalled_since_;
  int64_t least_unread_ = INT64_MAX;  // since the last grant; it only falls, so each wait ends
};

}  // namespace etcdd::server
