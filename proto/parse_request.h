#pragma once

// Parses what a client sends. The library keeps each unknown field of two bytes in 16 or more, and
// copies them with the message. A member has no use for them.
//
// Thread-safe, and as recursive as parse.h.

#include <cstddef>
#include <string_view>

namespace google::protobuf {
class Message;
}

namespace etcdd::proto {

// Up to this length, unknown fields cost too little to look for them.
inline constexpr size_t kShortRequestBytesMax = 64 << 10;

// Accepts the same bytes as Parse, and finds the same known fields. Only a short request keeps its
// unknown fields.
bool ParseRequest(std::string_view bytes, google::protobuf::Message* message);

}  // namespace etcdd::proto
