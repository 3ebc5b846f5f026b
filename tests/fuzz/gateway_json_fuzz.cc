// Feeds arbitrary text to the gateway's way in: as one message and as the body of a stream. It is
// taken or refused; what is taken is written as JSON that reads back as the same message, and a
// body is cut the same way however it arrives.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "proto/rpc.pb.h"
#include "server/base/check.h"
#include "server/http/json_codec.h"
#include "server/http/message_splitter.h"
#include "tests/fuzz/driver.h"

namespace etcdd::http {
namespace {

constexpr size_t kMessageBytesMax = 1 << 10;

template <typename T>
bool CheckMessage(std::string_view json) {
  T message;
  if (!MessageFromJson(json, &message).ok()) return false;
  std::string text;
  AppendJson(message, &text);
  T again;
  ETCDD_CHECK(MessageFromJson(text, &again).ok());
  ETCDD_CHECK(again.SerializeAsString() == message.SerializeAsString());
  return true;
}

std::vector<std::string> Split(std::string_view body, size_t step) {
  MessageSplitter splitter(kMessageBytesMax);
  std::vector<std::string> messages;
  for (size_t at = 0; at < body.size(); at += step) {
    splitter.Append(body.substr(at, step));
    while (true) {
      const auto next = splitter.Next();
      if (!next.ok()) return messages;
      if (!*next) break;
      ETCDD_CHECK((*next)->size() <= kMessageBytesMax);
      messages.push_back(**next);
    }
  }
  return messages;
}

bool FuzzGatewayJson(std::string_view text) {
  const bool taken = CheckMessage<etcdserverpb::TxnRequest>(text);
  CheckMessage<etcdserverpb::WatchRequest>(text);
  CheckMessage<etcdserverpb::MemberAddRequest>(text);
  const std::vector<std::string> messages = Split(text, text.size() + 1);
  ETCDD_CHECK(Split(text, 1) == messages);
  return taken;
}

const testing::Target kGatewayJsonTarget("gateway_json", FuzzGatewayJson);

}  // namespace
}  // namespace etcdd::http
