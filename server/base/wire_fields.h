#pragma once

// Splits a protobuf message into its fields: tags, wire types, varints, lengths and groups.
// Parsing, authorization and apply build on it, so that they find the same fields in the same
// request.
//
// It refuses only bytes that cannot be split. Which field numbers and groups are valid differs
// between etcd's releases, the protobuf library and our files, so each reader adds that rule.
//
//   for (Field field; !message.empty();) {
//     if (!TakeAnyField(&message, &field) || field.is_group_tag()) return false;
//   }
//
// Free functions; thread-safe. They allocate nothing. After a failure, `in` is unspecified.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "server/base/coding.h"

namespace etcdd::base {

enum class WireType : uint8_t { kVarint, kFixed64, kBytes, kStartGroup, kEndGroup, kFixed32 };

// The format's own bound. With it a tag has 32 bits.
inline constexpr uint64_t kFieldNumberMax = (1U << 29) - 1;

struct Field {
  uint64_t tag = 0;
  uint64_t number = 0;       // as it was sent: it may be 0, or above kFieldNumberMax
  uint64_t varint = 0;       // 0 unless is_varint(); bits beyond 64 are dropped
  std::string_view content;  // empty unless is_bytes(); a view into the message

  WireType type() const { return static_cast<WireType>(tag & 7); }
  bool is_varint() const { return type() == WireType::kVarint; }
  bool is_bytes() const { return type() == WireType::kBytes; }
  bool is_group_tag() const {
    return type() == WireType::kStartGroup || type() == WireType::kEndGroup;
  }
  bool has_valid_number() const { return number != 0 && number <= kFieldNumberMax; }
};

// Takes what follows `tag` off `in`. A value of fixed width is skipped, since no message of etcd
// has one. Nothing follows the tag that starts or ends a group.
// Always inlined, so that `field` stays in registers.
[[gnu::always_inline]] inline bool TakeFieldAfterTag(uint64_t tag, std::string_view* in,
                                                     Field* field) {
  *field = {tag, tag >> 3, 0, {}};
  if (field->is_varint() || field->is_bytes()) {
    const std::optional<uint64_t> value = TakeVarint(in);
    if (!value) return false;
    if (field->is_varint()) {
      field->varint = *value;
      return true;
    }
    if (*value > in->size()) return false;
    field->content = {in->data(), *value};
    in->remove_prefix(*value);
    return true;
  }
  if (field->type() != WireType::kFixed64 && field->type() != WireType::kFixed32) {
    return field->is_group_tag();
  }
  const size_t width = field->type() == WireType::kFixed64 ? 8 : 4;
  if (width > in->size()) return false;
  in->remove_prefix(width);
  return true;
}

// Takes the next field off `in`. False at the end, and when the field is malformed or cut short.
[[gnu::always_inline]] inline bool TakeAnyField(std::string_view* in, Field* field) {
  const std::optional<uint64_t> tag = TakeVarint(in);
  return tag && TakeFieldAfterTag(*tag, in, field);
}

// Takes the rest of a group whose start was taken. Like etcd up to 3.6, it only counts starts and
// ends. `accepts(field, depth)` may refuse each field, also the last end; `depth` is the number of
// groups that are open in front of that field.
template <typename Accepts>
bool SkipGroup(std::string_view* in, Accepts accepts) {
  Field field;
  for (size_t depth = 1; depth > 0;) {
    if (!TakeAnyField(in, &field) || !accepts(field, depth)) return false;
    if (field.type() == WireType::kStartGroup) ++depth;
    if (field.type() == WireType::kEndGroup) --depth;
  }
  return true;
}

}  // namespace etcdd::base
