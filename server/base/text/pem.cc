#include "server/base/text/pem.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"

namespace etcdd::base {
namespace {

constexpr std::string_view kBegin = "-----BEGIN ";
constexpr std::string_view kEnd = "\n-----END ";
constexpr std::string_view kDashes = "-----";

// Where the line after the one at `from` begins.
size_t NextLine(std::string_view text, size_t from) {
  const size_t end = text.find('\n', from);
  return end == text.npos ? text.size() : end + 1;
}

// From `from` to the end of its line, without the white space there.
std::string_view LineAt(std::string_view text, size_t from) {
  const size_t end = text.find('\n', from);
  std::string_view line = text.substr(from, end == text.npos ? end : end - from);
  if (end != text.npos && !line.empty() && line.back() == '\r') line.remove_suffix(1);
  return line.substr(0, line.find_last_not_of(" \t") + 1);
}

// The block between the BEGIN at `begin` and the END at `end`, which are places in `text`.
std::optional<PemBlock> BlockAt(std::string_view text, size_t begin, size_t end) {
  std::string_view label = LineAt(text, begin + kBegin.size());
  if (!label.ends_with(kDashes)) return std::nullopt;
  const std::string_view last_line = LineAt(text, end + kEnd.size());
  if (last_line != label) return std::nullopt;
  label.remove_suffix(kDashes.size());
  const size_t headers = NextLine(text, begin);
  size_t body = headers;
  while (body <= end && LineAt(text, body).find(':') != text.npos) body = NextLine(text, body);
  if (body > end && body != headers) return std::nullopt;
  std::optional<std::string> bytes =
      DecodePaddedBase64(text.substr(body, std::max(body, end) - body), " \t\r\n");
  if (!bytes.has_value()) return std::nullopt;
  return PemBlock{std::string(label), *std::move(bytes)};
}

}  // namespace

std::optional<std::string> DecodePaddedBase64(std::string_view text, std::string_view skipped) {
  std::string digits;
  digits.reserve(text.size());
  for (const char c : text) {
    if (skipped.find(c) != skipped.npos) continue;
    const bool known = absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '+' || c == '/';
    if (!known && c != '=') return std::nullopt;
    digits.push_back(c);
  }
  std::string bytes;
  if (digits.size() % 4 != 0 || !absl::Base64Unescape(digits, &bytes)) return std::nullopt;
  return bytes;
}

std::vector<PemBlock> DecodePem(std::string_view text) {
  std::vector<PemBlock> blocks;
  for (;;) {
    const size_t end = text.find(kEnd);
    if (end == text.npos) return blocks;
    // The last one: a BEGIN without an END is skipped.
    const size_t begin = text.substr(0, end).rfind(kBegin);
    std::optional<PemBlock> block;
    if (begin != text.npos && (begin == 0 || text[begin - 1] == '\n')) {
      block = BlockAt(text, begin, end);
    }
    text.remove_prefix(block.has_value() ? NextLine(text, end + 1) : end + kEnd.size());
    if (block.has_value()) blocks.push_back(*std::move(block));
  }
}

}  // namespace etcdd::base
