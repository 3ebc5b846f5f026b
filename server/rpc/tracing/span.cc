#include "server/rpc/tracing/span.h"

#include <algorithm>
#include <charconv>

#include "absl/strings/str_format.h"
#include "server/base/text/utf8.h"

namespace etcdd::tracing {
namespace {

// Each x is a hex digit in lower case.
constexpr std::string_view kParentForm = "xx-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx-xxxxxxxxxxxxxxxx-xx";

bool FitsForm(char form, char c) {
  return form == '-' ? c == '-' : (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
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
  const std::string_view known = header.substr(0, kParentForm.size());
  if (!std::ranges::equal(kParentForm, known, FitsForm)) return std::nullopt;
  const auto number = [known](size_t at, size_t digits) {
    uint64_t value = 0;
    std::from_chars(known.data() + at, known.data() + at + digits, value, 16);
    return value;
  };
  const Parent parent{{number(3, 16), number(19, 16)}, number(36, 16), (number(53, 2) & 1) != 0};
  // Later versions may add fields.
  const bool ends = header == known || (!known.starts_with("00") && header[known.size()] == '-');
  const bool has_ids = parent.span != 0 && (parent.trace.high | parent.trace.low) != 0;
  if (!ends || !has_ids || known.starts_with("ff")) return std::nullopt;
  return parent;
}

}  // namespace etcdd::tracing
