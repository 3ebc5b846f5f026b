#pragma once

// Says how long a member that cannot serve holds a call of etcd's Go client before it sends that
// client away.
//
// The client tries a call 100 times, with hardly a pause. With other endpoints it should leave at
// once. Without one, its tries must last until its deadline, as they do with etcd. So the first try
// does not wait, and each later one waits for a part of the time since the first.
//
// The client does not number its tries. The same request with the same deadline counts as the same
// call. A mistake changes only the length of a wait.
//
// Confined to the loop.

#include <cstddef>
#include <map>
#include <utility>

#include "absl/time/time.h"

namespace etcdd::rpc {

class RetryPacer {
 public:
  // More calls are not remembered, and each of their tries waits for kUnknownTryWait.
  static constexpr size_t kCallsMax = 16384;
  // With this wait, the 100 tries last 27 s.
  static constexpr absl::Duration kUnknownTryWait = absl::Milliseconds(250);

  // `wait_max`: for how long etcd holds one try.
  explicit RetryPacer(absl::Duration wait_max) : wait_max_(wait_max) {}

  // The wait of a try that arrives now. `request_hash` covers connection, method and message.
  absl::Duration WaitOf(size_t request_hash, absl::Duration deadline, absl::Duration now);

 private:
  struct Tries {
    absl::Duration first_at;
    absl::Duration forget_at;
  };

  const absl::Duration wait_max_;
  std::map<std::pair<size_t, absl::Duration>, Tries> calls_;  // by hash and first deadline
  absl::Duration next_cleanup_at_ = -absl::InfiniteDuration();
};

}  // namespace etcdd::rpc
