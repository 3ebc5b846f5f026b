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

TEST(EnvironmentFile, ACommentThatEndsInABackslashIsRefused) {
  EXPECT_THAT(std::string(ParseEnvironmentFile("A=1\n# B=2,\\\r\nC=3").status().message()),
              ::testing::HasSubstr("line 2"));
  EXPECT_TRUE(ParseEnvironmentFile("# B=2\\\\\nC=3").ok());
}

TEST(ClientFile, ValuesAreThoseOfAShell) {
  for (const char* text :
       {"export ETCDCTL_A=a,b", "ETCDCTL_A='a',\"b\" # c\r\nexport ETCDCTL_A",
        "\uFEFFETCDCTL_A=a,b", "#!/bin/sh\nset -a\nexport PATH=$PATH:~\nexport B=1 ETCDCTL_A=a,b",
        "export\tETCDCTL_A=a,b"}) {
    EXPECT_EQ(ParseClientFile(text, "").value_or(Variables()), (Variables{{"ETCDCTL_A", "a,b"}}))
        << text;
  }
  EXPECT_EQ(*ParseClientFile("ETCDCTL_A=$etcdctl_folder/a#'$b'", "/c d"),
            (Variables{{"ETCDCTL_A", "/c d/a#$b"}}));
}

TEST(ClientFile, WhatOnlyAShellKnowsIsRefusedWithItsLine) {
  for (const char* line :
       {"ETCDCTL_A=$B", "ETCDCTL_A=\"$(b)\"", "ETCDCTL_A=a, b", "ETCDCTL_A=a,\\", "ETCDCTL_A='a",
        "ETCDCTL_A=~/a", "unset ETCDCTL_A", ". other.env", "if true; then", "B=1; . other.env"}) {
    EXPECT_THAT(std::string(ParseClientFile(std::string("\n") + line, "").status().message()),
                ::testing::HasSubstr("line 2"))
        << line;
  }
}

TEST(EnvironmentFile, Utf16IsRefused) {
  EXPECT_THAT(std::string(ParseEnvironmentFile(std::string("A\0=\0b\0", 6)).status().message()),
              ::testing::HasSubstr("UTF-8"));
}

}  // namespace
}  // namespace etcdd::utl
