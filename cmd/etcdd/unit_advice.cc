#include "cmd/etcdd/unit_advice.h"

#include <cmath>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "cmd/etcdd/flag_values.h"

namespace etcdd::cmd {
namespace {

// `unit` is in lower case: "gi", "gb", "g".
std::string BytesAdvice(double number, std::string_view unit) {
  std::string advice = "Write a whole number of bytes, without a unit";
  if (unit.ends_with('b')) unit.remove_suffix(1);
  const bool is_binary = unit.ends_with('i');
  if (is_binary) unit.remove_suffix(1);
  constexpr std::string_view kPrefixes = "kmgt";
  if (unit.size() != 1 || kPrefixes.find(unit) == std::string_view::npos) return advice;
  const auto power = static_cast<double>(kPrefixes.find(unit) + 1);
  const double binary = number * std::pow(1024, power);
  if (is_binary) return absl::StrFormat("%s: %.0f", advice, binary);
  return absl::StrFormat("%s: %.0f, or %.0f for %g %ciB", advice, number * std::pow(1000, power),
                         binary, number, absl::ascii_toupper(static_cast<unsigned char>(unit[0])));
}

std::string CountAdvice(const char* units, absl::Duration unit, const std::string& text) {
  std::string advice = absl::StrCat("Write a whole number of ", units, ", without a unit");
  const absl::StatusOr<absl::Duration> duration = ParseDuration(text);
  if (duration.ok() && *duration >= unit) absl::StrAppend(&advice, ": ", *duration / unit);
  return advice;
}

std::string AdviceFor(std::string_view flag, bool is_duration, const std::string& text) {
  const std::string digits = text.substr(0, text.find_first_not_of("0123456789."));
  double number = 0;
  if (!absl::SimpleAtod(digits, &number)) return "";
  const std::string unit =
      absl::AsciiStrToLower(absl::StripAsciiWhitespace(text.substr(digits.size())));
  if (is_duration) {
    if (!unit.empty()) return "Write a number and one of the units ms, s, m and h, such as 24h";
    return absl::StrCat("Add a unit, such as ", digits, "s or ", digits, "ms");
  }
  if (unit.empty()) return "";
  if (flag.ends_with("-bytes")) return BytesAdvice(number, unit);
  if (flag.ends_with("-megabytes")) return "Write a whole number of megabytes, without a unit";
  if (flag.ends_with("-ttl")) return CountAdvice("seconds", absl::Seconds(1), text);
  if (flag == "heartbeat-interval" || flag == "election-timeout") {
    return CountAdvice("milliseconds", absl::Milliseconds(1), text);
  }
  return "";
}

// For a number that has no unit: "10k", "10,000".
std::string NumberAdvice(std::string_view separator, const std::string& text) {
  const size_t end = text.find_first_not_of("0123456789.");
  double number = 0;
  if (end == text.npos || !absl::SimpleAtod(text.substr(0, end), &number)) return "";
  std::string advice = std::string(separator) + "Write a whole number, in digits only";
  if (absl::AsciiStrToLower(text.substr(end)) == "k") {
    absl::StrAppendFormat(&advice, ": %.0f", number * 1000);
  }
  return advice;
}

}  // namespace

std::string UnitAdvice(std::string_view separator, std::string_view flag, bool is_duration,
                       const std::string& text) {
  const std::string advice = AdviceFor(flag, is_duration, text);
  return advice.empty() ? "" : std::string(separator) + advice;
}

std::string UnitAdvice(std::string_view separator, const FlagRow* row, const std::string& text) {
  if (row == nullptr) return "";
  if (row->group == FlagGroup::kOwn && row->type == FlagType::kDuration) {
    return std::string(separator) +
           "Write a number and one of the units s, m, h and d, such as 7d or 36h";
  }
  const std::string advice =
      UnitAdvice(separator, row->name, row->type == FlagType::kDuration, text);
  const bool is_number =
      row->type == FlagType::kInt || row->type == FlagType::kUint || row->type == FlagType::kUint32;
  return advice.empty() && is_number ? NumberAdvice(separator, text) : advice;
}

}  // namespace etcdd::cmd
