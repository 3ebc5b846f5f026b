#include "tests/sim/retry_rules.h"

#include <utility>

namespace etcdd::sim {
namespace {

constexpr int kGoRetriesMax = 99;
constexpr absl::Duration kGoPause = absl::Milliseconds(25);
constexpr int kJetcdRetriesMax = 2;
constexpr absl::Duration kJetcdFirstPause = absl::Milliseconds(500);

constexpr char kTextNoAddress[] = "there is no address available";
constexpr char kTextNoConnection[] = "there is no connection available";
constexpr char kTextInvalidToken[] = "etcdserver: invalid auth token";
constexpr char kTextOldAuthRevision[] = "etcdserver: revision of auth store is old";
constexpr char kTextNoUser[] = "etcdserver: user name is empty";
constexpr char kTextLearner[] = "etcdserver: rpc not supported for learner";

bool GetsStream(const Operation& attempt) {
  return attempt.streamed || attempt.kind == OperationKind::kObserve;
}

bool IsSingleRange(const Operation& attempt) {
  const etcdserverpb::TxnRequest& txn = attempt.request;
  return attempt.kind == OperationKind::kKv && !attempt.streamed && txn.compare().empty() &&
         txn.failure().empty() && txn.success_size() == 1 && txn.success(0).has_request_range();
}

// The simulator has no HTTP/2, so this says when a member sends RST_STREAM(REFUSED_STREAM).
bool IsRefusedStream(const Operation& attempt, const absl::Status& status) {
  return absl::IsUnavailable(status) && status.message() == kTextNoConnection &&
         (attempt.from_jetcd || GetsStream(attempt));
}

// A client with a certificate has no token to renew.
Retry WithNewToken(const Operation& attempt) {
  return attempt.caller.login != nullptr ? Retry::kAfterLogin : Retry::kByLibrary;
}

// client/v3/retry_interceptor.go and retry.go; for a keepalive, KeepAliveOnce in lease.go.
Retry RetryOfGo(const Operation& attempt, const absl::Status& status) {
  if (GetsStream(attempt)) return Retry::kNone;
  const bool is_unavailable = absl::IsUnavailable(status);
  if (attempt.kind == OperationKind::kLeaseRenew) {
    return is_unavailable || absl::IsInternal(status) ? Retry::kByLibrary : Retry::kNone;
  }
  // Its own context is not over, so it takes these for the end of the attempt alone.
  if (absl::IsDeadlineExceeded(status) || absl::IsCancelled(status)) return Retry::kByLibrary;
  // It knows the errors about the caller by their text, whatever their code.
  const auto text = status.message();
  if (text == kTextInvalidToken || text == kTextOldAuthRevision) return WithNewToken(attempt);
  if (text == kTextNoUser && attempt.caller.login != nullptr) return Retry::kAfterLogin;
  if (absl::IsFailedPrecondition(status) && text == kTextLearner) return Retry::kByLibrary;
  const bool is_unsent = text == kTextNoAddress || text == kTextNoConnection;
  return is_unavailable && (is_unsent || IsDeclaredIdempotent(attempt)) ? Retry::kByLibrary
                                                                        : Retry::kNone;
}

// support/Errors.java and impl/Impl.java, without the option autoRetry.
Retry RetryOfJetcd(const Operation& attempt, const absl::Status& status) {
  using enum OperationKind;
  const OperationKind kind = attempt.kind;
  if (GetsStream(attempt) || kind == kLeaseRenew || kind == kAuthChange || kind == kLogin ||
      kind == kUserGet) {
    return Retry::kNone;
  }
  const bool has_no_identity = absl::IsUnauthenticated(status);
  const bool is_invalid =
      status.message() == kTextInvalidToken && (has_no_identity || absl::IsUnknown(status));
  const bool is_old = status.message() == kTextOldAuthRevision &&
                      (has_no_identity || absl::IsInvalidArgument(status));
  if (is_invalid || is_old) return WithNewToken(attempt);
  return absl::IsUnavailable(status) && IsDeclaredIdempotent(attempt) ? Retry::kByLibrary
                                                                      : Retry::kNone;
}

}  // namespace

bool IsDeclaredIdempotent(const Operation& attempt) {
  switch (attempt.kind) {
    case OperationKind::kKv:
      return IsSingleRange(attempt);
    case OperationKind::kLeaseGrant:
    case OperationKind::kLeaseRevoke:
    case OperationKind::kLeaseTimeToLive:
      return true;
    case OperationKind::kLeaseRenew:
    case OperationKind::kLeaseList:
    case OperationKind::kUserGet:
      return attempt.from_go_client;
    case OperationKind::kCompact:
    case OperationKind::kLock:
    case OperationKind::kUnlock:
      return attempt.from_jetcd;
    default:
      return false;
  }
}

RetryStep NextRetry(const Operation& attempt, const absl::Status& status, RetryCount* count) {
  if (!attempt.from_go_client && !attempt.from_jetcd) return {};
  // gRPC repeats a refused stream once for each attempt of the library (gRFC A6).
  if (!std::exchange(count->was_transparent, false) && IsRefusedStream(attempt, status)) {
    count->was_transparent = true;
    return {Retry::kTransparent};
  }
  const int number = ++count->by_library;
  if (attempt.from_jetcd) {
    if (number > kJetcdRetriesMax) return {};
    return {RetryOfJetcd(attempt, status), kJetcdFirstPause * (1 << (number - 1))};
  }
  if (number > kGoRetriesMax) return {};
  // It pauses after it has tried a quorum of its endpoints, here two of three.
  return {RetryOfGo(attempt, status), number % 2 == 0 ? kGoPause : absl::ZeroDuration()};
}

}  // namespace etcdd::sim
