// A WebSocket in the place of a request: frames written by hand, so that the client is not the
// library that serves it.

#include "server/net/http1/websocket_session.h"

#include <string>
#include <string_view>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/net/limits.h"
#include "tests/server/net/http1_fixture.h"

namespace etcdd::net {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::StartsWith;

enum Opcode : uint8_t { kMore = 0, kText = 1, kBinary = 2, kClose = 8, kPing = 9, kPong = 10 };

// As a client sends it: masked.
std::string Frame(Opcode opcode, std::string_view payload, bool final = true) {
  std::string frame(1, static_cast<char>((final ? 0x80 : 0) | opcode));
  if (payload.size() < 126) {
    frame.push_back(static_cast<char>(0x80 | payload.size()));
  } else {
    // Of the two longer forms the shortest that does.
    const bool two_bytes = payload.size() < 65536;
    frame.push_back(static_cast<char>(0x80 | (two_bytes ? 126 : 127)));
    for (int shift = two_bytes ? 8 : 56; shift >= 0; shift -= 8) {
      frame.push_back(static_cast<char>(payload.size() >> shift));
    }
  }
  constexpr std::string_view kMask = "mask";
  frame.append(kMask);
  for (size_t i = 0; i < payload.size(); ++i) {
    frame.push_back(static_cast<char>(payload[i] ^ kMask[i % 4]));
  }
  return frame;
}

struct Message {
  int opcode;
  std::string payload;
  bool operator==(const Message& other) const {
    return opcode == other.opcode && payload == other.payload;
  }
};

// What a server sends: whole messages, not masked.
std::vector<Message> Parse(std::string_view bytes) {
  std::vector<Message> messages;
  const auto byte = [&bytes](size_t at) { return static_cast<uint8_t>(bytes[at]); };
  while (bytes.size() >= 2) {
    EXPECT_EQ(byte(0) & 0xf0, 0x80);
    const int opcode = byte(0) & 0xf;
    size_t size = byte(1);
    size_t head = 2;
    if (size >= 126) {
      head += size == 126 ? 2 : 8;
      size = 0;
      for (size_t i = 2; i < head; ++i) size = size << 8 | byte(i);
    }
    EXPECT_LE(head + size, bytes.size());
    messages.push_back({opcode, std::string(bytes.substr(head, size))});
    bytes.remove_prefix(std::min(bytes.size(), head + size));
  }
  return messages;
}

class WebSocketTest : public Http1SessionTest {
 protected:
  static std::string Upgrade(std::string_view target, std::string_view more = "") {
    return "GET " + std::string(target) +
           " HTTP/1.1\r\nHost: me\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\n"
           "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n" +
           std::string(more) + "\r\n";
  }
  void Open(std::string_view target) {
    Receive(Upgrade(target));
    EXPECT_THAT(TakeOutput(), StartsWith("HTTP/1.1 101 "));
  }
  std::vector<Message> TakeMessages() { return Parse(TakeOutput()); }
};

TEST_F(WebSocketTest, TheHandshakeAndWhatTheHandlerSees) {
  Receive(Upgrade("/pieces?a",
                  "Sec-WebSocket-Protocol: Bearer, the.token\r\nOrigin: http://o\r\nX: y\r\n"));
  const std::string answer = TakeOutput();
  EXPECT_THAT(answer, StartsWith("HTTP/1.1 101 Switching Protocols\r\n"));
  // RFC 6455 section 1.3 has this pair.
  EXPECT_THAT(answer, HasSubstr("Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"));
  EXPECT_THAT(answer, HasSubstr("Sec-WebSocket-Protocol: Bearer\r\n"));
  Receive(Frame(kText, "body"));
  const Http1Request& request = exchange().request();
  EXPECT_EQ(request.method, "POST");
  EXPECT_EQ(request.target, "/pieces?a");
  EXPECT_THAT(request.headers, ElementsAre(std::pair("Host", "me"), std::pair("Origin", "http://o"),
                                           std::pair("Authorization", "Bearer the.token")));
  EXPECT_TRUE(request.tls);
}

TEST_F(WebSocketTest, ATokenMayBeACookie) {
  Receive(Upgrade("/pieces", "Cookie: a=b; token=t\r\n"));
  EXPECT_EQ(exchange().request().header("Authorization"), "Bearer t");
}

TEST_F(WebSocketTest, MessagesAreTheBodyAndLinesAreMessages) {
  Open("/pieces");
  Receive(Frame(kText, "{\"a\":") + Frame(kBinary, "1}"));
  EXPECT_EQ(body_, "{\"a\":1}");
  EXPECT_EQ(ends_, 0);
  exchange().StartStream({});
  EXPECT_TRUE(exchange().Write("one\ntwo\n"));
  exchange().Write("three\n");
  Turn();
  EXPECT_THAT(TakeMessages(),
              ElementsAre(Message{kText, "one"}, Message{kText, "two"}, Message{kText, "three"}));
  exchange().End();
  Turn();
  EXPECT_THAT(TakeMessages(), ElementsAre(Message{kClose, "\x03\xe8"}));
  EXPECT_FALSE(session_->finished());
  Receive(Frame(kClose, "\x03\xe8"));
  EXPECT_TRUE(session_->finished());
  EXPECT_EQ(cancelled_, 0);
}

TEST_F(WebSocketTest, AnAnswerWithoutAStreamTakesOneMessage) {
  Open("/whole");
  EXPECT_THAT(exchanges_, IsEmpty());
  Receive(Frame(kText, "bo", /*final=*/false) + Frame(kPing, "p") + Frame(kMore, "dy"));
  EXPECT_EQ(exchange().request().body, "body");
  Http1Response response;
  response.status = 404;
  response.body = "{}";
  exchange().Respond(response);
  Turn();
  EXPECT_THAT(TakeMessages(),
              ElementsAre(Message{kPong, "p"}, Message{kText, "{}"}, Message{kClose, "\x03\xe8"}));
}

TEST_F(WebSocketTest, AMessageAboveTheLimitEndsIt) {
  Open("/whole");
  Receive(Frame(kText, "eleven bytes"));
  EXPECT_THAT(exchanges_, IsEmpty());
  EXPECT_THAT(TakeMessages(), ElementsAre(Message{kClose, "\x03\xf1"}));
}

TEST_F(WebSocketTest, EveryByteAlone) {
  for (const char byte : Upgrade("/pieces") + Frame(kText, std::string(300, 'x'))) {
    Receive(std::string_view(&byte, 1));
  }
  EXPECT_EQ(body_, std::string(300, 'x'));
}

TEST_F(WebSocketTest, AClientThatGoesCancels) {
  Open("/pieces");
  Receive(Frame(kClose, ""));
  EXPECT_EQ(cancelled_, 1);
  EXPECT_THAT(TakeMessages(), ElementsAre(Message{kClose, "\x03\xe8"}));
  EXPECT_TRUE(session_->finished());
  NewSession();
  Open("/pieces");
  session_->OnConnectionLost();
  EXPECT_EQ(cancelled_, 2);
  EXPECT_FALSE(exchange().Write("x"));
}

TEST_F(WebSocketTest, ASlowReaderStopsTheHandlerAndStartsItAgain) {
  Open("/pieces");
  int writable = 0;
  exchange().OnWritable([&writable] { ++writable; });
  blocked_ = true;
  int written = 1;
  while (exchange().Write(std::string(100'000, 'w') + "\n")) ++written;
  EXPECT_LE(written, 12);
  EXPECT_FALSE(session_->wants_input());
  Turn();
  EXPECT_EQ(writable, 0);
  blocked_ = false;
  Turn();
  EXPECT_EQ(writable, 1);
  EXPECT_EQ(TakeMessages().size(), static_cast<size_t>(written));
  EXPECT_TRUE(session_->wants_input());
}

TEST_F(WebSocketTest, AHeldBodyWaits) {
  Open("/pieces");
  exchange().HoldBody(true);
  Receive(Frame(kText, "one"));
  Receive(Frame(kText, "two"));
  Receive(Frame(kText, std::string(200'000, 'x')));
  EXPECT_EQ(body_, "");
  EXPECT_FALSE(session_->wants_input());
  exchange().HoldBody(false);
  Turn();
  EXPECT_EQ(body_, "onetwo" + std::string(200'000, 'x'));
}

TEST_F(WebSocketTest, WhatIsNoUpgrade) {
  Receive(Upgrade("/no-websocket"));
  EXPECT_EQ(exchanges_.size(), 1u);  // a request like any other
  NewSession();
  std::string wrong = Upgrade("/pieces");
  wrong.replace(wrong.find("Version: 13"), 11, "Version: 12");
  Receive(wrong);
  EXPECT_THAT(TakeOutput(), Not(StartsWith("HTTP/1.1 101")));
  EXPECT_EQ(exchanges_.size(), 1u);
  EXPECT_TRUE(session_->finished());
}

TEST_F(WebSocketTest, BrokenFramesEndIt) {
  Open("/pieces");
  Receive(
      "\x81\x03"
      "abc");  // not masked
  EXPECT_EQ(cancelled_, 1);
  EXPECT_THAT(TakeMessages(), ElementsAre(Message{kClose, "\x03\xea"}));
}

TEST_F(WebSocketTest, AStoppingServerSaysSo) {
  Open("/pieces");
  session_->Drain();
  Turn();
  EXPECT_EQ(cancelled_, 1);
  EXPECT_THAT(TakeMessages(), ElementsAre(Message{kClose, "\x03\xe9"}));
  EXPECT_FALSE(session_->finished());
  Advance(kLingerMax);  // the client says nothing
  EXPECT_TRUE(session_->finished());
}

TEST_F(WebSocketTest, TheChunksOfAFiniteAnswerAreFragmentsOfOneMessage) {
  Open("/whole");
  Receive(Frame(kText, "{}"));
  Http1Response head;
  head.finite = true;
  exchange().StartStream(head);
  exchange().Write("one");
  exchange().Write("two");
  exchange().End();
  Turn();
  // Text, continuation, final continuation, close (RFC 6455 section 5.4).
  EXPECT_THAT(TakeOutput(), StartsWith(std::string("\x01\x03one\x00\x03two\x80\x00\x88", 13)));
}

}  // namespace
}  // namespace etcdd::net
