#pragma once

// Chooses the error for a write whose result is not known. Clients repeat a write by themselves
// after some errors, so those are only for a write that was never sent (ADR 0038).
//
// Thread-safe.

#include "absl/status/status.h"
#include "server/base/api_error.h"
#include "server/base/retry_elsewhere.h"

namespace etcdd::base {

enum class WriteState {
  kUnsent,  // it has never left this member's queues, and never will
  kSent,    // raft or another member has it, so it may take effect at any time
};

// etcd's Go client repeats any call after each of these errors (its retry_interceptor.go), and
// jetcd after those about the login.
inline bool MakesClientsRepeat(const absl::Status& status) {
  return absl::IsCancelled(status) || absl::IsDeadlineExceeded(status) ||
         IsRetryElsewhere(status) || IsApiError(status, ErrorId::kNotSupportedForLearner) ||
         absl::IsUnauthenticated(status) || IsApiError(status, ErrorId::kAuthOldRevision) ||
         IsApiError(status, ErrorId::kUserEmpty);
}

// `cause` is why the wait for the result has ended. As in etcd, a timeout is `request timed out`
// for a write that was sent, and DeadlineExceeded for one that was not (SRV-021, SRV-023).
inline absl::Status AnswerForWrite(WriteState state, const absl::Status& cause) {
  if (state == WriteState::kSent) {
    return MakesClientsRepeat(cause) ? ApiError(ErrorId::kTimeout) : cause;
  }
  const bool is_timeout = IsApiError(cause, ErrorId::kTimeout) ||
                          IsApiError(cause, ErrorId::kTimeoutDueToLeaderFail) ||
                          IsApiError(cause, ErrorId::kTimeoutDueToConnectionLost);
  return is_timeout ? absl::DeadlineExceededError("context deadline exceeded") : cause;
}

// The answer when a unary call's own deadline passes here. That can be a moment before it passes at
// the client, and the Go client would use that moment to repeat a write.
inline absl::Status AnswerAtDeadline(bool is_go_client) {
  const absl::Status cause = absl::DeadlineExceededError("context deadline exceeded");
  return is_go_client ? AnswerForWrite(WriteState::kSent, cause) : cause;
}

}  // namespace etcdd::base
