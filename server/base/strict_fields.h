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

#include "server/base/wire_fields.h"

namespace etcdd::base {

// Takes the next field off `in`, for a caller that decides by itself which numbers it accepts.
// nullopt at the end, when the field is malformed, and when it is neither a varint nor bytes.
inline std::optional<Field> TakeField(std::string_view* in) {
  Field field;
  if (!TakeAnyField(in, &field) || !(field.is_varint() || field.is_bytes())) return std::nullopt;
  return field;
}

// Where each field goes. Bytes are borrowed from the message; an absent field changes nothing.
using FieldPlaces = std::initializer_list<std::variant<uint64_t*, uint32_t*, std::string_view*>>;

// Takes one field off the front of `in`.
inline bool TakeField(std::string_view* in, FieldPlaces places) {
  Field field;
  if (!TakeAnyField(in, &field) || field.number == 0 || field.number > places.size()) return false;
  const auto* const place = places.begin() + (field.number - 1);
  if (const auto* const bytes = std::get_if<std::string_view*>(place)) {
    if (field.is_bytes()) **bytes = field.content;
    return field.is_bytes();
  }
  if (!field.is_varint()) return false;
  if (const auto* const narrow = std::get_if<uint32_t*>(place)) {
    **narrow = static_cast<uint32_t>(field.varint);
    return **narrow == field.varint;
  }
  *std::get<uint64_t*>(*place) = field.varint;
  return true;
}

inline bool TakeFields(std::string_view in, FieldPlaces places) {
  while (!in.empty()) {
    if (!TakeField(&in, places)) return false;
  }
  return true;
}

}  // namespace etcdd::base
