#include "server/daemon/start_line.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

namespace etcdd::server {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

std::string LinesOfQuota(int64_t configured_bytes) {
  ::testing::internal::CaptureStderr();
  LogQuota(configured_bytes);
  return ::testing::internal::GetCapturedStderr();
}

TEST(StartLine, QuotaIsLoggedAsEtcdDoes) {
  EXPECT_THAT(LinesOfQuota(0),
              HasSubstr("\"msg\":\"enabled backend quota with default value\",\"quota-name\":"
                        "\"v3-applier\",\"quota-size-bytes\":2147483648,\"quota-size\":"
                        "\"2.1 GB\"}"));
  EXPECT_THAT(LinesOfQuota(-1), HasSubstr("\"msg\":\"disabled backend quota\",\"quota-name\":"
                                          "\"v3-applier\",\"quota-size-bytes\":-1}"));
  EXPECT_THAT(LinesOfQuota(500), HasSubstr("\"quota-size\":\"500 B\"}"));
}

TEST(StartLine, AQuotaAboveEightGibibytesIsWarnedOf) {
  const int64_t eight_gib = int64_t{8} << 30;
  EXPECT_THAT(LinesOfQuota(eight_gib),
              AllOf(HasSubstr("\"msg\":\"enabled backend quota\""), Not(HasSubstr("exceeds"))));
  EXPECT_THAT(LinesOfQuota(2 * eight_gib),
              AllOf(HasSubstr("\"level\":\"warn\""),
                    HasSubstr("\"msg\":\"quota exceeds the maximum value\",\"quota-name\":"
                              "\"v3-applier\",\"quota-size-bytes\":17179869184,\"quota-size\":"
                              "\"17 GB\",\"quota-maximum-size-bytes\":8589934592,"
                              "\"quota-maximum-size\":\"8.6 GB\"}"),
                    HasSubstr("\"msg\":\"enabled backend quota\"")));
}

}  // namespace
}  // namespace etcdd::server
