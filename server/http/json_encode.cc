#include <charconv>
#include <cmath>
#include <iterator>

#include <google/protobuf/descriptor.h>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/base/text/json_string.h"
#include "server/http/json_codec.h"

namespace etcdd::http {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

template <typename Real>
void AppendReal(Real value, std::string* out) {
  if (std::isnan(value)) return absl::StrAppend(out, "\"NaN\"");
  if (std::isinf(value)) return absl::StrAppend(out, value < 0 ? "\"-" : "\"", "Infinity\"");
  char text[32];
  out->append(text, std::to_chars(text, std::end(text), value).ptr);
}

void AppendEnum(const FieldDescriptor* field, int number, std::string* out) {
  const auto* value = field->enum_type()->FindValueByNumber(number);
  if (value == nullptr) return absl::StrAppend(out, number);
  absl::StrAppend(out, "\"", value->name(), "\"");
}

}  // namespace

int JsonValueCount(const Message& message, const FieldDescriptor* field) {
  const Reflection& reflection = *message.GetReflection();
  return field->is_repeated() ? reflection.FieldSize(message, field)
                              : static_cast<int>(reflection.HasField(message, field));
}

void AppendJsonValue(const Message& message, const FieldDescriptor* field, int index,
                     std::string* out) {
  const Reflection& reflection = *message.GetReflection();
  const bool repeated = field->is_repeated();
  switch (field->cpp_type()) {
#define ETCDD_GET(Type) (repeated ? reflection.GetRepeated##Type(message, field, index) \
                                  : reflection.Get##Type(message, field))
    case FieldDescriptor::CPPTYPE_INT32: return absl::StrAppend(out, ETCDD_GET(Int32));
    case FieldDescriptor::CPPTYPE_UINT32: return absl::StrAppend(out, ETCDD_GET(UInt32));
    case FieldDescriptor::CPPTYPE_INT64: return absl::StrAppend(out, "\"", ETCDD_GET(Int64), "\"");
    case FieldDescriptor::CPPTYPE_UINT64:
      return absl::StrAppend(out, "\"", ETCDD_GET(UInt64), "\"");
    case FieldDescriptor::CPPTYPE_BOOL:
      return absl::StrAppend(out, ETCDD_GET(Bool) ? "true" : "false");
    case FieldDescriptor::CPPTYPE_MESSAGE: return AppendJson(ETCDD_GET(Message), out);
    case FieldDescriptor::CPPTYPE_ENUM: return AppendEnum(field, ETCDD_GET(EnumValue), out);
    case FieldDescriptor::CPPTYPE_FLOAT: return AppendReal(ETCDD_GET(Float), out);
    case FieldDescriptor::CPPTYPE_DOUBLE: return AppendReal(ETCDD_GET(Double), out);
#undef ETCDD_GET
    case FieldDescriptor::CPPTYPE_STRING: break;
  }
  std::string scratch;
  const std::string& text =
      repeated ? reflection.GetRepeatedStringReference(message, field, index, &scratch)
               : reflection.GetStringReference(message, field, &scratch);
  if (field->type() == FieldDescriptor::TYPE_STRING) return base::AppendJsonString(text, out);
  absl::StrAppend(out, "\"", absl::Base64Escape(text), "\"");
}

void AppendJson(const Message& message, std::string* out) {
  const auto* descriptor = message.GetDescriptor();
  char separator = '{';
  for (int i = 0; i < descriptor->field_count(); ++i) {
    const FieldDescriptor* field = descriptor->field(i);
    const bool repeated = field->is_repeated();
    const int count = JsonValueCount(message, field);
    if (count == 0) continue;
    out->push_back(separator);
    separator = ',';
    absl::StrAppend(out, "\"", field->name(), "\":");
    if (repeated) out->push_back('[');
    for (int k = 0; k < count; ++k) {
      if (k > 0) out->push_back(',');
      AppendJsonValue(message, field, k, out);
    }
    if (repeated) out->push_back(']');
  }
  if (separator == '{') out->push_back('{');
  out->push_back('}');
}

}  // namespace etcdd::http
