#include "cmd/etcddutl/number_flags.h"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/numeric/int128.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/terminal.h"

namespace etcdd::utl {
namespace {

std::optional<uint64_t> ParseDecimal(const std::string& text) {
  int64_t number = 0;
  if (!absl::SimpleAtoi(text, &number) || number < 0) return std::nullopt;
  return static_cast<uint64_t>(number);
}

// `unit` is in lower case: "", "b", "g", "gb", "gi", "gib".
std::optional<uint64_t> BytesOfUnit(std::string_view unit) {
  if (unit.ends_with('b')) unit.remove_suffix(1);
  if (unit.empty()) return 1;
  const bool is_binary = unit.substr(1) == "i";
  if (!is_binary && unit.size() > 1) return std::nullopt;
  uint64_t bytes = 1;
  for (const char letter : std::string_view("kmgtpe")) {
    bytes *= is_binary ? 1024 : 1000;
    if (letter == unit.front()) return bytes;
  }
  return std::nullopt;
}

std::optional<uint64_t> ParseSize(const std::string& text) {
  std::string digits = text.substr(0, text.find_first_not_of("0123456789."));
  const std::optional<uint64_t> unit =
      BytesOfUnit(absl::AsciiStrToLower(absl::StripAsciiWhitespace(text.substr(digits.size()))));
  size_t decimals = 0;
  if (const size_t point = digits.find('.'); point != std::string::npos) {
    decimals = digits.erase(point, 1).size() - point;
  }
  const std::optional<uint64_t> number = ParseDecimal(digits);
  if (!unit.has_value() || !number.has_value()) return std::nullopt;
  absl::uint128 bytes = absl::uint128(*number) * *unit;
  for (; decimals > 0; --decimals) bytes /= 10;
  if (bytes > uint64_t{INT64_MAX}) return std::nullopt;
  return absl::Uint128Low64(bytes);
}

CLI::Validator Rewriting(std::optional<uint64_t> (*parse)(const std::string&), const char* wanted) {
  const auto rewrite = [parse, wanted](std::string& text) {
    const std::optional<uint64_t> number = parse(text);
    if (!number.has_value()) return absl::StrCat("\"", ForTerminal(text), "\" must be ", wanted);
    text = absl::StrCat(*number);
    return std::string();
  };
  return {rewrite, ""};
}

}  // namespace

CLI::Validator Decimal() { return Rewriting(ParseDecimal, "a whole decimal number, such as 10"); }

CLI::Validator DecimalSize() {
  return Rewriting(ParseSize, "a size below 8EiB, such as 4096, 500MB or 1.5GiB");
}

}  // namespace etcdd::utl
