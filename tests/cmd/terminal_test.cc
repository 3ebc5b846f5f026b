#include "cmd/etcddutl/terminal.h"

#include "gtest/gtest.h"

namespace etcdd::utl {
namespace {

TEST(Terminal, NoTextSteersATerminal) {
  EXPECT_EQ(ForTerminal("a/ü b"), "a/ü b");
  EXPECT_EQ(ForTerminal("\x1b[2J\n\x7f"), R"(\x1b[2J\x0a\x7f)");
  EXPECT_EQ(ForTerminal("\xc2\x9b|\xe2\x80\xae|\xff"), R"(\xc2\x9b|\xe2\x80\xae|\xff)");
  EXPECT_EQ(ForTerminal("\xd8\x9c"), R"(\xd8\x9c)");  // the Arabic letter mark
  EXPECT_EQ(ForTerminal(R"(\x1b)"), R"(\\x1b)");
}

TEST(Terminal, AnyTextIsAJsonString) {
  EXPECT_EQ(JsonText("\"\\\n\x7f\xc2\x9b\xff"), "\"\\\"\\\\\\n\\u007f\\u009b\xef\xbf\xbd\"");
  EXPECT_EQ(JsonBytes("\xff"), R"("/w==")");
}

TEST(Terminal, NumbersHaveGroupsOfThree) {
  EXPECT_EQ(GroupedNumber(999), "999");
  EXPECT_EQ(GroupedNumber(100'000), "100,000");
  EXPECT_EQ(GroupedNumber(1'234'567), "1,234,567");
}

}  // namespace
}  // namespace etcdd::utl
