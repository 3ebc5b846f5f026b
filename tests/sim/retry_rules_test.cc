#include "tests/sim/retry_rules.h"

#include "gtest/gtest.h"
#include "tests/sim/client.h"

namespace etcdd::sim {
namespace {

Operation FromGo(Operation operation) {
  operation.from_go_client = true;
  return operation;
}

Operation FromJetcd(Operation operation) {
  operation.from_jetcd = true;
  return operation;
}

Retry FirstRetry(const Operation& attempt, const absl::Status& status) {
  RetryCount count;
  return NextRetry(attempt, status, &count).kind;
}

int AttemptsOf(const Operation& attempt, const absl::Status& status) {
  RetryCount count;
  int attempts = 1;
  while (NextRetry(attempt, status, &count).kind != Retry::kNone) ++attempts;
  return attempts;
}

TEST(RetryRulesTest, EachLibraryRepeatsAPutAfterItsOwnErrors) {
  using enum Retry;
  const Operation login;
  Operation put = Client::Put("k", "v");
  put.caller = {"u", &login};
  const struct {
    absl::Status status;
    Retry go;
    Retry jetcd;
  } rows[] = {
      {absl::DeadlineExceededError("any"), kByLibrary, kNone},
      {absl::CancelledError("any"), kByLibrary, kNone},
      {absl::UnavailableError("there is no connection available"), kByLibrary, kTransparent},
      {absl::UnavailableError("there is no address available"), kByLibrary, kNone},
      {absl::UnavailableError("etcdserver: request timed out"), kNone, kNone},
      {absl::UnavailableError("etcdserver: no leader"), kNone, kNone},
      {BrokenConnection(), kNone, kNone},
      {absl::UnknownError("context deadline exceeded"), kNone, kNone},
      {absl::UnauthenticatedError("etcdserver: invalid auth token"), kAfterLogin, kAfterLogin},
      {absl::UnknownError("etcdserver: invalid auth token"), kAfterLogin, kAfterLogin},
      {absl::InvalidArgumentError("etcdserver: revision of auth store is old"), kAfterLogin,
       kAfterLogin},
      {absl::UnknownError("etcdserver: revision of auth store is old"), kAfterLogin, kNone},
      {absl::InvalidArgumentError("etcdserver: user name is empty"), kAfterLogin, kNone},
      {absl::PermissionDeniedError("etcdserver: permission denied"), kNone, kNone},
      {absl::FailedPreconditionError("etcdserver: rpc not supported for learner"), kByLibrary,
       kNone},
  };
  for (const auto& row : rows) {
    EXPECT_EQ(FirstRetry(FromGo(put), row.status), row.go) << row.status;
    EXPECT_EQ(FirstRetry(FromJetcd(put), row.status), row.jetcd) << row.status;
    EXPECT_EQ(FirstRetry(put, row.status), kNone) << row.status;
  }
}

TEST(RetryRulesTest, ARangeIsRepeatedAfterABrokenConnectionUpToTheLibrarysLimit) {
  Operation range = Client::Read("k", "", /*serializable=*/false);
  EXPECT_EQ(AttemptsOf(FromGo(range), BrokenConnection()), 100);
  EXPECT_EQ(AttemptsOf(FromJetcd(range), BrokenConnection()), 3);
  range.streamed = true;
  EXPECT_EQ(AttemptsOf(FromGo(range), BrokenConnection()), 1);
}

TEST(RetryRulesTest, GrpcRepeatsARefusedStreamOnceForEachAttemptOfTheLibrary) {
  const absl::Status refused = absl::UnavailableError("there is no connection available");
  EXPECT_EQ(AttemptsOf(FromJetcd(Client::Put("k", "v")), refused), 2);
  EXPECT_EQ(AttemptsOf(FromJetcd(Client::Read("k", "", /*serializable=*/false)), refused), 6);
}

}  // namespace
}  // namespace etcdd::sim
