#include "server/consensus/write_window.h"

#include "absl/time/time.h"
#include "gtest/gtest.h"

namespace etcdd::consensus {
namespace {

TEST(WriteWindowTest, OnlyItsOwnAppliedWritesOpenIt) {
  WriteWindow window(1000);
  window.Add(1, 999, {});
  ASSERT_TRUE(window.IsOpen({}));
  window.Add(2, 500, {});
  window.OnApplied({77});
  EXPECT_FALSE(window.IsOpen({}));
  window.OnApplied({1});
  EXPECT_TRUE(window.IsOpen({}));
  EXPECT_EQ(window.bytes(), 500U);
}

TEST(WriteWindowTest, LostWritesCountUntilALaterOneIsApplied) {
  WriteWindow window(1000);
  window.Add(1, 1000, {});
  EXPECT_FALSE(window.IsOpen(absl::Milliseconds(500)));
  const absl::Duration later = absl::Seconds(2);
  ASSERT_TRUE(window.IsOpen(later));
  window.Add(2, 1, later);
  EXPECT_FALSE(window.IsOpen(later));
  window.OnApplied({2});
  EXPECT_EQ(window.bytes(), 0U);
}

TEST(WriteWindowTest, SmallWritesPassUntilTheyWouldKeepALargeOneWaiting) {
  WriteWindow window(32 << 20);
  EXPECT_TRUE(window.TakeAllowance(10 << 10));
  EXPECT_FALSE(window.TakeAllowance(10 << 10));
  window.Add(1, 1000, {});
  EXPECT_TRUE(window.TakeAllowance(10 << 10));
}

TEST(WriteWindowTest, AMemberThatAppliesNothingForgetsOldWrites) {
  WriteWindow window(1000);
  window.Add(1, 1000, {});
  window.Add(2, 1, absl::Minutes(2));
  window.OnTick(absl::Minutes(2));
  EXPECT_EQ(window.bytes(), 1U);
}

}  // namespace
}  // namespace etcdd::consensus
