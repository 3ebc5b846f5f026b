#include "server/base/log/log_sampler.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <string>
#include <string_view>

namespace etcdd::base {
namespace {

class LogSamplerTest : public ::testing::Test {
 protected:
  size_t Written(size_t lines, LogLevel level, std::string_view msg) {
    size_t written = 0;
    for (size_t i = 0; i < lines; ++i) written += sampler_.Admit(level, msg, now_) ? 1U : 0U;
    return written;
  }

  LogSampler sampler_;
  absl::Duration now_;
};

TEST_F(LogSamplerTest, EachSecondHasAHundredLinesAndThenEveryHundredth) {
  EXPECT_EQ(Written(100, LogLevel::kWarn, "a"), 100U);
  now_ += absl::Milliseconds(999);
  EXPECT_EQ(Written(99, LogLevel::kWarn, "a"), 0U);
  EXPECT_EQ(Written(101, LogLevel::kWarn, "a"), 2U);
  now_ += absl::Milliseconds(1);
  EXPECT_EQ(Written(1000, LogLevel::kWarn, "a"), 109U);
}

TEST_F(LogSamplerTest, AFloodHidesNoOtherLine) {
  EXPECT_EQ(Written(150, LogLevel::kWarn, "a"), 100U);
  EXPECT_EQ(Written(1, LogLevel::kWarn, "b"), 1U);
  EXPECT_EQ(Written(1, LogLevel::kError, "a"), 1U);
  EXPECT_EQ(Written(150, LogLevel::kPanic, "a"), 150U);
}

TEST_F(LogSamplerTest, TooManyMessagesShareOneCount) {
  size_t written = 0;
  for (size_t i = 0; i < LogSampler::kMessagesMax + 1000; ++i) {
    written += Written(1, LogLevel::kInfo, std::to_string(i));
  }
  EXPECT_EQ(written, LogSampler::kMessagesMax + 109);
}

}  // namespace
}  // namespace etcdd::base
