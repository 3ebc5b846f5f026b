// The audit log tells refusals and open results from other errors.

#include "server/rpc/audit/error_kind.h"

#include "absl/status/status.h"
#include "gtest/gtest.h"
#include "server/base/api_error.h"

namespace etcdd::audit {
namespace {

using base::ApiError;
using base::ErrorId;

TEST(ErrorKindTest, ALockKeepsTheKindAlthoughItChangesTheCode) {
  const absl::Status denied = ApiError(ErrorId::kPermissionDenied);
  EXPECT_EQ(KindOfError(denied), ErrorKind::kRefusal);
  EXPECT_EQ(KindOfError(absl::UnknownError(denied.message())), ErrorKind::kRefusal);
  EXPECT_EQ(KindOfError(ApiError(ErrorId::kEmptyKey)), ErrorKind::kOther);
}

TEST(ErrorKindTest, EveryTimeoutLeavesTheResultOpen) {
  for (const ErrorId id :
       {ErrorId::kTimeout, ErrorId::kTimeoutDueToLeaderFail, ErrorId::kTimeoutDueToConnectionLost,
        ErrorId::kTimeoutWaitAppliedIndex}) {
    EXPECT_EQ(KindOfError(ApiError(id)), ErrorKind::kNoResult);
  }
}

}  // namespace
}  // namespace etcdd::audit
