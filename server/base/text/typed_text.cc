#include "server/base/text/typed_text.h"

#include "server/base/text/utf8.h"

namespace etcdd::base {
namespace {

constexpr std::string_view kUtf8Mark = "\xef\xbb\xbf";

}  // namespace

bool IsUtf16(std::string_view text) {
  return text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff");
}

std::string WithoutByteOrderMark(std::string_view text) {
  if (text.starts_with(kUtf8Mark)) return std::string(text.substr(kUtf8Mark.size()));
  if (!IsUtf16(text)) return std::string(text);
  std::string narrow(text.substr(2));
  std::erase(narrow, '\0');
  return narrow;
}

std::string InvisiblePartOf(std::string_view secret) {
  if (IsUtf16(secret)) return "a byte order mark and the zero bytes of UTF-16";
  if (secret.starts_with(kUtf8Mark)) return "a byte order mark";
  if (secret.empty() || !IsUtf8(secret)) return "";
  constexpr std::string_view kBlanks = " \t\r\n";
  if (secret.find_first_not_of(kBlanks) != 0) return "a leading space or blank line";
  if (secret.find_last_not_of(kBlanks) != secret.size() - 1) return "a trailing space or newline";
  return secret.find('\r') == secret.npos ? "" : "Windows line ends (CRLF)";
}

}  // namespace etcdd::base
