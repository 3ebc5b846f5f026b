#pragma once

// DER as strictly as Go reads it in certificates: tags of one byte; lengths, integers and
// identifiers in their shortest form; booleans 00 or ff; unused bits zero.
//
//   DerReader fields;
//   if (!DerReader(bytes).Read(der::kSequence, &fields) || !fields.ReadOid(&id)) ...
//
// A reader and all that it returns are views of the bytes that it was given.

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace etcdd::net {

namespace der {
inline constexpr int kBoolean = 0x01;
inline constexpr int kInteger = 0x02;
inline constexpr int kBitString = 0x03;
inline constexpr int kOctetString = 0x04;
inline constexpr int kOid = 0x06;
inline constexpr int kUtcTime = 0x17;
inline constexpr int kGeneralizedTime = 0x18;
inline constexpr int kSequence = 0x30;
inline constexpr int kSet = 0x31;

// The tag [number] of a plain value, and of one that holds other elements.
constexpr int Field(int number) { return 0x80 | number; }
constexpr int Group(int number) { return 0xa0 | number; }
}  // namespace der

struct DerElement {
  int tag = 0;
  absl::string_view content;
  absl::string_view whole;  // with tag and length
};

struct DerBits {
  absl::string_view bytes;
  int unused = 0;  // bits at the end of the last byte

  // The bits as a number: the unused ones move to the front.
  std::string RightAligned() const;
};

// Each Read takes the next element. False: there is none, it is malformed, or it has another tag;
// the reader's position is unspecified then.
class DerReader {
 public:
  DerReader() = default;
  explicit DerReader(absl::string_view bytes) : rest_(bytes) {}

  bool empty() const { return rest_.empty(); }
  absl::string_view rest() const { return rest_; }
  bool NextIs(int tag) const { return !rest_.empty() && static_cast<uint8_t>(rest_[0]) == tag; }

  bool ReadAny(DerElement* element);
  bool Read(int tag, DerElement* element);
  bool Read(int tag, DerReader* content);
  // Leaves `content` as it is when the next element has another tag, or there is none.
  bool ReadOptional(int tag, DerReader* content) { return !NextIs(tag) || Read(tag, content); }

  bool ReadOptionalBoolean(bool* value);
  // Of any size: two's complement, the highest byte first.
  bool ReadInteger(absl::string_view* bytes);
  bool ReadInt64(int64_t* value, int tag = der::kInteger);
  // One whose numbers have 31 bits at most; returns its content.
  bool ReadOid(absl::string_view* id);
  bool ReadBits(DerBits* bits);

 private:
  absl::string_view rest_;
};

// Whether `id` is the content of an object identifier, with numbers of any size.
bool IsOid(absl::string_view id);

// A UTCTime (1950 to 2049, seconds optional) or a GeneralizedTime, without fractions. It ends in Z
// or in an offset that is not zero.
std::optional<absl::Time> ParseDerTime(int tag, absl::string_view text);

}  // namespace etcdd::net
