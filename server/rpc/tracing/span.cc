#include "server/rpc/tracing/span.h"

#include "absl/strings/str_format.h"
#include "server/base/text/utf8.h"

namespace etcdd::tracing {
namespace {

// Takes so many hex digits in lower case from the front.
bool TakeHex(size_t digits, std::string_view* text, uint64_t* number) {
  if (text->size() < digits) return false;
  *number = 0;
  for (const char c : text->substr(0, digits)) {
    const bool is_digit = c >= '0' && c <= '9';
    if (!is_digit && (c < 'a' || c > 'f')) return false;
    *number = *number << 4 | static_cast<uint64_t>(is_digit ? c - '0' : c - 'a' + 10);
  }
  text->remove_prefix(digits);
  return true;
}

bool TakeDash(std::string_view* text) {
  if (!text->starts_with('-')) return false;
  text->remove_prefix(1);
  return true;
}

}  // namespace

std::string AsText(std::string_view bytes) {
  constexpr size_t kCharacterBytesMax = 4;
  std::string text;
  while (!bytes.empty() && text.size() + kCharacterBytesMax <= kTextBytesMax) {
    uint32_t character = 0;
    size_t length = base::Utf8Length(bytes, &character);
    if (length == 0 || character < 0x20 || (character >= 0x7f && character < 0xa0)) {
      length = 1;
      absl::StrAppendFormat(&text, "\\x%02x", static_cast<unsigned char>(bytes[0]));
    } else {
      text.append(bytes.substr(0, length));
    }
    bytes.remove_prefix(length);
  }
  return text;
}

std::optional<Parent> ParseTraceParent(std::string_view header) {
  Parent parent;
  uint64_t version = 0;
  uint64_t flags = 0;
  const bool is_whole = TakeHex(2, &header, &version) && TakeDash(&header) &&
                        TakeHex(16, &header, &parent.trace.high) &&
                        TakeHex(16, &header, &parent.trace.low) && TakeDash(&header) &&
                        TakeHex(16, &header, &parent.span) && TakeDash(&header) &&
                        TakeHex(2, &header, &flags);
  // Later versions may add fields.
  const bool ends = header.empty() || (version != 0 && header[0] == '-');
  if (!is_whole || !ends || version == 0xff || parent.span == 0 ||
      (parent.trace.high | parent.trace.low) == 0) {
    return std::nullopt;
  }
  parent.sampled = (flags & 1) != 0;
  return parent;
}

}  // namespace etcdd::tracing
