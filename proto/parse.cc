#include "proto/parse.h"

#include <climits>
#include <cstdint>

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/message.h>

namespace etcdd::proto {

using google::protobuf::Message;

bool Parse(std::string_view bytes, Message* message) {
  if (bytes.size() > INT_MAX) return false;
  const int size = static_cast<int>(bytes.size());
  if (message->ParseFromArray(bytes.data(), size)) return true;
  // A stream takes another limit, and is slower.
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(bytes.data()), size);
  in.SetRecursionLimit(kDepthMax - 1);
  return message->ParseFromCodedStream(&in) && in.ConsumedEntireMessage();
}

}  // namespace etcdd::proto
