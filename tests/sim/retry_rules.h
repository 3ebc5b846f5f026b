#pragma once

// When a client library sends a call again, without telling its application. The rules are those
// of etcd's Go client 3.7, of jetcd 0.8.5, and of gRPC below both. A client of the JSON gateway
// repeats nothing. They share no code with the server, whose answers they are to check.
//
// Pure functions.

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "tests/sim/history.h"

namespace etcdd::sim {

// What the library counts over the attempts of one call.
struct RetryCount {
  int by_library = 0;
  bool was_transparent = false;  // the last retry
};

struct RetryStep {
  Retry kind = Retry::kNone;
  absl::Duration pause = absl::ZeroDuration();
};

// What follows an attempt that has failed before its first message and before its deadline.
// Counts the retry.
RetryStep NextRetry(const Operation& attempt, const absl::Status& status, RetryCount* count);

// Whether the library repeats this call even if it may have taken effect. All other calls must take
// effect at most once.
bool IsDeclaredIdempotent(const Operation& attempt);

// What gRPC reports when the server's process ends.
inline absl::Status BrokenConnection() {
  return absl::UnavailableError("error reading from server: EOF");
}

}  // namespace etcdd::sim
