#include "proto/parse_request.h"

#include <algorithm>
#include <cstdint>
#include <string>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/wire_format_lite.h>

#include "proto/parse.h"

namespace etcdd::proto {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using Wire = google::protobuf::internal::WireFormatLite;

// The limits of the library, which cuts a tag to 32 bits.
constexpr size_t kNumberBytesMax = 10;
constexpr size_t kTagOrLengthBytesMax = 5;

struct RawField {
  uint32_t tag = 0;
  size_t length_bytes = 0;   // of the length before `content`
  std::string_view content;  // of a field with a length
};

// Returns the number of its bytes, or 0 if it is malformed.
size_t TakeNumber(std::string_view* in, size_t bytes_max, uint64_t* number) {
  *number = 0;
  for (size_t i = 0; i < std::min(in->size(), bytes_max); ++i) {
    const auto byte = static_cast<uint8_t>((*in)[i]);
    *number |= uint64_t{byte & 0x7fU} << (7 * i);
    if (byte >= 0x80) continue;
    in->remove_prefix(i + 1);
    return i + 1;
  }
  return 0;
}

bool Skip(std::string_view* in, uint64_t bytes) {
  if (bytes > in->size()) return false;
  in->remove_prefix(bytes);
  return true;
}

// False: the library refuses it. The end of a group counts as a field.
bool TakeRawField(std::string_view* in, int levels_left, RawField* field) {
  uint64_t number = 0;
  if (TakeNumber(in, kTagOrLengthBytesMax, &number) == 0) return false;
  field->tag = static_cast<uint32_t>(number);
  if (Wire::GetTagFieldNumber(field->tag) == 0) return false;
  switch (Wire::GetTagWireType(field->tag)) {
    case Wire::WIRETYPE_VARINT:
      return TakeNumber(in, kNumberBytesMax, &number) > 0;
    case Wire::WIRETYPE_FIXED64:
      return Skip(in, sizeof(uint64_t));
    case Wire::WIRETYPE_FIXED32:
      return Skip(in, sizeof(uint32_t));
    case Wire::WIRETYPE_LENGTH_DELIMITED:
      field->length_bytes = TakeNumber(in, kTagOrLengthBytesMax, &number);
      field->content = in->substr(0, number);
      return field->length_bytes > 0 && Skip(in, number);
    case Wire::WIRETYPE_START_GROUP:
      for (RawField inner; levels_left > 0 && TakeRawField(in, levels_left - 1, &inner);) {
        if (Wire::GetTagWireType(inner.tag) != Wire::WIRETYPE_END_GROUP) continue;
        return Wire::GetTagFieldNumber(inner.tag) == Wire::GetTagFieldNumber(field->tag);
      }
      return false;
    case Wire::WIRETYPE_END_GROUP:
      return true;
  }
  return false;
}

// Null: the field is unknown, or has another wire type. Requests have so few fields that a search
// is faster than the descriptor's hash table.
const FieldDescriptor* KnownField(const Descriptor& type, uint32_t tag) {
  const Wire::WireType sent = Wire::GetTagWireType(tag);
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor* const field = type.field(i);
    if (field->number() != Wire::GetTagFieldNumber(tag)) continue;
    const bool fits =
        sent == Wire::WireTypeForFieldType(static_cast<Wire::FieldType>(field->type())) ||
        (sent == Wire::WIRETYPE_LENGTH_DELIMITED && field->is_packable());
    return fits ? field : nullptr;
  }
  return nullptr;
}

// Writes the length of what follows `end` into the `bytes` before it, so that nothing has to move.
void SetLength(size_t end, size_t bytes, std::string* out) {
  size_t length = out->size() - end;
  for (size_t at = end - bytes; at < end; ++at, length >>= 7) {
    (*out)[at] = static_cast<char>((length & 0x7f) | (at + 1 < end ? 0x80 : 0));
  }
}

// From a malformed field on it appends everything, for the library to refuse.
void AppendKnownFields(std::string_view in, const Descriptor& type, int levels_left,
                       std::string* out) {
  RawField field;
  for (std::string_view rest = in; TakeRawField(&rest, levels_left, &field); in = rest) {
    if (Wire::GetTagWireType(field.tag) == Wire::WIRETYPE_END_GROUP) break;
    const FieldDescriptor* const known = KnownField(type, field.tag);
    if (known == nullptr) continue;
    const size_t bytes = in.size() - rest.size();
    if (known->message_type() == nullptr || levels_left == 0) {
      out->append(in.substr(0, bytes));
      continue;
    }
    out->append(in.substr(0, bytes - field.content.size()));
    const size_t begin = out->size();
    AppendKnownFields(field.content, *known->message_type(), levels_left - 1, out);
    SetLength(begin, field.length_bytes, out);
  }
  out->append(in);
}

}  // namespace

bool ParseRequest(std::string_view bytes, google::protobuf::Message* message) {
  if (bytes.size() <= kShortRequestBytesMax) return Parse(bytes, message);
  std::string known;
  known.reserve(bytes.size());
  AppendKnownFields(bytes, *message->GetDescriptor(), kDepthMax, &known);
  return Parse(known, message);
}

}  // namespace etcdd::proto
