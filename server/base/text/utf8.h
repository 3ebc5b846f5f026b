#pragma once

// UTF-8 (RFC 3629): no overlong forms, no surrogates, at most U+10FFFF.
//
// Free functions, thread-safe.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace etcdd::base {

// Length of the character that `text` begins with; 0 when it begins with none. `code_point` is set
// when there is one.
size_t Utf8Length(std::string_view text, uint32_t* code_point = nullptr);

bool IsUtf8(std::string_view text);

// Controls, separators of lines, and marks that turn the direction of text.
inline bool UpsetsTerminals(uint32_t c) {
  return c < 0x20 || (c >= 0x7f && c < 0xa0) || c == 0x61c || c == 0x200e || c == 0x200f ||
         (c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
}

// Requires: a code point, not a surrogate.
void AppendUtf8(uint32_t code_point, std::string* out);

}  // namespace etcdd::base
