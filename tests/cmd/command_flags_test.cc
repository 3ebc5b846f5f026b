// Flags of subcommands, as etcd's read them.

#include "cmd/etcdd/command_flags.h"

#include <string>
#include <vector>

#include "gtest/gtest.h"

namespace etcdd::cmd {
namespace {

struct CommandValues {
  std::vector<std::string> words;
  std::string name;
  std::string none;
  bool on = false;
  absl::Duration wait;
  uint32_t count = 0;
  int64_t ttl = 0;
};

CommandFlags FlagsInto(CommandValues& to) {
  return CommandFlags({
      {"words", &to.words, "a,b", "some words"},
      {"name", &to.name, "x", "a name"},
      {"none", &to.none, "", "no name"},
      {"on", &to.on, "false", "a switch"},
      {"wait", &to.wait, "1m0s", "a time"},
      {"count", &to.count, "4294967295", "a number"},
      {"ttl", &to.ttl, "0", "seconds"},
  });
}

std::string Mistake(const std::vector<std::string>& arguments) {
  CommandValues values;
  CommandFlags flags = FlagsInto(values);
  return std::string(flags.Parse(arguments).message());
}

TEST(CommandFlags, ValuesAndDefaults) {
  CommandValues values;
  CommandFlags flags = FlagsInto(values);
  EXPECT_EQ(values.words, (std::vector<std::string>{"a", "b"}));
  ASSERT_TRUE(flags
                  .Parse({"--name=y", "word", "--wait", "5s", "--on", "--words=c,d", "--words", "e",
                          "--ttl", "-3"})
                  .ok());
  EXPECT_EQ(values.name, "y");
  EXPECT_EQ(values.wait, absl::Seconds(5));
  EXPECT_TRUE(values.on);
  EXPECT_EQ(values.words, (std::vector<std::string>{"c", "d", "e"}));
  EXPECT_EQ(values.ttl, -3);
  EXPECT_EQ(values.count, 4294967295u);
  EXPECT_EQ(values.none, "");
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
  CommandValues values;
  CommandFlags flags = FlagsInto(values);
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
