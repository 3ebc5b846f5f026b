#include "server/config/weak_secrets.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "server/base/text/typed_text.h"
#include "server/base/text/utf8.h"

namespace etcdd::server {
namespace {

// Punctuation of ASCII, and Unicode's dashes, bullets and box drawing.
bool IsRulerMark(uint32_t c) {
  return c < 0x80 ? absl::ascii_ispunct(static_cast<unsigned char>(c)) : c >= 0x2010 && c < 0x2600;
}

// A byte is predictable if it continues "aa", "ab" or "ba", or ends three bytes that came earlier.
bool IsShortOrPredictable(std::string_view text) {
  constexpr size_t kUnpredictableBytesMin = 12;
  constexpr size_t kEnoughBesideAnyPadding = 24;
  size_t unpredictable = 2;
  std::set<std::string_view> seen;
  for (size_t i = 2; i < text.size(); ++i) {
    const int step = text[i] - text[i - 1];
    const bool continues = std::abs(step) <= 1 && step == text[i - 1] - text[i - 2];
    if (!continues && seen.insert(text.substr(i - 2, 3)).second) ++unpredictable;
    if (unpredictable == kEnoughBesideAnyPadding) return false;
  }
  return unpredictable < kUnpredictableBytesMin || 3 * unpredictable <= 2 * text.size();
}

bool IsWordOrNumber(std::string_view text) {
  constexpr size_t kWordBytesMax = 14;
  return text.size() <= kWordBytesMax && (std::ranges::all_of(text, absl::ascii_isdigit) ||
                                          std::ranges::all_of(text, absl::ascii_isupper) ||
                                          std::ranges::all_of(text.substr(1), absl::ascii_islower));
}

}  // namespace

bool IsRuler(std::string_view line) {
  constexpr size_t kMarksMax = 4;
  std::set<uint32_t> marks;
  while (!line.empty()) {
    uint32_t c = 0;
    const size_t length = base::Utf8Length(line, &c);
    if (length == 0) return false;
    if (c != ' ') marks.insert(c);
    line.remove_prefix(length);
  }
  return !marks.empty() && marks.size() <= kMarksMax && std::ranges::all_of(marks, IsRulerMark);
}

bool IsWeakSecret(std::string_view secret) {
  const std::string text = base::WithoutByteOrderMark(secret);
  const std::vector<std::string> words =
      absl::StrSplit(text, absl::ByAnyChar(" \t\r\n-_=*#.,:;/<>[]{}$\""), absl::SkipEmpty());
  return IsRuler(text) || IsShortOrPredictable(text) || std::ranges::all_of(words, IsWordOrNumber);
}

}  // namespace etcdd::server
