#include "cmd/etcddutl/environment_file.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <utility>
#include <vector>

namespace etcdd::utl {
namespace {

using Variables = std::map<std::string, std::string>;

TEST(EnvironmentFile, ValuesAreThoseOfSystemd) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"A=s3://b/p?region=r&style=path", "s3://b/p?region=r&style=path"},
      {"A=$(id) `id` $HOME ~", "$(id) `id` $HOME ~"},
      {"  A \t= b  c \t\r\n", "b  c"},
      {"A=b # no comment", "b # no comment"},
      {"# A=1\n; A='2\nno assignment\nA=3\n#A=4", "3"},
      {"A=1\nA=2", "2"},
      {"A=\n", ""},
      {"A=b,\\\n  c", "b,  c"},
      {R"(A=b\\\x\ )", R"(b\x )"},
      {R"(A=b"c" 'd)", R"(b"c" 'd)"},
      {"A=' b\\\n\"'", " b\\\n\""},
      {"A=\"b\\\nc\\\"\\$\\n' \"  \n", "bc\"$\\n' "},
      {R"(A="b" 'c' d"e")", R"(bcd"e")"},
  };
  for (const auto& [text, value] : cases) {
    EXPECT_EQ(ParseEnvironmentFile(text).value_or(Variables()), (Variables{{"A", value}})) << text;
  }
}

TEST(EnvironmentFile, ExportIsPartOfTheName) {
  EXPECT_EQ(*ParseEnvironmentFile("export A=1\nB=2"), (Variables{{"export A", "1"}, {"B", "2"}}));
}

TEST(EnvironmentFile, AnOpenQuoteIsRefusedWithoutShowingTheValue) {
  EXPECT_EQ(ParseEnvironmentFile("A=\"secret\nB=2\n").status().message(),
            "close the quote in the value of A");
}

TEST(EnvironmentFile, Utf16IsRefused) {
  EXPECT_THAT(std::string(ParseEnvironmentFile(std::string("A\0=\0b\0", 6)).status().message()),
              ::testing::HasSubstr("UTF-8"));
}

}  // namespace
}  // namespace etcdd::utl
