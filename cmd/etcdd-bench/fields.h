#pragma once

// Reads the fields of a protobuf message in place. Pure.

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/base/strict_fields.h"

namespace etcdd::bench {

using base::Field;
using base::TakeField;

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
