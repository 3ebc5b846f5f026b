#include "server/base/log/repeated_lines.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace etcdd::base {
namespace {

constexpr absl::Duration kInterval = RepeatedLines::kInterval;

TEST(RepeatedLines, TheFirstIsWrittenAtOnceAndThenOneInEachInterval) {
  RepeatedLines lines;
  absl::Duration now = absl::Hours(5);
  EXPECT_EQ(lines.Note("a", now), 1u);
  for (int i = 1; i < 10; ++i) EXPECT_EQ(lines.Note("a", now + kInterval * i / 10), 0u);
  EXPECT_EQ(lines.Note("a", now + kInterval), 10u) << "those left out count";
  EXPECT_EQ(lines.Note("a", now + kInterval * 3), 1u);
}

TEST(RepeatedLines, NamesDoNotHideEachOther) {
  RepeatedLines lines;
  EXPECT_EQ(lines.Note("a", absl::ZeroDuration()), 1u);
  EXPECT_EQ(lines.Note("b", absl::ZeroDuration()), 1u);
  EXPECT_EQ(lines.Note("a", absl::ZeroDuration()), 0u);
}

TEST(RepeatedLines, NamesWithoutEndShareALineUntilOthersAreQuiet) {
  RepeatedLines lines;
  uint64_t written = 0;
  for (uint64_t i = 0; i < 2 * RepeatedLines::kNamesMax; ++i) {
    if (lines.Note(absl::StrCat(i), absl::ZeroDuration()) > 0) ++written;
    EXPECT_EQ(lines.Note("0", absl::ZeroDuration()), 0u);
  }
  EXPECT_EQ(written, RepeatedLines::kNamesMax + 1);
  EXPECT_EQ(lines.Note("later", 2 * kInterval), 1u);
  EXPECT_EQ(lines.Note("another", 2 * kInterval), 1u);
}

}  // namespace
}  // namespace etcdd::base
