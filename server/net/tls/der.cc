#include "server/net/tls/der.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/strip.h"
#include "absl/time/civil_time.h"

namespace etcdd::net {
namespace {

uint8_t ByteAt(absl::string_view bytes, size_t at) { return static_cast<uint8_t>(bytes[at]); }

bool IsShortestInteger(absl::string_view bytes) {
  if (bytes.size() < 2) return !bytes.empty();
  return ByteAt(bytes, 0) != (ByteAt(bytes, 1) < 0x80 ? 0x00 : 0xff);
}

bool IsDecimal(absl::string_view text) {
  return std::all_of(text.begin(), text.end(), absl::ascii_isdigit);
}

int TakeTwoDigits(absl::string_view* digits) {
  const int value = ((*digits)[0] - '0') * 10 + ((*digits)[1] - '0');
  digits->remove_prefix(2);
  return value;
}

// Takes Z, +hhmm or -hhmm from the end of `text`.
std::optional<absl::Duration> TakeZoneOffset(absl::string_view* text) {
  if (absl::ConsumeSuffix(text, "Z")) return absl::ZeroDuration();
  if (text->size() < 5) return std::nullopt;
  const char sign = (*text)[text->size() - 5];
  absl::string_view digits = text->substr(text->size() - 4);
  text->remove_suffix(5);
  if ((sign != '+' && sign != '-') || !IsDecimal(digits) || digits == "0000") return std::nullopt;
  const int hours = TakeTwoDigits(&digits);
  const int minutes = TakeTwoDigits(&digits);
  if (hours > 24 || minutes > 59) return std::nullopt;
  return absl::Minutes(hours * 60 + minutes) * (sign == '-' ? -1 : 1);
}

}  // namespace

std::string DerBits::RightAligned() const {
  std::string result;
  unsigned window = 0;
  for (const char byte : bytes) {
    window = window << 8 | static_cast<uint8_t>(byte);
    result.push_back(static_cast<char>(window >> unused));
  }
  return result;
}

bool DerReader::ReadAny(DerElement* element) {
  constexpr int kLongTag = 0x1f;
  if (rest_.size() < 2 || (ByteAt(rest_, 0) & kLongTag) == kLongTag) return false;
  size_t header = 2;
  size_t size = ByteAt(rest_, 1);
  if (size >= 0x80) {
    header += size - 0x80;
    if (header == 2 || header > 6 || header > rest_.size() || rest_[2] == 0) return false;
    size = 0;
    for (size_t i = 2; i < header; ++i) size = size << 8 | ByteAt(rest_, i);
    if (size < 0x80) return false;
  }
  if (size > rest_.size() - header) return false;
  *element = {ByteAt(rest_, 0), rest_.substr(header, size), rest_.substr(0, header + size)};
  rest_.remove_prefix(header + size);
  return true;
}

bool DerReader::Read(int tag, DerElement* element) { return NextIs(tag) && ReadAny(element); }

bool DerReader::Read(int tag, DerReader* content) {
  DerElement element;
  if (!Read(tag, &element)) return false;
  *content = DerReader(element.content);
  return true;
}

bool DerReader::ReadOptionalBoolean(bool* value) {
  if (!NextIs(der::kBoolean)) return true;
  DerElement element;
  if (!ReadAny(&element) || element.content.size() != 1) return false;
  *value = ByteAt(element.content, 0) == 0xff;
  return *value || element.content[0] == 0;
}

bool DerReader::ReadInteger(absl::string_view* bytes) {
  DerElement element;
  if (!Read(der::kInteger, &element)) return false;
  *bytes = element.content;
  return IsShortestInteger(*bytes);
}

bool DerReader::ReadInt64(int64_t* value, int tag) {
  DerElement element;
  if (!Read(tag, &element) || !IsShortestInteger(element.content) ||
      element.content.size() > sizeof(int64_t)) {
    return false;
  }
  uint64_t bits = ByteAt(element.content, 0) < 0x80 ? 0 : ~uint64_t{0};
  for (const char byte : element.content) bits = bits << 8 | static_cast<uint8_t>(byte);
  *value = static_cast<int64_t>(bits);
  return true;
}

bool DerReader::ReadOid(absl::string_view* id) {
  DerElement element;
  if (!Read(der::kOid, &element) || !IsOid(element.content)) return false;
  *id = element.content;
  uint64_t number = 0;
  for (const char byte : *id) {
    number = number << 7 | (static_cast<uint8_t>(byte) & 0x7fU);
    if (number > INT32_MAX) return false;
    if (static_cast<uint8_t>(byte) < 0x80) number = 0;
  }
  return true;
}

bool DerReader::ReadBits(DerBits* bits) {
  DerElement element;
  if (!Read(der::kBitString, &element) || element.content.empty()) return false;
  *bits = {element.content.substr(1), ByteAt(element.content, 0)};
  if (bits->unused == 0) return true;
  return bits->unused < 8 && !bits->bytes.empty() &&
         ByteAt(bits->bytes, bits->bytes.size() - 1) % (1 << bits->unused) == 0;
}

bool IsOid(absl::string_view id) {
  bool between_numbers = true;
  for (const char byte : id) {
    if (between_numbers && static_cast<uint8_t>(byte) == 0x80) return false;
    between_numbers = static_cast<uint8_t>(byte) < 0x80;
  }
  return between_numbers && !id.empty();
}

std::optional<absl::Time> ParseDerTime(int tag, absl::string_view text) {
  const std::optional<absl::Duration> offset = TakeZoneOffset(&text);
  const bool fits = tag == der::kUtcTime ? text.size() == 10 || text.size() == 12
                                         : tag == der::kGeneralizedTime && text.size() == 14;
  if (!offset.has_value() || !fits || !IsDecimal(text)) return std::nullopt;
  int year = TakeTwoDigits(&text);
  if (tag == der::kGeneralizedTime) {
    year = year * 100 + TakeTwoDigits(&text);
  } else {
    year += year < 50 ? 2000 : 1900;
  }
  const int month = TakeTwoDigits(&text);
  const int day = TakeTwoDigits(&text);
  const int hour = TakeTwoDigits(&text);
  const int minute = TakeTwoDigits(&text);
  const int second = text.empty() ? 0 : TakeTwoDigits(&text);
  // CivilSecond turns 30 February into a day of March.
  const absl::CivilSecond civil(year, month, day, hour, minute, second);
  if (civil.month() != month || civil.day() != day || hour > 23 || minute > 59 || second > 59) {
    return std::nullopt;
  }
  return absl::FromCivil(civil, absl::UTCTimeZone()) - *offset;
}

}  // namespace etcdd::net
