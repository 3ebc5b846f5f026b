#include "server/base/text/utf8.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <string_view>

namespace etcdd::base {
namespace {

TEST(Utf8, EveryCodePointIsReadAsItWasWritten) {
  for (uint32_t written = 0; written <= 0x10ffff; ++written) {
    if (written >= 0xd800 && written < 0xe000) continue;
    std::string text;
    AppendUtf8(written, &text);
    uint32_t read = 0;
    ASSERT_EQ(Utf8Length(text + "x", &read), text.size()) << written;
    ASSERT_EQ(read, written);
    ASSERT_EQ(Utf8Length(std::string_view(text).substr(0, text.size() - 1)), 0u) << written;
  }
}

TEST(Utf8, NotEveryByteBeginsACharacter) {
  constexpr std::string_view kWrong[] = {
      "\x80",              // goes on with nothing
      "\xc0\x80",          // overlong
      "\xe0\x9f\xbf",      // overlong
      "\xf0\x8f\xbf\xbf",  // overlong
      "\xed\xa0\x80",      // a surrogate
      "\xf4\x90\x80\x80",  // beyond U+10FFFF
      "\xff",
      "\xc3(",
  };
  for (const std::string_view text : kWrong) {
    EXPECT_EQ(Utf8Length(text), 0u) << text;
    EXPECT_FALSE(IsUtf8(std::string("ok ") + std::string(text)));
  }
  EXPECT_TRUE(IsUtf8("3.5.0 \xc3\xa9\xe2\x82\xac"));
  EXPECT_TRUE(IsUtf8(""));
}

}  // namespace
}  // namespace etcdd::base
