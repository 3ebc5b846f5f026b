// What connections hold open is counted, bounded in the sum, and given back.

#include "server/net/connection_memory.h"

#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "gtest/gtest.h"
#include "server/net/http2/http2_frame.h"
#include "tests/server/net/http1_fixture.h"
#include "tests/server/net/http2_fixture.h"

namespace etcdd::net {
namespace {

constexpr int kResourceExhausted = 8;

TEST(ConnectionMemoryTest, ANewcomerGetsItsPlaceWhenThereIsRoom) {
  base::ClientMemory all({.open_bytes_max = 825, .reserve_bytes = 160'000});
  all.watches.Set(500);
  ConnectionMemory connection(&all);
  {
    base::MemoryAccount part(&connection);
    part.Set(400);
    EXPECT_FALSE(connection.HasRoom(1));
    EXPECT_EQ(all.newcomers.bytes(), 400);
    all.watches.Set(300);
    EXPECT_TRUE(connection.HasRoom(100));
    EXPECT_EQ(all.newcomers.bytes(), 0);
    EXPECT_EQ(all.open.bytes(), 400);
    EXPECT_EQ(connection.owner()->total(), 400);
    EXPECT_FALSE(connection.HasRoom(101));
    // A room that shrinks below what is open leaves the reserve.
    all.open_bytes_max = 80;
    all.in_reserve.Set(4000);
    EXPECT_TRUE(connection.HasReserve(16'000));
    EXPECT_FALSE(connection.HasReserve(16'001));
    EXPECT_TRUE(connection.MayKeepOutput(kShortHeadBytesMax + 1));
    all.unread_text.Set(150'000);
    EXPECT_FALSE(connection.MayKeepOutput(kShortHeadBytesMax + 1));
  }
  EXPECT_EQ(all.open.bytes(), 0);
}

TEST(ConnectionMemoryTest, StreamsAreRefusedWhileCallsPass) {
  Http2Pair pair;
  base::ClientMemory& memory = pair.server.memory;
  memory.open_bytes_max = 100'000;
  std::vector<int32_t> ids(100);
  for (int32_t& id : ids) {
    id = pair.client.Request(TestClient::GrpcHeaders("/test.Echo/Stream"), "", false);
  }
  pair.Exchange();
  EXPECT_FALSE(pair.client.stream(ids.front()).closed);
  EXPECT_EQ(pair.client.stream(ids.back()).grpc_status(), kResourceExhausted);
  EXPECT_EQ(pair.server.session()->open_streams() + memory.refusals, ids.size());

  // Also when nothing is left of the reserve.
  memory.open_bytes_max = memory.reserve_bytes = 0;
  const int32_t call = pair.client.Call("/test.Echo/Unary", "small");
  pair.Exchange();
  EXPECT_EQ(pair.client.stream(call).grpc_status(), 0);
  pair.client.Call("/test.Echo/Hold", "first");
  const int32_t second = pair.client.Call("/test.Echo/Hold", "second");
  pair.Exchange();
  EXPECT_EQ(pair.client.stream(second).grpc_status(), kResourceExhausted);
  pair.server.LoseConnection();
  EXPECT_EQ(memory.held(), 0);
}

TEST(ConnectionMemoryTest, HandshakesBorrowHalfOfTheFreeRoom) {
  base::ClientMemory all;
  all.open_bytes_max = 1000;
  all.newcomer_bytes_max = 400;
  all.newcomers.Set(800);
  EXPECT_TRUE(ConnectionMemory::TakesNewcomers(all));
  all.open.Set(2);
  EXPECT_FALSE(ConnectionMemory::TakesNewcomers(all));
}

TEST(ConnectionMemoryTest, ALongDataFrameDoesNotWaitForItsEnd) {
  const std::string body(10'000, 'b');
  const std::string frame = Frame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 1, body);
  FrameReader reader;
  FrameHeader header;
  std::string received;
  for (size_t at = 0; at < frame.size(); at += 7) {
    std::string_view input = std::string_view(frame).substr(at, 7);
    std::string_view payload;
    while (reader.Next(&input, &header, &payload) == FrameReader::Outcome::kFrame) {
      received.append(payload);
      ASSERT_EQ(header.length, payload.size());
      ASSERT_EQ(header.Has(NGHTTP2_FLAG_END_STREAM), received.size() == body.size());
    }
    ASSERT_LT(reader.partial_bytes(), kFrameHeaderBytes);
  }
  EXPECT_EQ(received, body);
}

TEST_F(Http1SessionTest, ALongHeaderNeedsRoomAndAShortOneDoesNot) {
  Receive("GET / HTTP/1.1\r\nHost: a\r\nNote: " + std::string(20'000, 'x') + "\r\n\r\n");
  ASSERT_EQ(exchanges_.size(), 1);
  EXPECT_GT(memory_.open.bytes(), 20'000);
  exchange().Respond({});
  memory_.open_bytes_max = 0;
  Receive("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  ASSERT_EQ(exchanges_.size(), 2);
  exchange().Respond({});
  Receive("GET / HTTP/1.1\r\nHost: a\r\nNote: " + std::string(20'000, 'x'));
  EXPECT_TRUE(absl::StrContains(TakeOutput(), "HTTP/1.1 431 "));
  EXPECT_TRUE(session_->finished());
  session_.reset();
  EXPECT_EQ(memory_.open.bytes() + memory_.newcomers.bytes(), 0);
}

}  // namespace
}  // namespace etcdd::net
