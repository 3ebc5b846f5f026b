// "%2F" for a byte, as in URLs and in gRPC's messages. Thread-safe.
#pragma once

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"

namespace etcdd::base {

// Whether `text` has only letters, digits and `marks`. `Text` is a string of either library.
template <typename Text>
bool IsMadeOf(const Text& text, std::string_view marks) {
  return std::all_of(text.begin(), text.end(), [marks](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || marks.find(c) != marks.npos;
  });
}

// Escapes each byte for which `is_kept(char)` is false.
template <typename IsKept>
std::string PercentEncode(std::string_view text, IsKept is_kept) {
  constexpr std::string_view kDigits = "0123456789ABCDEF";
  std::string out;
  out.reserve(text.size());
  for (const char c : text) {
    const auto byte = static_cast<uint8_t>(c);
    if (is_kept(c)) {
      out.push_back(c);
    } else {
      out.append({'%', kDigits[byte / 16], kDigits[byte % 16]});
    }
  }
  return out;
}

// Takes an escape off the front of `text`, and returns its byte; nullopt when none is there.
inline std::optional<char> TakePercentEscape(std::string_view* text) {
  if (text->size() < 3 || text->front() != '%') return std::nullopt;
  uint8_t byte = 0;
  const char* const end = text->data() + 3;
  if (std::from_chars(text->data() + 1, end, byte, 16).ptr != end) return std::nullopt;
  text->remove_prefix(3);
  return static_cast<char>(byte);
}

// Two hexadecimal digits follow each percent sign. `Text` is a string view of either library.
template <typename Text>
bool HasWholeEscapes(Text text) {
  for (size_t at = text.find('%'); at != Text::npos; at = text.find('%', at + 1)) {
    std::string_view rest(text.data() + at, text.size() - at);
    if (!TakePercentEscape(&rest).has_value()) return false;
  }
  return true;
}

// Nothing if a '%' begins no escape.
inline std::optional<std::string> PercentDecode(std::string_view text) {
  std::string plain;
  while (!text.empty()) {
    const std::optional<char> escaped = TakePercentEscape(&text);
    if (!escaped.has_value() && text.front() == '%') return std::nullopt;
    plain.push_back(escaped.has_value() ? *escaped : text.front());
    if (!escaped.has_value()) text.remove_prefix(1);
  }
  return plain;
}

}  // namespace etcdd::base
