#pragma once

// Runs the steps of accepted TLS handshakes off the loop. A signature with an RSA key takes up to
// several milliseconds and cannot be divided, so even one step per iteration delays every request.
//
// The order lets handshakes finish under overload. Those that the server has answered go first.
// The others go oldest first, unless the queue is so long that the oldest would time out halfway.
//
// Thread-safe.

#include <cstdint>
#include <map>
#include <memory>
#include <tuple>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "server/base/strand.h"
#include "server/base/threads/thread_pool.h"

namespace etcdd::net {

// The newest handshake goes first while the oldest was accepted more than this before it.
inline constexpr absl::Duration kHandshakeQueueTimeMax = absl::Seconds(2);

class HandshakeThreads {
 public:
  struct Step {
    absl::Duration accepted_at;
    bool answered = false;  // an earlier step has sent something
    base::Task work;        // runs on a thread, and owns what it uses
    base::Task done;        // runs on the loop afterwards
  };

  // The destructor waits for the steps that are running.
  explicit HandshakeThreads(int count) : pool_("etcdd-tls", {count}) {}

  // To cancel, destroy the result on `loop`. Then `done` does not run, nor does `work` if it has
  // not begun. This object and `loop` outlive the result.
  [[nodiscard]] std::shared_ptr<void> Run(base::Strand* loop, Step step);

 private:
  class Ticket;
  struct Place {
    bool unanswered = false;
    absl::Duration accepted_at;
    uint64_t number = 0;

    bool operator<(const Place& other) const {
      return std::tie(unanswered, accepted_at, number) <
             std::tie(other.unanswered, other.accepted_at, other.number);
    }
  };

  // Both remove a step from the queue, and return null if there is none.
  base::Task TakeNext();
  base::Task Take(const Place& place);

  absl::Mutex mu_;
  std::map<Place, base::Task> queue_ ABSL_GUARDED_BY(mu_);
  uint64_t steps_ ABSL_GUARDED_BY(mu_) = 0;  // only grows
  base::ThreadPool pool_;                    // last: its threads use the fields above
};

}  // namespace etcdd::net
