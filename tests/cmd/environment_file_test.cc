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

TEST(EnvironmentFile, ACommentWhoseBackslashHidesASettingIsRefused) {
  const char* const text = "A=1\n# B=2,\\\nETCD_C=3";
  EXPECT_THAT(std::string(ParseEnvironmentFile(text).status().message()),
              ::testing::HasSubstr("line 2"));
  EXPECT_EQ(InstalledVariables(text)["ETCD_C"], "3");
}

TEST(EnvironmentFile, ABackslashThatEverySystemdReadsAlikeIsAccepted) {
  for (const char* text :
       {"# B=2\\\\\nETCD_C=3", "# B=2,\\\r\nETCD_C=3", "#B=1,\\\n# 2,\\\n# 3\nETCD_C=3",
        "# B\\\n\nETCD_C=3", "# B\\ \nETCD_C=3", "ETCD_C=3\n# B\\", "ETCD_C=3\n; B\\\n",
        "#ETCD_B=a=1,\\\n  b=2\nETCD_C=3", "# B\\\nETCD_C=2\nETCD_C=3"}) {
    EXPECT_EQ(ParseEnvironmentFile(text).value_or(Variables())["ETCD_C"], "3") << text;
  }
}

TEST(ClientFile, ValuesAreThoseOfAShell) {
  for (const char* text :
       {"export ETCDCTL_A=a,b", "ETCDCTL_A='a',\"b\" # c\r\nexport ETCDCTL_A",
        "\uFEFFETCDCTL_A=a,b", "#!/bin/sh\nset -a\nexport PATH=$PATH:~\nexport B=1 ETCDCTL_A=a,b",
        "export\tETCDCTL_A=a,b", "ETCDCTL_A=a,\\\nb", "export ETCDCTL_A=\"a,\\\nb\"",
        "# a\\\nexport ETCDCTL_A=a,b", ". /etc/profile\nETCDCTL_A=a,b\necho \"at $ETCDCTL_A\"",
        "ETCDCTL_B=1\nunset ETCDCTL_B\nETCDCTL_A=a,b\nalias e='ETCDCTL_API=3 etcdctl'",
        "if [ -t 0 ]; then\n  PS1=x\nfi\nf() { echo; }\nETCDCTL_A=a,b"}) {
    EXPECT_EQ(ParseClientFile(text, "").value_or(Variables()), (Variables{{"ETCDCTL_A", "a,b"}}))
        << text;
  }
  EXPECT_EQ(*ParseClientFile("ETCDCTL_A=$etcdctl_folder/a#'$b'", "/c d"),
            (Variables{{"ETCDCTL_A", "/c d/a#$b"}}));
}

TEST(ClientFile, AFileForSystemdKeepsItsValues) {
  for (const char* password :
       {"a&b", "a~b", "~a", "a;b", "a b", "it's", "a$b", "(a)", "a|<b>", "$ecret"}) {
    const std::string user = std::string("root:") + password;
    EXPECT_EQ(ParseClientFile("; a comment\nETCDCTL_USER=" + user, "").value_or(Variables()),
              (Variables{{"ETCDCTL_USER", user}}));
  }
  for (const char* text : {"ETCDCTL_A = a, b", "ETCDCTL_A=a,\\\n b\r\n"}) {
    EXPECT_EQ(ParseClientFile(text, "").value_or(Variables()), (Variables{{"ETCDCTL_A", "a, b"}}));
  }
}

TEST(ClientFile, WhatOnlyAShellKnowsIsRefusedWithItsLine) {
  for (const char* text :
       {"\nETCDCTL_A=$B", "\nETCDCTL_A=\"$(b)\"", "set -a\nETCDCTL_A=a, b", "\nETCDCTL_A='a",
        "\nETCDCTL_A=~/a", "ETCDCTL_A=a\n. other.env", "if true; then\nETCDCTL_A=a\nfi",
        "ETCDCTL_A=a\nB=1; . other.env", "\nETCDCTL_USER=root:$PASSWORD", "\n: ${ETCDCTL_A:=a}",
        "\nETCDCTL_PASSWORD=$(cat a)", "\n[ -e a ] && ETCDCTL_A=a", "\n#\\\nETCDCTL_A=a",
        "\nETCDCTL_A=a; export ETCDCTL_A", "secret=a\nETCDCTL_USER=root:$secret",
        "set -a\nETCDCTL_USER=root:$secret"}) {
    EXPECT_THAT(std::string(ParseClientFile(text, "").status().message()),
                ::testing::HasSubstr("line 2"))
        << text;
  }
}

TEST(ClientFile, AChangeThatAShellMaySkipIsRefused) {
  for (const char* text :
       {"function f {\nexport ETCDCTL_A=b\n}", "f()\n{\nETCDCTL_A=b\n}", "(\nETCDCTL_A=b\n)",
        "[ -e a ] &&\nETCDCTL_A=b", "[ -e a ] || # c\n\nETCDCTL_A=b", "a && \\\nETCDCTL_A=b",
        ": <<'OLD'\nETCDCTL_A=b\nOLD", "cat <<E\nit's\nETCDCTL_A=b\nE", "return\nETCDCTL_A=b",
        "a || exit; unset ETCDCTL_A", "if a; then b; ETCDCTL_A=b; fi", "(a; ETCDCTL_A=b; c)",
        "for a in b\ndo\nETCDCTL_A=b\ndone", "echo ${ETCDCTL_B:=b}", "source <(cat other)",
        "if ETCDCTL_A=b; then echo; fi"}) {
    EXPECT_FALSE(ParseClientFile(std::string("export ETCDCTL_A=a\n") + text, "").ok()) << text;
  }
}

TEST(ClientFile, HarmlessLinesAreAccepted) {
  for (const char* text :
       {"export ETCDCTL_A=b # c \\\nexport ETCDCTL_A=a", "ETCDCTL_A=b # c \\\nETCDCTL_A=a",
        "ETCDCTL_A=a\nexport B \\\n ETCDCTL_A", "ETCDCTL_A=a; B=1\nexport ETCDCTL_A;",
        "export ETCDCTL_A=a\necho \"ETCDCTL_A is set; return\"", "for the tests\nETCDCTL_A=a",
        "export ETCDCTL_A=a\nsource <(etcdctl completion bash)", "B=(\nETCDCTL_A=a",
        "export ETCDCTL_A=a\nexport OS=$(. /etc/os-release && echo $ID)",
        "export B=$(command -v vi || exit)\nexport ETCDCTL_A=a",
        "ETCDCTL_A=a\nB=the old cluster (source of the data)",
        "ETCDCTL_A=a\n[ -t 0 ] || return\nexport ETCDCTL_A", "; it's\nexport ETCDCTL_A=a\r\n",
        "B=$(c -- \"$(d \"${E:-$0}\")\"; f)\nfunction g {\n h\n}\nexport ETCDCTL_A=a"}) {
    EXPECT_EQ(ParseClientFile(text, "").value_or(Variables()), (Variables{{"ETCDCTL_A", "a"}}))
        << text;
  }
}

TEST(EnvironmentFile, AnythingButCommentsAndZeroBytesMayBeASetting) {
  EXPECT_TRUE(HasOnlyComments(std::string("# A=1\n\n ; B\r\n\0\0", 15)));
  for (const char* text : {"A=1", "# A\nB", "A='open"}) EXPECT_FALSE(HasOnlyComments(text)) << text;
}

TEST(EnvironmentFile, Utf16IsRefused) {
  EXPECT_THAT(std::string(ParseEnvironmentFile(std::string("A\0=\0b\0", 6)).status().message()),
              ::testing::HasSubstr("UTF-8"));
}

}  // namespace
}  // namespace etcdd::utl
