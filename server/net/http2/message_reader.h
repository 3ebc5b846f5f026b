#pragma once

// Cuts a stream of request bytes into gRPC messages: the five-byte prefix and the message may come
// in any pieces. A message that lies whole in one piece is handed out as a view into that piece.
//
// Confined to one loop.

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/net/http2/grpc_codec.h"

namespace etcdd::net {

// What "grpc-encoding" of the request promised.
enum class MessageEncoding { kIdentity, kGzip, kUnknown };

class MessageReader {
 public:
  enum class Outcome { kNeedMore, kMessage, kError };
  using TooLargeError = absl::Status (*)(size_t size, size_t size_max);

  // Starts over. Messages above `size_max` bytes (before and after decompression) are refused.
  // `encoding_name` is used in an error text and must outlive the reading.
  void Reset(size_t size_max, MessageEncoding encoding, std::string_view encoding_name,
             TooLargeError too_large_error = MessageTooLargeError);

  // Takes bytes off the front of `input` up to the end of one message. kMessage: `message` is valid
  // until the next call and no longer than `input`'s bytes. kError: `error` says why, nothing more
  // can be read. kNeedMore: `input` is empty.
  Outcome Next(std::string_view* input, std::string_view* message, absl::Status* error);

  // Puts the message that Next has just handed out into `out`, without a copy if it can.
  void Take(std::string_view message, std::string* out);

  // Frees the message that Next has handed out.
  void DropDelivered();

  // Bytes held of a message that is not complete.
  size_t assembling() const { return buffer_.size(); }
  // Bytes to come of a message that has begun. Known once its prefix is there.
  size_t missing() const {
    return prefix_have_ == kMessagePrefixBytes ? prefix_.size - buffer_.size() : 0;
  }
  // True between messages.
  bool idle() const { return prefix_have_ == 0; }

 private:
  Outcome Deliver(std::string_view raw, std::string_view* message, absl::Status* error);

  size_t size_max_ = 0;
  TooLargeError too_large_error_ = MessageTooLargeError;
  MessageEncoding encoding_ = MessageEncoding::kIdentity;
  std::string_view encoding_name_;
  char prefix_bytes_[kMessagePrefixBytes] = {};
  size_t prefix_have_ = 0;
  MessagePrefix prefix_;   // valid when prefix_have_ == kMessagePrefixBytes
  std::string buffer_;     // of the current message when it comes in pieces
  std::string delivered_;  // what the last message view points to, unless it is in the input
};

}  // namespace etcdd::net
