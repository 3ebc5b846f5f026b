#include "proto/parse.h"

#include <algorithm>
#include <climits>
#include <string>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/message.h>

#include "server/base/wire_fields.h"

namespace etcdd::proto {
namespace {

using base::WireType;
using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

constexpr size_t kVarintBytesMax = 10;
// The library refuses a longer tag or length.
constexpr size_t kShortVarintBytesMax = 4;

// etcd's requests and records have numbers only as varints, and none of them repeated.
WireType WireTypeOf(const FieldDescriptor& field) {
  const bool has_length = field.cpp_type() == FieldDescriptor::CPPTYPE_STRING ||
                          field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE;
  return has_length ? WireType::kBytes : WireType::kVarint;
}

// Takes a group whole, whatever it holds: etcd up to 3.6 writes ill-formed ones into the log.
bool TakeWholeField(std::string_view* in, base::Field* field) {
  if (!base::TakeAnyField(in, field) || field->type() == WireType::kEndGroup) return false;
  return !field->is_group_tag() || base::SkipGroup(in, [](const auto&, size_t) { return true; });
}

// Takes a field whose tag, and length or number, all parsers read alike.
bool TakePlainField(std::string_view* in, base::Field* field) {
  const size_t size = in->size();
  const std::optional<uint64_t> tag = base::TakeVarint(in);
  if (!tag || size - in->size() > kShortVarintBytesMax) return false;
  const std::string_view after_tag = *in;
  if (!base::TakeFieldAfterTag(*tag, in, field)) return false;
  const size_t varint_bytes = after_tag.size() - in->size() - field->content.size();
  if (!field->is_varint()) return field->is_bytes() && varint_bytes <= kShortVarintBytesMax;
  // etcd 3.7 refuses bits beyond 64.
  return varint_bytes < kVarintBytesMax || static_cast<uint8_t>(after_tag[varint_bytes - 1]) <= 1;
}

// Not inlined: its variables would be on the stack once for each level.
[[gnu::noinline]] bool SetValue(const FieldDescriptor* field, const base::Field& from,
                                Message* message) {
  const Reflection& reflection = *message->GetReflection();
  if (field->is_repeated()) {
    if (field->cpp_type() != FieldDescriptor::CPPTYPE_STRING) return false;
    reflection.AddString(message, field, std::string(from.content));
    return true;
  }
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_STRING:
      reflection.SetString(message, field, std::string(from.content));
      return true;
    case FieldDescriptor::CPPTYPE_INT64:
      reflection.SetInt64(message, field, static_cast<int64_t>(from.varint));
      return true;
    case FieldDescriptor::CPPTYPE_UINT64:
      reflection.SetUInt64(message, field, from.varint);
      return true;
    case FieldDescriptor::CPPTYPE_BOOL:
      reflection.SetBool(message, field, from.varint != 0);
      return true;
    case FieldDescriptor::CPPTYPE_ENUM:
      reflection.SetEnumValue(message, field, static_cast<int32_t>(from.varint));
      return true;
    default:
      return false;
  }
}

bool MergeKnownFields(std::string_view bytes, Message* message, int depth_max) {
  if (depth_max == 0) return false;
  for (base::Field next; !bytes.empty();) {
    if (!TakeWholeField(&bytes, &next) || next.number == 0) return false;
    if (!next.has_valid_number()) continue;  // unknown to etcd up to 3.6
    const FieldDescriptor* const field =
        message->GetDescriptor()->FindFieldByNumber(static_cast<int>(next.number));
    if (field == nullptr || WireTypeOf(*field) != next.type()) continue;
    if (field->cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE) {
      if (!SetValue(field, next, message)) return false;
      continue;
    }
    const Reflection& reflection = *message->GetReflection();
    Message* const inner = field->is_repeated() ? reflection.AddMessage(message, field)
                                                : reflection.MutableMessage(message, field);
    if (!MergeKnownFields(next.content, inner, depth_max - 1)) return false;
  }
  return true;
}

}  // namespace

bool Parse(std::string_view bytes, Message* message) {
  if (bytes.size() > INT_MAX) return false;
  const int size = static_cast<int>(bytes.size());
  if (message->ParseFromArray(bytes.data(), size)) return true;
  // A stream takes another limit, and is slower.
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(bytes.data()), size);
  in.SetRecursionLimit(kDepthMax);  // below the outermost; a reply is deeper than its request
  return message->ParseFromCodedStream(&in) && in.ConsumedEntireMessage();
}

bool ParseKnownFields(std::string_view bytes, Message* message) {
  message->Clear();
  return MergeKnownFields(bytes, message, kDepthMax);
}

std::optional<int> PlainCheck::DepthOf(std::string_view bytes) const {
  const int depth = Depth(*root_, bytes, kDepthMax);
  return depth > 0 ? std::optional(depth) : std::nullopt;
}

const PlainCheck::Shape* PlainCheck::Add(const Descriptor* type) {
  const auto [found, is_new] = shapes_.try_emplace(type);
  Shape& shape = found->second;
  if (!is_new) return &shape;
  shape.is_choice =
      type->oneof_decl_count() == 1 && type->oneof_decl(0)->field_count() == type->field_count();
  for (int i = 0; i < type->field_count(); ++i) {
    const FieldDescriptor& field = *type->field(i);
    const auto number = static_cast<size_t>(field.number());
    const int bit = field.containing_oneof() ? field.containing_oneof()->field(0)->index() : i;
    shape.by_number.resize(std::max(shape.by_number.size(), number + 1));
    shape.by_number[number] = {number << 3 | static_cast<size_t>(WireTypeOf(field)),
                               field.is_repeated() ? 0 : uint64_t{1} << bit,
                               field.message_type() ? Add(field.message_type()) : nullptr,
                               field.is_repeated() || field.has_presence()};
  }
  return &shape;
}

int PlainCheck::Depth(const Shape& shape, std::string_view bytes, int depth_max) {
  if (depth_max == 0 || (shape.is_choice && bytes.empty())) return 0;
  int inside = 0;
  for (uint64_t seen = 0; !bytes.empty();) {
    base::Field field;
    if (!TakePlainField(&bytes, &field) || field.number == 0 ||
        field.number >= shape.by_number.size()) {
      return 0;
    }
    const Rule& rule = shape.by_number[field.number];
    if (rule.tag != field.tag || (seen & rule.once) != 0) return 0;
    seen |= rule.once;
    if (field.is_varint()) continue;
    if (field.content.empty() && !rule.may_be_empty) return 0;
    if (rule.inner == nullptr) continue;
    const int depth = Depth(*rule.inner, field.content, depth_max - 1);
    if (depth == 0) return 0;
    inside = std::max(inside, depth);
  }
  return inside + 1;
}

}  // namespace etcdd::proto
