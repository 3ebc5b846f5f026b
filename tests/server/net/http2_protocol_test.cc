// HTTP/2 frame by frame: what a client may not do and how it is told (RFC 9113; section numbers in
// comments), and the cutting of frames.

#include <nghttp2/nghttp2.h>

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/net/http1/http1_session.h"
#include "server/net/http2/header_codec.h"
#include "server/net/http2/http2_frame.h"
#include "server/net/limits.h"
#include "tests/server/net/http2_fixture.h"

namespace etcdd::net {
namespace {

using ::testing::ElementsAre;

std::string Number(uint32_t value) {
  char bytes[4];
  WriteBigEndian32(value, bytes);
  return {bytes, sizeof bytes};
}

std::string Setting(char id, uint32_t value) { return std::string{'\0', id} + Number(value); }

struct Received {
  FrameHeader header;
  std::string payload;
};

std::vector<Received> Frames(std::string_view bytes) {
  std::vector<Received> frames;
  FrameReader reader;
  FrameHeader header;
  std::string_view payload;
  while (reader.Next(&bytes, &header, &payload) == FrameReader::Outcome::kFrame) {
    frames.push_back({header, std::string(payload)});
  }
  return frames;
}

// A client that writes its frames itself. The connection is set up; headers of a request to
// `method` are a block without references, so that blocks do not depend on each other.
class RawClient {
 public:
  explicit RawClient(Http2Options options = {}, const Http1Options* http = nullptr)
      : server(std::move(options), http) {
    server.Receive(std::string(kPreface) + Frame(NGHTTP2_SETTINGS, 0, 0, ""));
    server.TakeOutput();
  }

  static std::string Block(std::string_view path) {
    std::string block = "\x83\x86";  // POST, http
    const auto field = [&block](std::string_view name, std::string_view value) {
      block += '\0';
      block += static_cast<char>(name.size());
      block += name;
      block += static_cast<char>(value.size());
      block += value;
    };
    field(":path", path);
    field("content-type", "application/grpc");
    return block;
  }
  static std::string Headers(int32_t id, std::string_view path, uint8_t flags = 0) {
    return Frame(NGHTTP2_HEADERS, static_cast<uint8_t>(NGHTTP2_FLAG_END_HEADERS | flags), id,
                 Block(path));
  }

  std::vector<Received> Exchange(std::string_view bytes) {
    server.Receive(bytes);
    return Frames(server.TakeOutput());
  }
  // "goaway CODE", "reset STREAM CODE" for each such frame of the answer.
  std::vector<std::string> Complaints(std::string_view bytes) {
    std::vector<std::string> complaints;
    for (const Received& frame : Exchange(bytes)) {
      if (frame.header.type == NGHTTP2_GOAWAY) {
        complaints.push_back(absl::StrCat("goaway ", ReadBigEndian32(frame.payload.data() + 4)));
      } else if (frame.header.type == NGHTTP2_RST_STREAM) {
        complaints.push_back(absl::StrCat("reset ", frame.header.stream, " ",
                                          ReadBigEndian32(frame.payload.data())));
      }
    }
    return complaints;
  }

  TestServer server;
};

TEST(Http2ProtocolTest, WhatEndsTheConnection) {
  constexpr uint8_t kEnd = NGHTTP2_FLAG_END_HEADERS;
  const std::string hold = RawClient::Headers(1, "/test.Echo/Hold");
  const struct {
    const char* rule;
    std::string bytes;
    uint32_t code;
  } cases[] = {
      {"4.2 too long", Frame(NGHTTP2_DATA, 0, 1, std::string(kFrameBytesMax + 1, 'x')), 6},
      {"4.3 broken block", Frame(NGHTTP2_HEADERS, kEnd, 1, "\xff\xff\xff\xff\xff\xff"), 9},
      {"5.1 data on an idle stream", Frame(NGHTTP2_DATA, 0, 1, "x"), 1},
      {"5.1 reset of an even stream", Frame(NGHTTP2_RST_STREAM, 0, 2, Number(0)), 1},
      {"5.1 window of an even stream", Frame(NGHTTP2_WINDOW_UPDATE, 0, 2, Number(1)), 1},
      {"5.1.1 even stream", RawClient::Headers(2, "/test.Echo/Hold"), 1},
      {"6.1 data for the connection", Frame(NGHTTP2_DATA, 0, 0, "x"), 1},
      {"6.1 padding", hold + Frame(NGHTTP2_DATA, NGHTTP2_FLAG_PADDED, 1, "\x05xxxx"), 1},
      {"6.2 headers for the connection", Frame(NGHTTP2_HEADERS, kEnd, 0, ""), 1},
      {"6.2 padding", Frame(NGHTTP2_HEADERS, kEnd | NGHTTP2_FLAG_PADDED, 1, "\x09"), 1},
      {"6.3 priority for the connection", Frame(NGHTTP2_PRIORITY, 0, 0, "12345"), 1},
      {"6.3 priority length", Frame(NGHTTP2_PRIORITY, 0, 1, "1234"), 6},
      {"6.3 priority below itself", Frame(NGHTTP2_PRIORITY, 0, 3, Number(3) + "x"), 1},
      {"6.2 headers below themselves",
       Frame(NGHTTP2_HEADERS, kEnd | NGHTTP2_FLAG_PRIORITY, 1, Number(0x80000001) + "x"), 1},
      {"6.4 reset length", hold + Frame(NGHTTP2_RST_STREAM, 0, 1, "123"), 6},
      {"6.5 settings of a stream", Frame(NGHTTP2_SETTINGS, 0, 1, ""), 1},
      {"6.5 settings length", Frame(NGHTTP2_SETTINGS, 0, 0, "12345"), 6},
      {"6.5 settings ack", Frame(NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0, Setting(4, 1)), 6},
      {"6.5.2 push", Frame(NGHTTP2_SETTINGS, 0, 0, Setting(2, 2)), 1},
      {"6.5.2 window", Frame(NGHTTP2_SETTINGS, 0, 0, Setting(4, 0x80000000)), 3},
      {"6.5.2 short frames", Frame(NGHTTP2_SETTINGS, 0, 0, Setting(5, 16383)), 1},
      {"6.5.2 long frames", Frame(NGHTTP2_SETTINGS, 0, 0, Setting(5, 1 << 24)), 1},
      {"6.6 push promise", Frame(NGHTTP2_PUSH_PROMISE, kEnd, 1, Number(2)), 1},
      {"6.7 ping of a stream", Frame(NGHTTP2_PING, 0, 1, "12345678"), 1},
      {"6.7 ping length", Frame(NGHTTP2_PING, 0, 0, "1234567"), 6},
      {"6.8 goaway of a stream", Frame(NGHTTP2_GOAWAY, 0, 1, "12345678"), 1},
      {"6.9 no window", Frame(NGHTTP2_WINDOW_UPDATE, 0, 0, Number(0)), 1},
      {"6.9 window length", Frame(NGHTTP2_WINDOW_UPDATE, 0, 0, "123"), 6},
      {"6.9.1 window", Frame(NGHTTP2_WINDOW_UPDATE, 0, 0, Number(0x7fffffff)), 3},
      {"6.10 continuation of nothing", Frame(NGHTTP2_CONTINUATION, kEnd, 1, ""), 1},
      {"6.10 interrupted", Frame(NGHTTP2_HEADERS, 0, 1, "") + Frame(NGHTTP2_PING, 0, 0, "12345678"),
       1},
      {"6.10 other stream",
       Frame(NGHTTP2_HEADERS, 0, 1, "") + Frame(NGHTTP2_CONTINUATION, kEnd, 3, ""), 1},
  };
  for (const auto& test : cases) {
    RawClient client;
    EXPECT_THAT(client.Complaints(test.bytes), ElementsAre(absl::StrCat("goaway ", test.code)))
        << test.rule;
    EXPECT_TRUE(client.server.finished()) << test.rule;
    // Nothing is heard after it.
    EXPECT_TRUE(client.Exchange(RawClient::Headers(9, "/test.Echo/Unary")).empty()) << test.rule;
  }
}

TEST(Http2ProtocolTest, WhatEndsOneStream) {
  const std::string hold = RawClient::Headers(1, "/test.Echo/Hold");
  const std::string ended = RawClient::Headers(1, "/test.Echo/Hold") +
                            Frame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 1, Framed("x"));
  const struct {
    const char* rule;
    std::string bytes;
    uint32_t code;
  } cases[] = {
      {"5.1 data after the end", ended + Frame(NGHTTP2_DATA, 0, 1, "x"), 5},
      {"5.1 headers after the end", ended + RawClient::Headers(1, "/x"), 5},
      {"8.1 trailers that end nothing", hold + RawClient::Headers(1, "/x"), 1},
      {"6.9 no window", hold + Frame(NGHTTP2_WINDOW_UPDATE, 0, 1, Number(0)), 1},
      {"6.9.1 window", hold + Frame(NGHTTP2_WINDOW_UPDATE, 0, 1, Number(0x7fffffff)), 3},
  };
  for (const auto& test : cases) {
    RawClient client;
    EXPECT_THAT(client.Complaints(test.bytes), ElementsAre(absl::StrCat("reset 1 ", test.code)))
        << test.rule;
    EXPECT_EQ(client.server.session()->open_streams(), 0u) << test.rule;
    EXPECT_FALSE(client.server.finished()) << test.rule;
  }
}

TEST(Http2ProtocolTest, TheFirstFrameIsSettings) {
  TestServer server;
  server.Receive(std::string(kPreface) + Frame(NGHTTP2_PING, 0, 0, "12345678"));
  EXPECT_TRUE(server.finished());
}

// 8.1.1: fields and bodies that make no request. Each stands for a kind of its own.
TEST(Http2ProtocolTest, MalformedRequestsAreRefused) {
  using Fields = std::vector<std::pair<std::string, std::string>>;
  const Fields good = {
      {":method", "POST"}, {":scheme", "http"}, {":path", "/test.Echo/Unary"},
      {":authority", "h"}, {"te", "trailers"},  {"content-type", "application/grpc"}};
  const auto with = [&good](Fields more) {
    Fields all = good;
    all.insert(all.end(), more.begin(), more.end());
    return all;
  };
  const auto without = [&good](const std::string& name) {
    Fields rest = good;
    std::erase_if(rest, [&name](const auto& field) { return field.first == name; });
    return rest;
  };
  const auto first = [&good](const std::string& name, const std::string& value) {
    Fields all = good;
    all.insert(all.begin(), {name, value});
    return all;
  };
  const auto instead = [&without](const std::string& name, const std::string& value) {
    Fields all = without(name);
    all.insert(all.begin(), {name, value});
    return all;
  };
  // Who is answered, and not reset.
  enum Taken { kNobody, kGrpc, kAll };
  const struct {
    const char* rule;
    Fields fields;
    Taken taken = kNobody;
    int calls = taken == kNobody ? 0 : 1;
  } cases[] = {
      {"a good one", good, kAll},
      {"8.2.1 blanks around a value", with({{"x", " v "}}), kAll},
      {"8.2.1 letters", with({{"Upper", "x"}})},
      {"8.2.1 a space in a name", with({{"a b", "x"}})},
      {"8.2.1 a colon in a name", with({{"a:b", "x"}})},
      {"8.2.1 no name", with({{"", "x"}})},
      {"8.2.1 a line in a value", with({{"x", "a\r\nb"}})},
      {"8.2.1 a zero byte in a value", with({{"x", std::string("a\0b", 3)}})},
      {"8.2.2 connection", with({{"connection", "keep-alive"}})},
      {"8.2.2 transfer-encoding", with({{"transfer-encoding", "chunked"}}), kGrpc},
      {"8.2.2 keep-alive", with({{"keep-alive", "timeout=5"}}), kGrpc},
      {"8.2.2 proxy-connection", with({{"proxy-connection", "close"}}), kGrpc},
      {"8.2.2 upgrade", with({{"upgrade", "h2c"}}), kGrpc},
      {"8.2.2 te", with({{"te", "trailers, gzip"}}), kGrpc},
      {"8.2.2 empty te", with({{"te", ""}}), kAll},
      {"8.3 of extended CONNECT", first(":protocol", "x"), kGrpc},
      {"8.3 unknown", first(":x", "y")},
      {"8.3 of answers", first(":status", "200")},
      {"8.3 behind others", with({{":authority", "h"}})},
      {"8.3.1 twice", first(":path", "/test.Echo/Unary")},
      {"8.3.1 empty path", instead(":path", ""), kGrpc, 0},
      {"8.3.1 empty scheme", instead(":scheme", ""), kGrpc},
      {"8.3.1 no method", without(":method"), kGrpc, 0},
      {"8.3.1 no scheme", without(":scheme"), kGrpc},
      {"8.3.1 no path", without(":path"), kGrpc, 0},
      {"8.3.1 no authority", without(":authority"), kAll},
      {"8.3.1 a user in it", instead(":authority", "user@h"), kGrpc},
      {"8.3.1 a socket's name", instead(":authority", "/run/etcd@1 a.sock"), kGrpc},
      {"8.1.1 length", with({{"content-length", "6"}}), kAll},
      {"8.1.1 too long", with({{"content-length", "5"}}), kGrpc},
      {"8.1.1 too short", with({{"content-length", "7"}}), kGrpc},
      {"8.1.1 no number", with({{"content-length", "6x"}}), kGrpc},
      {"two content types", with({{"content-type", "text/plain"}}), kAll},
  };
  for (const auto& test : cases) {
    for (const bool grpc : {true, false}) {
      SCOPED_TRACE(absl::StrCat(test.rule, grpc ? ", gRPC" : ", page"));
      std::string block;
      for (auto [name, value] : test.fields) {
        if (!grpc && name == "content-type") value = "application/json";
        block += absl::StrCat(std::string(1, '\0'), std::string(1, static_cast<char>(name.size())),
                              name, std::string(1, static_cast<char>(value.size())), value);
      }
      int pages = 0;
      Http1Handler count = [&pages](const std::shared_ptr<Http1Exchange>& exchange) {
        ++pages;
        exchange->Respond({});
      };
      Http1Options http;
      http.handler = &count;
      RawClient client({}, grpc ? nullptr : &http);
      const std::string headers = Frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, 1, block);
      const std::string body = Frame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 1, Framed("x"));
      const std::vector<std::string> complaints = client.Complaints(headers + body);
      const bool taken = test.taken == kAll || (grpc && test.taken == kGrpc);
      EXPECT_EQ(std::count(complaints.begin(), complaints.end(), "reset 1 1"), taken ? 0 : 1);
      EXPECT_EQ(client.server.echo.calls + pages, taken ? test.calls : 0);
      EXPECT_FALSE(client.server.finished());
    }
  }
}

// A field of 3000 bytes goes into the table once and is then named again and again.
TEST(Http2ProtocolTest, HeadersAboveTheLimitAreRefused) {
  const auto call = [](int32_t id, const std::string& fields) {
    return Frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, id,
                 RawClient::Block("/test.Echo/Unary") + fields) +
           Frame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, id, Framed("x"));
  };
  const std::string insert = "\x40\x01x\x7f\xb9\x16" + std::string(3000, 'v');
  RawClient client;
  HeaderDecoder decoder;
  const auto status = [&](std::string_view bytes) {
    std::string last;
    for (const Received& frame : client.Exchange(bytes)) {
      if (frame.header.type != NGHTTP2_HEADERS) continue;
      const auto head = decoder.Decode(frame.payload);
      if (head != nullptr) last = head->Find("grpc-status").value_or("");
    }
    return last;
  };
  EXPECT_EQ(status(call(1, insert + std::string(300, '\xbe'))), "0");
  EXPECT_EQ(status(call(3, std::string(400, '\xbe'))), "8");
  EXPECT_EQ(status(call(5, "")), "0");
  EXPECT_EQ(client.server.echo.calls, 2);
}

// 5.1: what a client has ended it may not go on with, nor open streams in another order.
TEST(Http2ProtocolTest, FramesOfClosedStreams) {
  const std::string call = RawClient::Headers(5, "/test.Echo/Unary") +
                           Frame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 5, Framed("x"));
  const std::string reset =
      RawClient::Headers(5, "/test.Echo/Hold") + Frame(NGHTTP2_RST_STREAM, 0, 5, Number(8));
  const std::pair<std::string, int> cases[] = {
      {call + RawClient::Headers(5, "/x", NGHTTP2_FLAG_END_STREAM), 5},
      {reset + RawClient::Headers(5, "/x", NGHTTP2_FLAG_END_STREAM), 5},
      {call + RawClient::Headers(3, "/x", NGHTTP2_FLAG_END_STREAM), 1}};
  for (const auto& [bytes, code] : cases) {
    RawClient client;
    EXPECT_THAT(client.Complaints(bytes), ElementsAre(absl::StrCat("goaway ", code)));
  }
  // Late data is an error of its stream alone.
  const std::pair<std::string, int32_t> late[] = {{call, 5}, {reset, 5}, {call, 3}};
  for (const auto& [before, id] : late) {
    RawClient client;
    EXPECT_THAT(client.Complaints(before + Frame(NGHTTP2_DATA, 0, id, "x")),
                ElementsAre(absl::StrCat("reset ", id, " 5")));
    EXPECT_FALSE(client.server.finished());
  }
}

// What gRPC's C core sends for a call that is cancelled before its headers have left.
TEST(Http2ProtocolTest, ACallCancelledBeforeItsHeadersEndsNoOtherCall) {
  RawClient client;
  client.Exchange(RawClient::Headers(1, "/test.Echo/Hold"));
  EXPECT_TRUE(client.Exchange(Frame(NGHTTP2_RST_STREAM, 0, 5, Number(8)) +
                              Frame(NGHTTP2_WINDOW_UPDATE, 0, 5, Number(1)))
                  .empty());
  // The reset has overtaken the headers of an earlier call.
  const auto frames = client.Exchange(RawClient::Headers(3, "/test.Echo/Unary") +
                                      Frame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 3, Framed("x")));
  ASSERT_EQ(frames.size(), 3u);
  EXPECT_EQ(frames[1].payload, Framed("x"));
  EXPECT_EQ(client.server.session()->open_streams(), 1u);
  // No client opens an even stream.
  EXPECT_THAT(client.Complaints(Frame(NGHTTP2_RST_STREAM, 0, 2, Number(8))),
              ElementsAre("goaway 1"));
}

TEST(Http2ProtocolTest, AResetMayOvertakeTheFirstCallOfAConnection) {
  RawClient client;
  const auto frames = client.Exchange(Frame(NGHTTP2_RST_STREAM, 0, 3, Number(8)) +
                                      Frame(NGHTTP2_WINDOW_UPDATE, 0, 3, Number(1)) +
                                      RawClient::Headers(1, "/test.Echo/Unary") +
                                      Frame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 1, Framed("x")));
  ASSERT_EQ(frames.size(), 3u);
  EXPECT_EQ(frames[1].payload, Framed("x"));
}

TEST(Http2ProtocolTest, ResetsOfIdleStreamsAreLimited) {
  RawClient client;
  std::string bytes = RawClient::Headers(1, "/test.Echo/Hold");
  for (uint64_t i = 0; i < kStreamResetBurst; ++i) {
    bytes += Frame(NGHTTP2_RST_STREAM, 0, 3, Number(8));
  }
  EXPECT_TRUE(client.Complaints(bytes).empty());
  EXPECT_THAT(client.Complaints(Frame(NGHTTP2_RST_STREAM, 0, 3, Number(8))),
              ElementsAre("goaway 11"));
}

TEST(Http2ProtocolTest, FramesForAnsweredStreamsAndUnknownOnesAreIgnored) {
  RawClient client;
  // Refused before its body has come.
  client.Exchange(RawClient::Headers(1, "/no.such/Method"));
  EXPECT_TRUE(client.Exchange(Frame(NGHTTP2_DATA, 0, 1, "late") +
                              Frame(NGHTTP2_WINDOW_UPDATE, 0, 1, Number(1)) +
                              Frame(NGHTTP2_RST_STREAM, 0, 1, Number(8)) +
                              RawClient::Headers(1, "/late", NGHTTP2_FLAG_END_STREAM) +
                              Frame(0xbe, 0xff, 7, "unknown"))
                  .empty());
  EXPECT_FALSE(client.server.finished());
}

TEST(Http2ProtocolTest, PaddingAndPriorityAreTakenOff) {
  RawClient client;
  const std::string block = RawClient::Block("/test.Echo/Unary");
  constexpr uint8_t kFlags =
      NGHTTP2_FLAG_END_HEADERS | NGHTTP2_FLAG_PADDED | NGHTTP2_FLAG_PRIORITY;
  const std::string pad(3, '\0');
  const auto frames = client.Exchange(
      Frame(NGHTTP2_HEADERS, kFlags, 1, "\x03" "prior" + block + pad) +
      Frame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM | NGHTTP2_FLAG_PADDED, 1,
            "\x03" + Framed("text") + pad));
  ASSERT_EQ(frames.size(), 3u);
  EXPECT_EQ(frames[1].payload, Framed("text"));
}

TEST(Http2ProtocolTest, ABlockInPiecesIsBounded) {
  RawClient client;
  const std::string block = RawClient::Block("/test.Echo/Unary");
  std::string bytes = Frame(NGHTTP2_HEADERS, 0, 1, block.substr(0, 5)) +
                      Frame(NGHTTP2_CONTINUATION, 0, 1, block.substr(5, 10)) +
                      Frame(NGHTTP2_CONTINUATION, NGHTTP2_FLAG_END_HEADERS, 1, block.substr(15));
  client.Exchange(bytes + Frame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 1, Framed("x")));
  EXPECT_EQ(client.server.echo.calls, 1);
  bytes = Frame(NGHTTP2_HEADERS, 0, 3, "");
  for (int i = 0; i <= kHeaderBlockPiecesMax; ++i) bytes += Frame(NGHTTP2_CONTINUATION, 0, 3, "");
  EXPECT_THAT(client.Complaints(bytes), ElementsAre("goaway 11"));
}

TEST(Http2ProtocolTest, StreamsAboveTheLimitAreRefused) {
  Http2Options options;
  options.streams_max = 2;
  RawClient client(options);
  std::string bytes;
  for (const int32_t id : {1, 3, 5, 7}) bytes += RawClient::Headers(id, "/test.Echo/Hold");
  EXPECT_THAT(client.Complaints(bytes), ElementsAre("reset 5 7", "reset 7 7"));
}

TEST(Http2ProtocolTest, AnswersToBadRequestsDoNotPileUp) {
  RawClient client;
  client.server.BlockOutput(true);
  int32_t id = 1;
  for (size_t bytes = 0; bytes < 64u << 20 && !client.server.finished();) {
    std::string flood;
    for (int i = 0; i < 1000; ++i, id += 2) {
      flood += RawClient::Headers(id, "/no.such.service/Method", NGHTTP2_FLAG_END_STREAM);
    }
    client.server.Receive(flood);
    bytes += flood.size();
  }
  EXPECT_TRUE(client.server.finished());
}

// The window of a client that changes its mind (6.9.2).
TEST(Http2ProtocolTest, ASmallerWindowMayBeOverdrawn) {
  RawClient client;
  const std::string call = RawClient::Headers(1, "/test.Echo/Big") +
                           Frame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 1, Framed("100000"));
  const auto data_bytes = [&client](std::string_view bytes) {
    size_t total = 0;
    for (const Received& frame : client.Exchange(bytes)) {
      if (frame.header.type == NGHTTP2_DATA) total += frame.header.length;
    }
    return total;
  };
  EXPECT_EQ(data_bytes(Frame(NGHTTP2_WINDOW_UPDATE, 0, 0, Number(1 << 20)) + call), 65535u);
  EXPECT_EQ(data_bytes(Frame(NGHTTP2_SETTINGS, 0, 0, Setting(4, 65535 - 1000))), 0u);
  EXPECT_EQ(data_bytes(Frame(NGHTTP2_WINDOW_UPDATE, 0, 1, Number(1000))), 0u);
  EXPECT_EQ(data_bytes(Frame(NGHTTP2_WINDOW_UPDATE, 0, 1, Number(5))), 5u);
  EXPECT_EQ(data_bytes(Frame(NGHTTP2_SETTINGS, 0, 0, Setting(4, 65535))), 1000u);
  EXPECT_EQ(data_bytes(Frame(NGHTTP2_SETTINGS, 0, 0, Setting(4, 1 << 20))),
            100'005u - 65535u - 1005u);
}

TEST(FrameReaderTest, CutsAtEveryByte) {
  const std::string bytes = Frame(NGHTTP2_DATA, 1, 5, "first") + Frame(NGHTTP2_PING, 0, 0, "") +
                            Frame(NGHTTP2_HEADERS, 4, 7, std::string(300, 'h'));
  for (size_t cut = 0; cut <= bytes.size(); ++cut) {
    FrameReader reader;
    FrameHeader header;
    std::string_view payload;
    std::vector<std::string> payloads;
    for (std::string_view part :
         {std::string_view(bytes).substr(0, cut), std::string_view(bytes).substr(cut)}) {
      while (reader.Next(&part, &header, &payload) == FrameReader::Outcome::kFrame) {
        payloads.emplace_back(payload);
      }
      EXPECT_TRUE(part.empty());
    }
    ASSERT_THAT(payloads, ElementsAre("first", "", std::string(300, 'h'))) << cut;
    EXPECT_EQ(header.stream, 7);
  }
}

}  // namespace
}  // namespace etcdd::net
