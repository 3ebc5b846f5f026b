// Flags of subcommands, as etcd's read them.

#include "cmd/etcdd/command_flags.h"

#include <string>
#include <vector>

#include "gtest/gtest.h"

namespace etcdd::cmd {
namespace {

using Type = CommandFlag::Type;

constexpr CommandFlag kFlags[] = {
    {"words", Type::kStrings, "a,b", "some words"},
    {"name", Type::kString, "x", "a name"},
    {"none", Type::kString, "", "no name"},
    {"on", Type::kBool, "false", "a switch"},
    {"wait", Type::kDuration, "1m0s", "a time"},
    {"count", Type::kUint32, "4294967295", "a number"},
    {"ttl", Type::kInt, "0", "seconds"},
};

std::string Mistake(const std::vector<std::string>& arguments) {
  CommandFlags flags(kFlags);
  return std::string(flags.Parse(arguments).message());
}

TEST(CommandFlags, ValuesAndDefaults) {
  CommandFlags flags(kFlags);
  ASSERT_TRUE(flags
                  .Parse({"--name=y", "word", "--wait", "5s", "--on", "--words=c,d", "--words", "e",
                          "--ttl", "-3"})
                  .ok());
  EXPECT_EQ(flags.Text("name"), "y");
  EXPECT_EQ(flags.Duration("wait"), absl::Seconds(5));
  EXPECT_TRUE(flags.Bool("on"));
  EXPECT_EQ(flags.Texts("words"), (std::vector<std::string>{"c", "d", "e"}));
  EXPECT_EQ(flags.Int("ttl"), -3);
  EXPECT_EQ(flags.Int("count"), 4294967295);
  EXPECT_EQ(flags.Text("none"), "");
}

TEST(CommandFlags, MistakesHaveTheTextsOfGosLibrary) {
  EXPECT_EQ(Mistake({"--foo"}), "unknown flag: --foo");
  EXPECT_EQ(Mistake({"-x"}), "unknown shorthand flag: 'x' in -x");
  EXPECT_EQ(Mistake({"--name"}), "flag needs an argument: --name");
  EXPECT_EQ(Mistake({"--wait", "x"}),
            "invalid argument \"x\" for \"--wait\" flag: time: invalid duration \"x\"");
  EXPECT_EQ(Mistake({"--count", "-1"}),
            "invalid argument \"-1\" for \"--count\" flag: strconv.ParseUint: parsing \"-1\": "
            "invalid syntax");
  EXPECT_EQ(Mistake({"--on=maybe"}),
            "invalid argument \"maybe\" for \"--on\" flag: strconv.ParseBool: parsing \"maybe\": "
            "invalid syntax");
}

TEST(CommandFlags, Help) {
  CommandFlags flags(kFlags);
  ASSERT_TRUE(flags.Parse({"--help", "--foo"}).ok());
  EXPECT_TRUE(flags.help_wanted());
  EXPECT_EQ(flags.Help(),
            "      --count uint32    a number (default 4294967295)\n"
            "  -h, --help            help for start\n"
            "      --name string     a name (default \"x\")\n"
            "      --none string     no name\n"
            "      --on              a switch\n"
            "      --ttl int         seconds\n"
            "      --wait duration   a time (default 1m0s)\n"
            "      --words strings   some words (default [a,b])\n");
}

}  // namespace
}  // namespace etcdd::cmd
