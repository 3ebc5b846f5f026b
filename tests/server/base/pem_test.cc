// What Go's encoding/pem makes of texts as people save them.

#include "server/base/text/pem.h"

#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gtest/gtest.h"

namespace etcdd::base {
namespace {

constexpr char kBlock[] =
    "-----BEGIN X-----\n"
    "YWJj\n"
    "ZGVmZw==\n"
    "-----END X-----\n";

// All blocks, as "label=bytes;".
std::string Decoded(std::string_view text) {
  std::string all;
  for (const PemBlock& block : DecodePem(text)) {
    absl::StrAppend(&all, block.label, "=", block.bytes, ";");
  }
  return all;
}

std::string Changed(const char* what, const char* into) {
  return absl::StrReplaceAll(kBlock, {{what, into}});
}

TEST(Pem, LinesOfABlockMayLookLikeThis) {
  for (const std::string& text : {
           std::string(kBlock),
           Changed("\n", "\r\n"),
           Changed("\n", " \t\n"),
           Changed("\nZ", "\n\n  Z"),
           Changed("YWJj\n", "YWJj"),
           Changed("YWJj", "Y\nW\nJj"),
           Changed("END X-----\n", "END X-----"),
           Changed("YWJj", "Proc-Type: 4,ENCRYPTED\nDEK-Info: DES-CBC,00\n\nYWJj"),
       }) {
    EXPECT_EQ(Decoded(text), "X=abcdefg;") << text;
  }
}

TEST(Pem, BlocksThatBreakARuleAreSkipped) {
  for (const std::string& text : {
           Changed("-----BEGIN", " -----BEGIN"),
           Changed("-----BEGIN", "\xef\xbb\xbf-----BEGIN"),
           Changed("-----BEGIN", "----BEGIN"),
           Changed("-----END", " -----END"),
           Changed("-----END X", "-----END Y"),
           Changed("-----END X-----", "-----END X------"),
           Changed("-----END X-----", "-----END X----- x"),
           Changed("BEGIN X-----", "BEGIN X----"),
           Changed("\n", "\r"),
           Changed("==", ""),
           Changed("==", "="),
           Changed("YWJj", "YW=="),
           Changed("YWJj", "YW-j"),
           Changed("YWJj", "YWJ."),
           std::string("-----BEGIN X-----\na: b\n-----END X-----\n"),
       }) {
    EXPECT_EQ(Decoded(text), "") << text;
    EXPECT_EQ(Decoded(absl::StrCat(text, "\n", kBlock)), "X=abcdefg;") << text;
  }
}

TEST(Pem, WhatStandsAroundBlocksIsSkipped) {
  const std::string begin_alone = "-----BEGIN X-----\nYWJj\n";
  EXPECT_EQ(Decoded(absl::StrCat("Subject: me\n", kBlock, "Subject: you\n\n", kBlock, "end")),
            "X=abcdefg;X=abcdefg;");
  EXPECT_EQ(Decoded(begin_alone + kBlock), "X=abcdefg;");
  EXPECT_EQ(Decoded(kBlock + begin_alone), "X=abcdefg;");
  EXPECT_EQ(Decoded("-----BEGIN -----\n-----END -----"), "=;");
  EXPECT_EQ(Decoded(""), "");
  EXPECT_EQ(Decoded("-----BEGIN X-----"), "");
  EXPECT_EQ(Decoded("\n-----END X-----"), "");
}

}  // namespace
}  // namespace etcdd::base
