// Which error a write gets when its result is not known.

#include "server/base/write_answer.h"

#include "absl/status/status.h"
#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "server/base/retry_elsewhere.h"

namespace etcdd::base {
namespace {

TEST(WriteAnswerTest, TheAnswerFollowsFromWhetherTheWriteWasSent) {
  const absl::Status timeout = ApiError(ErrorId::kTimeout);
  const absl::Status deadline = absl::DeadlineExceededError("context deadline exceeded");
  const absl::Status leader_failed = ApiError(ErrorId::kTimeoutDueToLeaderFail);
  const absl::Status connection_lost = ApiError(ErrorId::kTimeoutDueToConnectionLost);
  const absl::Status stopped = ApiError(ErrorId::kStopped);
  const struct {
    absl::Status cause, if_sent, if_unsent;
  } rows[] = {{timeout, timeout, deadline},
              {leader_failed, leader_failed, deadline},
              {connection_lost, connection_lost, deadline},
              {stopped, stopped, stopped}};
  for (const auto& row : rows) {
    EXPECT_EQ(AnswerForWrite(WriteState::kSent, row.cause), row.if_sent);
    EXPECT_EQ(AnswerForWrite(WriteState::kUnsent, row.cause), row.if_unsent);
  }
}

TEST(WriteAnswerTest, ErrorsThatClientsRepeatAreOnlyForUnsentWrites) {
  for (const absl::Status& cause :
       {absl::CancelledError("context canceled"), ApiError(ErrorId::kDeadlineExceeded),
        RetryElsewhere(), ApiError(ErrorId::kNotSupportedForLearner),
        ApiError(ErrorId::kInvalidAuthToken), ApiError(ErrorId::kAuthOldRevision),
        ApiError(ErrorId::kUserEmpty)}) {
    EXPECT_EQ(AnswerForWrite(WriteState::kSent, cause), ApiError(ErrorId::kTimeout)) << cause;
    EXPECT_EQ(AnswerForWrite(WriteState::kUnsent, cause), cause);
  }
}

}  // namespace
}  // namespace etcdd::base
