#pragma once

// Bytes become messages as they do in etcd's programs, whose limits are not those of the protobuf
// library for C++.
//
// Thread-safe. A message of the greatest depth takes about 2 MiB of stack.

#include <string_view>

namespace google::protobuf {
class Message;
}

namespace etcdd::proto {

// Levels of messages inside each other, the outermost included; a Txn inside a Txn takes two. etcd
// 3.7 reads 10,000, and a log entry is one of them.
inline constexpr int kDepthMax = 9999;
// What the library reads unless it is told otherwise, and with it etcdd 6f185a9.
inline constexpr int kLibraryDepthMax = 101;

// As etcd 3.7 reads what a client sends. False: `bytes` are no such message, or it is too deep.
bool Parse(std::string_view bytes, google::protobuf::Message* message);

}  // namespace etcdd::proto
