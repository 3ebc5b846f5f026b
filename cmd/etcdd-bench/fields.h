#pragma once

// Reads the fields of a protobuf message in place. Pure.

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/base/coding.h"

namespace etcdd::bench {

// One field of a protobuf message: a varint's value, or a length-delimited field's content.
struct Field {
  uint64_t number = 0;
  uint64_t varint = 0;
  std::string_view content;
};

// Takes the next field off `in`; nullopt when malformed. Requires: !in->empty().
inline std::optional<Field> TakeField(std::string_view* in) {
  const auto tag = base::TakeVarint(in);
  if (!tag.has_value()) return std::nullopt;
  const auto value = base::TakeVarint(in);
  if (!value.has_value()) return std::nullopt;
  Field field;
  field.number = *tag >> 3;
  if ((*tag & 7) == 0) {
    field.varint = *value;
  } else if ((*tag & 7) == 2 && *value <= in->size()) {
    field.content = in->substr(0, *value);
    in->remove_prefix(*value);
  } else {
    return std::nullopt;
  }
  return field;
}

// The content of the first occurrence of length-delimited field `number`; nullopt when absent.
inline std::optional<std::string_view> FindContent(std::string_view message, uint64_t number) {
  while (!message.empty()) {
    const auto field = TakeField(&message);
    if (!field.has_value()) return std::nullopt;
    if (field->number == number) return field->content;
  }
  return std::nullopt;
}

// Calls `visit` with each field. False when the message is malformed.
template <typename Visit>
bool VisitFields(std::string_view message, Visit visit) {
  while (!message.empty()) {
    const auto field = TakeField(&message);
    if (!field.has_value()) return false;
    visit(*field);
  }
  return true;
}

}  // namespace etcdd::bench
