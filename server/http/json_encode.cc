#include <charconv>
#include <cmath>
#include <iterator>

#include <google/protobuf/descriptor.h>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/base/text/json_string.h"
#include "server/http/json_codec.h"

namespace etcdd::http {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

// One value: a singular field's, or a repeated one's at `index`.
class ValueWriter {
 public:
  ValueWriter(const Message& message, const FieldDescriptor* field, std::string* out)
      : message_(message), reflection_(*message.GetReflection()), field_(field), out_(out) {}

  void Append(int index) const {
    const bool repeated = field_->is_repeated();
    switch (field_->cpp_type()) {
#define ETCDD_GET(Type) (repeated ? reflection_.GetRepeated##Type(message_, field_, index) \
                                  : reflection_.Get##Type(message_, field_))
      case FieldDescriptor::CPPTYPE_INT32: return absl::StrAppend(out_, ETCDD_GET(Int32));
      case FieldDescriptor::CPPTYPE_UINT32: return absl::StrAppend(out_, ETCDD_GET(UInt32));
      case FieldDescriptor::CPPTYPE_INT64:
        return absl::StrAppend(out_, "\"", ETCDD_GET(Int64), "\"");
      case FieldDescriptor::CPPTYPE_UINT64:
        return absl::StrAppend(out_, "\"", ETCDD_GET(UInt64), "\"");
      case FieldDescriptor::CPPTYPE_BOOL:
        return absl::StrAppend(out_, ETCDD_GET(Bool) ? "true" : "false");
      case FieldDescriptor::CPPTYPE_MESSAGE: return AppendJson(ETCDD_GET(Message), out_);
      case FieldDescriptor::CPPTYPE_ENUM: return AppendEnum(ETCDD_GET(EnumValue));
      case FieldDescriptor::CPPTYPE_FLOAT: return AppendReal(ETCDD_GET(Float));
      case FieldDescriptor::CPPTYPE_DOUBLE: return AppendReal(ETCDD_GET(Double));
#undef ETCDD_GET
      case FieldDescriptor::CPPTYPE_STRING: return AppendText(index);
    }
  }

 private:
  template <typename Real>
  void AppendReal(Real value) const {
    if (std::isnan(value)) return absl::StrAppend(out_, "\"NaN\"");
    if (std::isinf(value)) return absl::StrAppend(out_, value < 0 ? "\"-" : "\"", "Infinity\"");
    char text[32];
    out_->append(text, std::to_chars(text, std::end(text), value).ptr);
  }

  void AppendEnum(int number) const {
    const auto* value = field_->enum_type()->FindValueByNumber(number);
    if (value == nullptr) return absl::StrAppend(out_, number);
    absl::StrAppend(out_, "\"", value->name(), "\"");
  }

  void AppendText(int index) const {
    std::string scratch;
    const std::string& text =
        field_->is_repeated()
            ? reflection_.GetRepeatedStringReference(message_, field_, index, &scratch)
            : reflection_.GetStringReference(message_, field_, &scratch);
    if (field_->type() == FieldDescriptor::TYPE_STRING) return base::AppendJsonString(text, out_);
    absl::StrAppend(out_, "\"", absl::Base64Escape(text), "\"");
  }

  const Message& message_;
  const Reflection& reflection_;
  const FieldDescriptor* const field_;
  std::string* const out_;
};

}  // namespace

int JsonValueCount(const Message& message, const FieldDescriptor* field) {
  const Reflection& reflection = *message.GetReflection();
  return field->is_repeated() ? reflection.FieldSize(message, field)
                              : static_cast<int>(reflection.HasField(message, field));
}

void AppendJsonValue(const Message& message, const FieldDescriptor* field, int index,
                     std::string* out) {
  ValueWriter(message, field, out).Append(index);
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
    const ValueWriter writer(message, field, out);
    for (int k = 0; k < count; ++k) {
      if (k > 0) out->push_back(',');
      writer.Append(k);
    }
    if (repeated) out->push_back(']');
  }
  if (separator == '{') out->push_back('{');
  out->push_back('}');
}

}  // namespace etcdd::http
