#include "proto/parse.h"

#include <algorithm>
#include <climits>
#include <string>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/message.h>

namespace etcdd::proto {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

enum WireType : uint8_t { kVarint, kFixed64, kBytes, kStartGroup, kEndGroup, kFixed32 };

constexpr size_t kVarintBytesMax = 10;
// The library refuses a longer tag or length.
constexpr size_t kShortVarintBytesMax = 4;

// etcd's requests and records have numbers only as varints, and none of them repeated.
WireType WireTypeOf(const FieldDescriptor& field) {
  const bool has_length = field.cpp_type() == FieldDescriptor::CPPTYPE_STRING ||
                          field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE;
  return has_length ? kBytes : kVarint;
}

bool TakeVarint(std::string_view* in, uint64_t* value, size_t bytes_max = kVarintBytesMax) {
  *value = 0;
  for (size_t i = 0; i < std::min(in->size(), bytes_max); ++i) {
    const auto byte = static_cast<uint8_t>((*in)[i]);
    *value |= uint64_t{byte & 0x7fU} << (7 * i);
    if (byte < 0x80) {
      in->remove_prefix(i + 1);
      return true;
    }
  }
  return false;
}

bool TakeBytes(std::string_view* in, uint64_t size, std::string_view* bytes) {
  if (size > in->size()) return false;
  *bytes = in->substr(0, size);
  in->remove_prefix(size);
  return true;
}

struct WireField {
  uint64_t tag = 0;
  uint64_t number = 0;  // the value of a varint
  std::string_view bytes;
};

// Takes a group whole. Like gogo's parser it only counts the starts and ends inside.
bool TakeField(std::string_view* in, WireField* field) {
  if (!TakeVarint(in, &field->tag)) return false;
  size_t open_groups = 0;
  for (uint64_t tag = field->tag;;) {
    bool whole = true;
    switch (tag & 7) {
      case kVarint:
        whole = TakeVarint(in, &field->number);
        break;
      case kBytes:
        whole = TakeVarint(in, &field->number) && TakeBytes(in, field->number, &field->bytes);
        break;
      case kFixed64:
      case kFixed32:
        whole = TakeBytes(in, (tag & 7) == kFixed64 ? 8 : 4, &field->bytes);
        break;
      case kStartGroup:
        ++open_groups;
        break;
      case kEndGroup:
        whole = open_groups-- > 0;
        break;
      default:
        return false;
    }
    if (!whole || open_groups == 0) return whole;
    if (!TakeVarint(in, &tag)) return false;
  }
}

// Not inlined: its variables would be on the stack once for each level.
[[gnu::noinline]] bool SetValue(const FieldDescriptor* field, const WireField& from,
                                Message* message) {
  const Reflection& reflection = *message->GetReflection();
  if (field->is_repeated()) {
    if (field->cpp_type() != FieldDescriptor::CPPTYPE_STRING) return false;
    reflection.AddString(message, field, std::string(from.bytes));
    return true;
  }
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_STRING:
      reflection.SetString(message, field, std::string(from.bytes));
      return true;
    case FieldDescriptor::CPPTYPE_INT64:
      reflection.SetInt64(message, field, static_cast<int64_t>(from.number));
      return true;
    case FieldDescriptor::CPPTYPE_UINT64:
      reflection.SetUInt64(message, field, from.number);
      return true;
    case FieldDescriptor::CPPTYPE_BOOL:
      reflection.SetBool(message, field, from.number != 0);
      return true;
    case FieldDescriptor::CPPTYPE_ENUM:
      reflection.SetEnumValue(message, field, static_cast<int32_t>(from.number));
      return true;
    default:
      return false;
  }
}

bool MergeKnownFields(std::string_view bytes, Message* message, int depth_max) {
  if (depth_max == 0) return false;
  for (WireField next; !bytes.empty();) {
    if (!TakeField(&bytes, &next) || next.tag >> 3 == 0) return false;
    if (next.tag >> 3 > FieldDescriptor::kMaxNumber) continue;
    const FieldDescriptor* const field =
        message->GetDescriptor()->FindFieldByNumber(static_cast<int>(next.tag >> 3));
    if (field == nullptr || WireTypeOf(*field) != (next.tag & 7)) continue;
    if (field->cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE) {
      if (!SetValue(field, next, message)) return false;
      continue;
    }
    const Reflection& reflection = *message->GetReflection();
    Message* const inner = field->is_repeated() ? reflection.AddMessage(message, field)
                                                : reflection.MutableMessage(message, field);
    if (!MergeKnownFields(next.bytes, inner, depth_max - 1)) return false;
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
    shape.by_number[number] = {number << 3 | WireTypeOf(field),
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
    uint64_t tag = 0;
    if (!TakeVarint(&bytes, &tag, kShortVarintBytesMax) || tag == 0 ||
        tag >> 3 >= shape.by_number.size()) {
      return 0;
    }
    const Rule& rule = shape.by_number[tag >> 3];
    if (rule.tag != tag || (seen & rule.once) != 0) return 0;
    seen |= rule.once;
    uint64_t number = 0;
    if ((tag & 7) == kVarint) {
      const std::string_view from = bytes;
      if (!TakeVarint(&bytes, &number)) return 0;
      // etcd 3.7 refuses bits beyond 64.
      const bool is_full = from.size() - bytes.size() == kVarintBytesMax;
      if (is_full && static_cast<uint8_t>(from[kVarintBytesMax - 1]) > 1) return 0;
      continue;
    }
    std::string_view value;
    if (!TakeVarint(&bytes, &number, kShortVarintBytesMax) || !TakeBytes(&bytes, number, &value)) {
      return 0;
    }
    if (value.empty() && !rule.may_be_empty) return 0;
    if (rule.inner == nullptr) continue;
    const int depth = Depth(*rule.inner, value, depth_max - 1);
    if (depth == 0) return 0;
    inside = std::max(inside, depth);
  }
  return inside + 1;
}

}  // namespace etcdd::proto
