#include "server/http/base64.h"

#include "absl/strings/escaping.h"

namespace etcdd::http {

std::optional<std::string> DecodeBase64(std::string_view text) {
  const auto has = [text](char c) { return text.find(c) != text.npos; };
  // Abseil skips all white space and takes a dot for padding; Go does neither.
  for (const char c : {' ', '\t', '\v', '\f', '.', '\0'}) {
    if (has(c)) return std::nullopt;
  }
  const absl::string_view digits(text.data(), text.size());
  std::string bytes;
  const bool decoded = has('-') || has('_') ? absl::WebSafeBase64Unescape(digits, &bytes)
                                            : absl::Base64Unescape(digits, &bytes);
  // Go decides by the length of the text, line ends included, whether it must be padded.
  const bool needs_padding = text.size() % 4 == 0 && bytes.size() % 3 != 0;
  if (!decoded || has('=') != needs_padding) return std::nullopt;
  return bytes;
}

}  // namespace etcdd::http
