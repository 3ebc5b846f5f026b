#include "server/http/json_steps.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "proto/parse.h"
#include "server/http/json_codec.h"

namespace etcdd::http {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// A longer message inside another one is taken field by field as well.
constexpr uint64_t kWholeMessageBytesMax = 64 << 10;
// The wire types that etcd's messages have.
constexpr uint64_t kVarint = 0;
constexpr uint64_t kLengthDelimited = 2;

}  // namespace

JsonSteps::JsonSteps(const base::Reply& reply, const Message& prototype) {
  reply.ForEachPiece(
      [this](std::string_view piece, const base::Bytes&) { pieces_.push_back(piece); });
  std::reverse(pieces_.begin(), pieces_.end());
  open_.push_back({std::unique_ptr<Message>(prototype.New()), reply.size()});
}

absl::StatusOr<std::string> JsonSteps::Next(size_t bytes) {
  std::string out;
  while (!done() && out.size() < bytes) {
    if (position_ == open_.back().end) {
      AppendPunctuation(nullptr, &out);
      open_.pop_back();
    } else if (!AppendNextField(&out)) {
      return absl::InternalError("grpc: failed to unmarshal the received message");
    }
  }
  return out;
}

bool JsonSteps::AppendNextField(std::string* out) {
  field_.clear();
  uint64_t tag = 0;
  uint64_t number = 0;
  if (!TakeVarint(&tag) || !TakeVarint(&number)) return false;
  const uint64_t type = tag & 7;
  const uint64_t length = type == kLengthDelimited ? number : 0;
  if ((type != kVarint && type != kLengthDelimited) || length > open_.back().end - position_) {
    return false;
  }
  Message& decoded = *open_.back().decoded;
  const auto& reflection = *decoded.GetReflection();
  const FieldDescriptor* const field =
      decoded.GetDescriptor()->FindFieldByNumber(static_cast<int>(tag >> 3));
  if (field != nullptr && field->message_type() != nullptr && length > kWholeMessageBytesMax) {
    AppendPunctuation(field, out);
    const Message* inner = reflection.GetMessageFactory()->GetPrototype(field->message_type());
    open_.push_back({std::unique_ptr<Message>(inner->New()), position_ + length});
    return true;
  }
  if (!Take(length) || !proto::Parse(field_, &decoded)) return false;
  const int count = field != nullptr ? JsonValueCount(decoded, field) : 0;
  for (int index = 0; index < count; ++index) {
    AppendPunctuation(field, out);
    AppendJsonValue(decoded, field, index, out);
  }
  return true;
}

bool JsonSteps::Take(uint64_t bytes) {
  if (bytes > open_.back().end - position_) return false;
  position_ += bytes;
  while (bytes > 0) {
    std::string_view& piece = pieces_.back();
    const std::string_view taken = piece.substr(0, bytes);
    field_.append(taken);
    bytes -= taken.size();
    piece.remove_prefix(taken.size());
    if (piece.empty()) pieces_.pop_back();
  }
  return true;
}

bool JsonSteps::TakeVarint(uint64_t* value) {
  for (int shift = 0; shift < 64 && Take(1); shift += 7) {
    const auto byte = static_cast<uint8_t>(field_.back());
    *value |= uint64_t{byte & 0x7fU} << shift;
    if (byte < 0x80) return true;
  }
  return false;
}

void JsonSteps::AppendPunctuation(const FieldDescriptor* field, std::string* out) {
  const FieldDescriptor*& last = open_.back().last_field;
  const bool in_list = last != nullptr && last->is_repeated();
  if (in_list && field == last) return out->push_back(',');
  if (in_list) out->push_back(']');
  if (last == nullptr) out->push_back('{');
  if (field == nullptr) return out->push_back('}');
  absl::StrAppend(out, last != nullptr ? ",\"" : "\"", field->name(),
                  field->is_repeated() ? "\":[" : "\":");
  last = field;
}

}  // namespace etcdd::http
