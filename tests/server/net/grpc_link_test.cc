// A link against a server that is played frame by frame. tests/server/proxy/upstream_test.cc has
// real ones.

#include "server/net/http2/grpc_link.h"

#include <nghttp2/nghttp2.h>
#include <sys/socket.h>
#include <unistd.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/base/check.h"
#include "server/base/clock.h"
#include "server/net/http2/http2_frame.h"

namespace etcdd::net {
namespace {

using std::string_literals::operator""s;

constexpr uint8_t kLastHeaders = NGHTTP2_FLAG_END_HEADERS | NGHTTP2_FLAG_END_STREAM;

struct Frame {
  FrameHeader header;
  std::string payload;
};

std::string MakeFrame(uint8_t type, uint8_t flags, int32_t stream, const std::string& payload) {
  std::string out(kFrameHeaderBytes, '\0');
  WriteFrameHeader({static_cast<uint32_t>(payload.size()), type, flags, stream}, out.data());
  return out + payload;
}

std::string Number(size_t value) {
  std::string out(4, '\0');
  WriteBigEndian32(static_cast<uint32_t>(value), out.data());
  return out;
}

std::string Prefixed(const std::string& message) { return '\0' + Number(message.size()) + message; }

std::string Setting(char id, uint32_t value) {
  return MakeFrame(NGHTTP2_SETTINGS, 0, 0, std::string{'\0', id} + Number(value));
}
std::string WindowUpdate(int32_t stream, uint32_t bytes) {
  return MakeFrame(NGHTTP2_WINDOW_UPDATE, 0, stream, Number(bytes));
}
std::string Headers(int32_t stream) {
  return MakeFrame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, stream, "\x88");
}
std::string Trailers(int32_t stream, char status) {
  return MakeFrame(NGHTTP2_HEADERS, kLastHeaders, stream, "\x00\x0bgrpc-status\x01"s + status);
}

// The sizes of DATA by stream, in their order: "1:5 3:20. ", with a point where the stream ends.
std::string DataSizes(const std::vector<Frame>& frames) {
  std::string text;
  for (const auto& [header, payload] : frames) {
    if (header.type != NGHTTP2_DATA) continue;
    absl::StrAppend(&text, header.stream, ":", payload.size(),
                    header.Has(NGHTTP2_FLAG_END_STREAM) ? ". " : " ");
  }
  return text;
}

std::string DataOf(const std::vector<Frame>& frames, int32_t stream) {
  std::string data;
  for (const auto& [header, payload] : frames) {
    if (header.type == NGHTTP2_DATA && header.stream == stream) data += payload;
  }
  return data;
}

struct Heard final : AnswerHandler {
  void OnMessage(std::string_view message) override { messages.emplace_back(message); }
  void OnEnd(RequestEnd e) override { end = std::move(e); }
  std::vector<std::string> messages;
  std::optional<RequestEnd> end;
};

class GrpcLinkTest : public ::testing::Test, public GrpcLink::Owner {
 protected:
  ~GrpcLinkTest() override { ::close(server_fd_); }

  // Returns the link's first frames.
  std::vector<Frame> Connect(GrpcLink::Options options = {}) {
    int fds[2];
    ETCDD_CHECK(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) == 0);
    server_fd_ = fds[1];
    options.authority = "host:1";
    options.greeting_wait_max = absl::InfiniteDuration();
    link_ = std::make_unique<GrpcLink>(&loop_, &buffer_, this, NewSocketStream(fds[0]), options);
    Say(MakeFrame(NGHTTP2_SETTINGS, 0, 0, ""));
    char preface[NGHTTP2_CLIENT_MAGIC_LEN];
    ETCDD_CHECK(::read(server_fd_, preface, sizeof preface) == sizeof preface);
    std::vector<Frame> frames = ReadFrames();
    Say(MakeFrame(NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0, ""));
    return frames;
  }

  int32_t Open(Heard* heard) { return link_->Open({"/a.B/C", {}}, heard); }
  int32_t Ask(Heard* heard, std::string_view message, std::string_view tail = {}) {
    const int32_t id = Open(heard);
    link_->Send(id, message, tail);
    link_->CloseSend(id);
    return id;
  }

  void Say(const std::string& bytes) {
    loop_.RunTurn(absl::ZeroDuration());
    ETCDD_CHECK(::write(server_fd_, bytes.data(), bytes.size()) == std::ssize(bytes));
    loop_.RunTurn(absl::ZeroDuration());
  }

  // What the link has written since the last call.
  std::vector<Frame> ReadFrames() {
    std::string bytes;
    for (size_t before = 1; std::exchange(before, bytes.size()) != bytes.size();) {
      loop_.RunTurn(absl::ZeroDuration());
      char piece[65536];
      for (ssize_t n = 0; (n = ::read(server_fd_, piece, sizeof piece)) > 0;) {
        bytes.append(piece, static_cast<size_t>(n));
      }
    }
    std::vector<Frame> frames;
    for (size_t at = 0; at < bytes.size();) {
      const FrameHeader header = ReadFrameHeader(bytes.data() + at);
      frames.push_back({header, bytes.substr(at + kFrameHeaderBytes, header.length)});
      at += kFrameHeaderBytes + header.length;
    }
    return frames;
  }

  void OnLinkReady(GrpcLink* /*link*/) override {}
  void OnLinkClosing(GrpcLink* /*link*/, const absl::Status& why, bool /*over*/) override {
    closing_.Update(why);
  }

  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  EventLoop loop_{clock_.get()};
  const ReceiveBuffer buffer_;
  int server_fd_ = -1;
  std::unique_ptr<GrpcLink> link_;
  absl::Status closing_;
  Heard first_;
  Heard second_;
};

TEST_F(GrpcLinkTest, AShortRequestIsOneFrameOfData) {
  Connect();
  Ask(&first_, "mess", "age");
  link_->Send(Open(&second_), "open");
  const std::vector<Frame> frames = ReadFrames();
  EXPECT_EQ(DataSizes(frames), "1:12. 3:9 ");
  EXPECT_EQ(DataOf(frames, 1), Prefixed("message"));
}

TEST_F(GrpcLinkTest, RepliesAreUnderstoodHoweverTheyAreCut) {
  Connect();
  Ask(&first_, "a");
  Ask(&second_, "b");
  const std::string reply = Headers(3) + MakeFrame(NGHTTP2_DATA, 0, 3, Prefixed("yes")) +
                            Trailers(3, '0') + Headers(1) + Trailers(1, '5');
  for (const char byte : reply) Say({byte});
  EXPECT_EQ(second_.messages, std::vector<std::string>{"yes"});
  EXPECT_TRUE(second_.end.value().status.ok());
  EXPECT_TRUE(absl::IsNotFound(first_.end.value().status));
}

TEST_F(GrpcLinkTest, AStreamWindowHoldsItsMessagesBackAndNoOthers) {
  Connect();
  Say(Setting(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 20));
  const int32_t stream = Open(&first_);
  link_->Send(stream, "1234567890");
  link_->Send(stream, "abc");
  Ask(&second_, "other");
  std::vector<Frame> frames = ReadFrames();
  EXPECT_EQ(DataSizes(frames), "1:20 3:10. ");
  link_->Send(stream, "last");
  Say(WindowUpdate(stream, 100));
  EXPECT_EQ(DataOf(frames, stream) + DataOf(ReadFrames(), stream),
            Prefixed("1234567890") + Prefixed("abc") + Prefixed("last"));
}

TEST_F(GrpcLinkTest, LongMessagesTakeTurns) {
  Connect();
  Say(WindowUpdate(0, 10 << 20) + Setting(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 10 << 20));
  const std::string tail(3 << 20, 't');
  Ask(&first_, "head", tail);
  Ask(&second_, std::string(20000, 'y'));
  const std::vector<Frame> frames = ReadFrames();
  EXPECT_TRUE(DataOf(frames, 1) == Prefixed("head" + tail));
  EXPECT_TRUE(DataSizes(frames).starts_with("1:16384 3:16384 1:16384 3:3621. 1:16384 "));
}

TEST_F(GrpcLinkTest, AnEarlyAnswerStopsTheRequest) {
  Connect();
  Ask(&first_, std::string(100000, 'x'));
  ReadFrames();
  Say(Headers(1) + Trailers(1, '8'));
  EXPECT_TRUE(absl::IsResourceExhausted(first_.end.value().status));
  const std::vector<Frame> frames = ReadFrames();
  ASSERT_EQ(frames.size(), 1u);
  EXPECT_EQ(frames[0].header.type, NGHTTP2_RST_STREAM);
}

TEST_F(GrpcLinkTest, ASmallWindowIsToldAndOpenedByHalves) {
  GrpcLink::Options options;
  options.reply_window_bytes = 32768;
  options.replies_window_bytes = 65535;
  EXPECT_TRUE(Connect(options).at(0).payload.ends_with("\0\4"s + Number(32768)));
  Open(&first_);
  ReadFrames();
  Say(Headers(1) +
      MakeFrame(NGHTTP2_DATA, 0, 1, Prefixed(std::string(20000, 'd')).substr(0, 16383)));
  EXPECT_TRUE(ReadFrames().empty());
  Say(MakeFrame(NGHTTP2_DATA, 0, 1, "d"));
  const std::vector<Frame> frames = ReadFrames();
  ASSERT_EQ(frames.size(), 1u);
  EXPECT_EQ(frames[0].header.type, NGHTTP2_WINDOW_UPDATE);
  EXPECT_EQ(frames[0].header.stream, 1);
}

TEST_F(GrpcLinkTest, TheStreamLimitHoldsRequestsBack) {
  Connect();
  Say(Setting(NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, 1));
  Ask(&first_, "a");
  Ask(&second_, "b");
  EXPECT_EQ(DataSizes(ReadFrames()), "1:6. ");
  Say(Headers(1) + Trailers(1, '0'));
  EXPECT_EQ(DataSizes(ReadFrames()), "3:6. ");
}

TEST_F(GrpcLinkTest, AnAnswerWithoutAStatusIsAFailure) {
  Connect();
  Heard third;
  for (Heard* heard : {&first_, &second_, &third}) Ask(heard, "a");
  // Entry 13 of the static table is ":status: 404".
  Say(MakeFrame(NGHTTP2_RST_STREAM, 0, 1, Number(NGHTTP2_REFUSED_STREAM)) + Headers(3) +
      MakeFrame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 3, Prefixed("x")) +
      MakeFrame(NGHTTP2_HEADERS, kLastHeaders, 5, "\x8d"));
  EXPECT_TRUE(first_.end.value().untouched && !first_.end->status.ok());
  EXPECT_TRUE(absl::IsInternal(second_.end.value().status));
  EXPECT_TRUE(absl::IsUnimplemented(third.end.value().status));
}

// The proxy passes the code on, and etcd's Go client repeats a write after Canceled.
TEST_F(GrpcLinkTest, ARequestThatTheMemberCancelsIsUnavailable) {
  Connect();
  Ask(&first_, "a");
  Say(MakeFrame(NGHTTP2_RST_STREAM, 0, 1, Number(NGHTTP2_CANCEL)));
  EXPECT_TRUE(absl::IsUnavailable(first_.end.value().status));
  EXPECT_FALSE(first_.end->untouched);
}

TEST_F(GrpcLinkTest, GoAwayClosesTheLink) {
  Connect();
  Say(MakeFrame(NGHTTP2_GOAWAY, 0, 0, std::string(8, '\0')));
  EXPECT_FALSE(link_->ready() || closing_.ok());
}

TEST_F(GrpcLinkTest, ARequestThatWasSentIsNotUntouchedWhenTheLinkFails) {
  Connect();
  Ask(&first_, "a");
  Say(Headers(1));
  Say("HTTP/1.1 400 Bad Request\r\n");
  EXPECT_FALSE(first_.end.value().untouched);
}

TEST_F(GrpcLinkTest, GarbageEndsAllRequests) {
  Connect();
  Ask(&first_, "a");
  Say("HTTP/1.1 400 Bad Request\r\n");
  EXPECT_TRUE(first_.end.value().lost);
}

TEST_F(GrpcLinkTest, AnEndThatComesWithTheLastBytesIsSeen) {
  Connect();
  Ask(&first_, "a");
  ReadFrames();
  const std::string headers = Headers(1);
  ASSERT_EQ(::write(server_fd_, headers.data(), headers.size()), std::ssize(headers));
  ::shutdown(server_fd_, SHUT_WR);
  loop_.RunTurn(absl::ZeroDuration());
  EXPECT_TRUE(first_.end.value().lost);
}

}  // namespace
}  // namespace etcdd::net
