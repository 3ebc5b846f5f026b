#include "proto/parse_request.h"

#include <cstdint>
#include <optional>
#include <string>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/wire_format_lite.h>

#include "proto/parse.h"
#include "server/base/wire_fields.h"

namespace etcdd::proto {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using Wire = google::protobuf::internal::WireFormatLite;

// The limit of the library, which cuts a tag to 32 bits.
constexpr size_t kTagOrLengthBytesMax = 5;

struct RawField {
  uint32_t tag = 0;
  size_t length_bytes = 0;   // of the length before `content`
  std::string_view content;  // of a field with a length
};

// Of a group it takes only the tag that starts or ends it.
// Not inlined: its variables would be on the stack once for each level of groups.
[[gnu::noinline]] bool TakeTagAndValue(std::string_view* in, RawField* field) {
  const size_t size = in->size();
  const std::optional<uint64_t> tag = base::TakeVarint(in);
  const size_t after_tag = in->size();
  if (!tag || size - after_tag > kTagOrLengthBytesMax) return false;
  field->tag = static_cast<uint32_t>(*tag);
  base::Field taken;
  if (!base::TakeFieldAfterTag(field->tag, in, &taken) || taken.number == 0) return false;
  if (!taken.is_bytes()) return true;
  field->length_bytes = after_tag - in->size() - taken.content.size();
  field->content = taken.content;
  return field->length_bytes <= kTagOrLengthBytesMax;
}

// False: the library refuses it. The end of a group counts as a field.
bool TakeRawField(std::string_view* in, int levels_left, RawField* field) {
  if (!TakeTagAndValue(in, field)) return false;
  if (Wire::GetTagWireType(field->tag) != Wire::WIRETYPE_START_GROUP) return true;
  // Not SkipGroup: the library's limits hold for each field inside, too.
  for (RawField inner; levels_left > 0 && TakeRawField(in, levels_left - 1, &inner);) {
    if (Wire::GetTagWireType(inner.tag) != Wire::WIRETYPE_END_GROUP) continue;
    return Wire::GetTagFieldNumber(inner.tag) == Wire::GetTagFieldNumber(field->tag);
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
