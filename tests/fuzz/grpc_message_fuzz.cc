// Feeds the reader of gRPC messages: however the bytes are cut, the same messages and the same end
// come out, none longer than allowed. The texts of headers go through their parsers as well.

#include "server/net/http2/message_reader.h"

#include <string>
#include <vector>

#include "server/base/check.h"
#include "server/net/http2/grpc_codec.h"
#include "tests/fuzz/driver.h"

namespace etcdd::testing {
namespace {

constexpr size_t kMessageBytesMax = 1 << 16;

struct Outcome {
  std::vector<std::string> messages;
  std::string error;
  bool idle = false;
  bool operator==(const Outcome&) const = default;
};

Outcome Read(std::string_view bytes, net::MessageEncoding encoding, size_t step) {
  net::MessageReader reader;
  reader.Reset(kMessageBytesMax, encoding, "name");
  Outcome outcome;
  for (; !bytes.empty(); bytes.remove_prefix(std::min(step, bytes.size()))) {
    std::string_view piece = bytes.substr(0, step);
    while (!piece.empty()) {
      std::string_view message;
      absl::Status error;
      const auto result = reader.Next(&piece, &message, &error);
      ETCDD_CHECK(reader.assembling() <= kMessageBytesMax);
      if (result == net::MessageReader::Outcome::kNeedMore) break;
      if (result == net::MessageReader::Outcome::kError) {
        outcome.error = error.ToString();
        return outcome;
      }
      ETCDD_CHECK(message.size() <= kMessageBytesMax);
      outcome.messages.emplace_back(message);
    }
  }
  outcome.idle = reader.idle();
  return outcome;
}

bool FuzzGrpcMessage(std::string_view input) {
  if (input.empty()) return false;
  const auto encoding = static_cast<net::MessageEncoding>(static_cast<uint8_t>(input[0]) % 3);
  const size_t step = static_cast<uint8_t>(input[0]) / 3 + size_t{1};
  input.remove_prefix(1);
  const Outcome whole = Read(input, encoding, input.size() + 1);
  ETCDD_CHECK(Read(input, encoding, step) == whole);

  net::ParseGrpcTimeout(input);
  net::ParseMethodPath(input);
  for (const char c : net::PercentEncode(input)) ETCDD_CHECK(c >= ' ' && c <= '~');
  const auto back = net::DecodeBinaryHeader(net::EncodeBinaryHeader(input));
  ETCDD_CHECK(back.has_value() && *back == input);
  net::DecodeBinaryHeader(input);
  ETCDD_CHECK(net::PercentDecode(net::PercentEncode(input)) == input);
  return !whole.messages.empty();
}

const Target kGrpcMessageTarget("grpc_message", FuzzGrpcMessage);

}  // namespace
}  // namespace etcdd::testing
