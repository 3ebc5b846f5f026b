// Reads a protobuf message whose fields are numbered from 1 on. Unlike protobuf's own parser it
// refuses an unknown field, a wrong wire type and a number out of range: on a disk they are damage.
//
//   TakeFields(bytes, {&term, &index, &data});  // fields 1, 2 and 3
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string_view>
#include <variant>

#include "server/base/coding.h"

namespace etcdd::base {

// One field of a message that has only varints and length-delimited fields, for a caller that
// decides by itself which fields it accepts.
struct Field {
  uint64_t tag = 0;
  uint64_t number = 0;
  uint64_t varint = 0;
  std::string_view content;
};

// Takes the next field off `in`, whatever its number; nullopt at the end, or when it is malformed.
inline std::optional<Field> TakeField(std::string_view* in) {
  const std::optional<uint64_t> tag = TakeVarint(in);
  const std::optional<uint64_t> value = tag ? TakeVarint(in) : std::nullopt;
  if (!tag || !value) return std::nullopt;
  if ((*tag & 7) == VarintTag(0)) return Field{*tag, *tag >> 3, *value, {}};
  if ((*tag & 7) != BytesTag(0) || *value > in->size()) return std::nullopt;
  const Field field{*tag, *tag >> 3, 0, in->substr(0, *value)};
  in->remove_prefix(*value);
  return field;
}

// Where each field goes. Bytes are borrowed from the message; an absent field changes nothing.
using FieldPlaces = std::initializer_list<std::variant<uint64_t*, uint32_t*, std::string_view*>>;

// Takes one field off the front of `in`.
inline bool TakeField(std::string_view* in, FieldPlaces places) {
  const std::optional<uint64_t> tag = TakeVarint(in);
  const std::optional<uint64_t> value = tag ? TakeVarint(in) : std::nullopt;
  if (!tag || !value || *tag >> 3 == 0 || *tag >> 3 > places.size()) return false;
  const auto field = static_cast<uint32_t>(*tag >> 3);
  const auto* const place = places.begin() + (field - 1);
  if (const auto* const bytes = std::get_if<std::string_view*>(place)) {
    if (*tag != BytesTag(field) || *value > in->size()) return false;
    **bytes = in->substr(0, *value);
    in->remove_prefix(*value);
    return true;
  }
  if (const auto* const narrow = std::get_if<uint32_t*>(place)) {
    **narrow = static_cast<uint32_t>(*value);
    return *tag == VarintTag(field) && **narrow == *value;
  }
  *std::get<uint64_t*>(*place) = *value;
  return *tag == VarintTag(field);
}

inline bool TakeFields(std::string_view in, FieldPlaces places) {
  while (!in.empty()) {
    if (!TakeField(&in, places)) return false;
  }
  return true;
}

}  // namespace etcdd::base
