#include "server/net/http2/message_reader.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace etcdd::net {
namespace {

// The whole length of a message is allocated once this much, or a quarter of it, has arrived. So
// requests that wait for their turn take little more than they have sent.
constexpr size_t kFirstReserveBytes = 128 << 10;

void FreeText(std::string* text) {
  if (text->capacity() > std::string().capacity()) std::string().swap(*text);
  text->clear();
}

}  // namespace

void MessageReader::Reset(size_t size_max, MessageEncoding encoding,
                          std::string_view encoding_name, TooLargeError too_large_error) {
  size_max_ = size_max;
  too_large_error_ = too_large_error;
  encoding_ = encoding;
  encoding_name_ = encoding_name;
  prefix_have_ = 0;
  FreeText(&buffer_);
  DropDelivered();
}

void MessageReader::DropDelivered() { FreeText(&delivered_); }

MessageReader::Outcome MessageReader::Next(std::string_view* input, std::string_view* message,
                                           absl::Status* error) {
  if (prefix_have_ < kMessagePrefixBytes) {
    const size_t count = std::min(input->size(), kMessagePrefixBytes - prefix_have_);
    if (count > 0) std::memcpy(prefix_bytes_ + prefix_have_, input->data(), count);
    prefix_have_ += count;
    input->remove_prefix(count);
    if (prefix_have_ < kMessagePrefixBytes) return Outcome::kNeedMore;
    const auto prefix = ReadMessagePrefix(prefix_bytes_);
    if (!prefix.has_value()) {
      *error = absl::InternalError("grpc: received unexpected payload format");
      return Outcome::kError;
    }
    prefix_ = *prefix;
    if (prefix_.size > size_max_) {
      *error = too_large_error_(prefix_.size, size_max_);
      return Outcome::kError;
    }
  }
  const size_t missing = prefix_.size - buffer_.size();
  if (buffer_.empty() && input->size() >= missing) {
    const std::string_view raw = input->substr(0, missing);
    input->remove_prefix(missing);
    return Deliver(raw, message, error);
  }
  const size_t count = std::min(input->size(), missing);
  if (buffer_.size() + count > std::min<size_t>(prefix_.size / 4, kFirstReserveBytes)) {
    buffer_.reserve(prefix_.size);
  }
  buffer_.append(input->substr(0, count));
  input->remove_prefix(count);
  if (count < missing) return Outcome::kNeedMore;
  delivered_ = std::move(buffer_);
  buffer_.clear();
  return Deliver(delivered_, message, error);
}

void MessageReader::Take(std::string_view message, std::string* out) {
  if (message.data() == delivered_.data() && message.size() == delivered_.size()) {
    out->swap(delivered_);
  } else {
    out->assign(message);
  }
}

MessageReader::Outcome MessageReader::Deliver(std::string_view raw, std::string_view* message,
                                              absl::Status* error) {
  prefix_have_ = 0;
  if (!prefix_.compressed) {
    *message = raw;
    return Outcome::kMessage;
  }
  switch (encoding_) {
    case MessageEncoding::kIdentity:
      *error =
          absl::InternalError("grpc: compressed flag set with identity or empty encoding");
      return Outcome::kError;
    case MessageEncoding::kUnknown:
      *error = absl::UnimplementedError(
          absl::StrCat("grpc: Decompressor is not installed for grpc-encoding \"",
                       absl::string_view(encoding_name_.data(), encoding_name_.size()), "\""));
      return Outcome::kError;
    case MessageEncoding::kGzip: break;
  }
  auto inflated = GunzipMessage(raw, size_max_);
  if (!inflated.ok()) {
    *error = inflated.status();
    return Outcome::kError;
  }
  delivered_ = *std::move(inflated);
  *message = delivered_;
  return Outcome::kMessage;
}

}  // namespace etcdd::net
