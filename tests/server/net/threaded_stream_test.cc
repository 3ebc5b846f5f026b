// A stream between two loops, both turned by hand on this thread: what crosses, what is held back
// and in which order things end. Real threads are in front_door_test.

#include "server/net/threaded_stream.h"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/net/io_threads.h"
#include "server/net/limits.h"
#include "server/net/tls/tls_stream.h"
#include "tests/server/net/http2_fixture.h"
#include "tests/server/net/tls_fixture.h"

namespace etcdd::net {
namespace {

using ::testing::HasSubstr;

// Distinct everywhere, so that bytes out of order show.
std::string Scrambled(size_t size) {
  std::string text(size, '\0');
  uint32_t state = 1;
  for (char& byte : text) {
    state = state * 1664525 + 1013904223;
    byte = static_cast<char>(state >> 24);
  }
  return text;
}

class ThreadedStreamTest : public TlsTest, public IoHandler {
 protected:
  ThreadedStreamTest() {
    const auto [ours, other] = Sockets();
    ours_ = ours;
    other_ = other;
  }
  ~ThreadedStreamTest() override {
    stream_.reset();
    Turn();
    if (other_ >= 0) ::close(other_);
  }

  void Open(std::unique_ptr<ByteStream> stream) {
    stream_ = NewThreadedStream(&home_, &away_, std::move(stream), &memory_);
    stream_->Watch(&home_, this);
    Turn();
  }
  void Turn(int turns = 4) {
    for (int i = 0; i < turns; ++i) {
      away_.RunTurn(absl::ZeroDuration());
      home_.RunTurn(absl::ZeroDuration());
    }
  }
  void OnReady(uint32_t events) override {
    writable_ |= (events & EPOLLOUT) != 0;
    if (reading_) ReadAll();
  }
  void ReadAll() {
    char buffer[10'000];
    size_t count = 0;
    IoResult result;
    while ((result = stream_->Read(buffer, sizeof buffer, &count)) == IoResult::kOk) {
      received_.append(buffer, count);
    }
    if (result != IoResult::kWouldBlock) end_ = result;
  }
  IoResult Write(std::string_view text) {
    OutputBuffer output;
    output.Append(text);
    const IoResult result = stream_->Write(&output);
    EXPECT_EQ(output.empty(), result == IoResult::kOk);
    return result;
  }
  // What the other side can read now.
  std::string TakeOther() {
    std::string all;
    char buffer[65536];
    ssize_t got;
    while ((got = ::recv(other_, buffer, sizeof buffer, 0)) > 0) {
      all.append(buffer, static_cast<size_t>(got));
    }
    other_ended_ = got == 0;
    return all;
  }

  base::ClientMemory memory_;
  ManualClock clock_;
  EventLoop home_{&clock_};
  EventLoop away_{&clock_};
  int ours_ = -1;
  int other_ = -1;
  bool other_ended_ = false;
  std::unique_ptr<ByteStream> stream_;
  bool reading_ = true;
  bool writable_ = false;
  std::string received_;
  IoResult end_ = IoResult::kOk;
};

TEST_F(ThreadedStreamTest, BytesCrossInOrderAndTheEndComesLast) {
  Open(NewSocketStream(ours_));
  EXPECT_TRUE(stream_->ready());
  ASSERT_EQ(::send(other_, "hello", 5, 0), 5);
  Turn();
  EXPECT_EQ(received_, "hello");
  EXPECT_EQ(Write("how "), IoResult::kOk);
  EXPECT_EQ(Write("are you"), IoResult::kOk);
  Turn();
  EXPECT_EQ(TakeOther(), "how are you");
  ASSERT_EQ(::send(other_, "bye", 3, 0), 3);
  ::shutdown(other_, SHUT_WR);
  Turn();
  EXPECT_EQ(received_, "hellobye");
  EXPECT_EQ(end_, IoResult::kClosed);
}

TEST_F(ThreadedStreamTest, AClientThatDoesNotReadHoldsTheWriterBack) {
  Open(NewSocketStream(ours_));
  const std::string all = Scrambled(8 << 20);
  constexpr size_t kPiece = 100'000;
  size_t written = 0;
  while (written < all.size() && Write(all.substr(written, kPiece)) == IoResult::kOk) {
    written = std::min(written + kPiece, all.size());
    Turn(1);
  }
  EXPECT_LE(written, kThreadedUnwrittenBytesMax + kPiece + (1 << 20));  // the socket's own buffer
  EXPECT_TRUE(stream_->holds_output());
  std::string arrived;
  while (arrived.size() < all.size()) {
    const size_t before = arrived.size() + written;
    arrived += TakeOther();
    Turn(1);
    if (std::exchange(writable_, false)) {
      while (written < all.size() && Write(all.substr(written, kPiece)) == IoResult::kOk) {
        written = std::min(written + kPiece, all.size());
      }
    }
    Turn(1);
    arrived += TakeOther();
    ASSERT_GT(arrived.size() + written, before) << "nobody goes on";
  }
  EXPECT_TRUE(arrived == all);
  Turn();
  EXPECT_FALSE(stream_->holds_output());
}

TEST_F(ThreadedStreamTest, OutputCrossesInShortPiecesWhileRepliesAreOverTheirShare) {
  Open(NewSocketStream(ours_));
  memory_.unread_text.Set(static_cast<size_t>(memory_.replies_bytes_max + 1));
  const std::string all = Scrambled(1 << 20);
  OutputBuffer output;
  output.Append(all);
  std::string arrived;
  while (stream_->Write(&output) == IoResult::kWouldBlock) {
    Turn();
    arrived += TakeOther();
    ASSERT_TRUE(std::exchange(writable_, false));
  }
  EXPECT_LT(stream_->output_bytes(), all.size() / 8);
  Turn();
  EXPECT_TRUE(arrived + TakeOther() == all);
}

TEST_F(ThreadedStreamTest, AConnectionThatDoesNotReadHoldsTheClientBack) {
  Open(NewSocketStream(ours_));
  reading_ = false;
  const std::string all = Scrambled(8 << 20);
  size_t sent = 0;
  const auto send = [&] {
    const size_t before = sent;
    while (sent < all.size()) {
      const ssize_t count = ::send(other_, all.data() + sent, all.size() - sent, MSG_NOSIGNAL);
      if (count <= 0) break;
      sent += static_cast<size_t>(count);
      Turn(1);
    }
    return sent > before;
  };
  while (send()) Turn();
  EXPECT_LE(sent, kThreadedUnreadBytesMax + kReceiveBufferBytes + (1 << 20));
  reading_ = true;
  while (received_.size() < all.size()) {
    const size_t before = received_.size();
    ReadAll();
    Turn();
    send();
    Turn();
    ASSERT_GT(received_.size(), before) << "nobody goes on";
  }
  EXPECT_TRUE(received_ == all);
}

TEST_F(ThreadedStreamTest, WhatWasWrittenArrivesBeforeTheEnd) {
  Open(NewSocketStream(ours_));
  const std::string all = Scrambled(1 << 20);
  ASSERT_EQ(Write(all), IoResult::kOk);
  stream_->ShutdownWrite();
  std::string arrived;
  while (!other_ended_) {
    Turn(1);
    const std::string some = TakeOther();
    arrived += some;
    ASSERT_TRUE(other_ended_ || !some.empty());
  }
  EXPECT_TRUE(arrived == all);
}

TEST_F(ThreadedStreamTest, AClosedStreamClosesItsSocket) {
  Open(NewSocketStream(ours_));
  ASSERT_EQ(::send(other_, "unread", 6, 0), 6);
  stream_.reset();
  Turn();
  char byte;
  const ssize_t got = ::recv(other_, &byte, 1, 0);
  EXPECT_TRUE(got == 0 || (got < 0 && errno == ECONNRESET)) << got;
}

TEST_F(ThreadedStreamTest, HandshakesHappenAway) {
  MakeContexts();
  Open(NewTlsServerStream(ours_, server_.get(), "192.0.2.1:1"));
  EXPECT_FALSE(stream_->ready());
  auto client = NewTlsClientStream(std::exchange(other_, -1), client_.get(), "localhost");
  OutputBuffer request;
  request.Append("over TLS");
  while (received_.empty() && end_ == IoResult::kOk) {
    client->Write(&request);
    Turn(1);
  }
  EXPECT_TRUE(stream_->ready());
  EXPECT_EQ(received_, "over TLS");
  ASSERT_EQ(Write("answer"), IoResult::kOk);
  Turn();
  char buffer[100];
  size_t count = 0;
  ASSERT_EQ(client->Read(buffer, sizeof buffer, &count), IoResult::kOk);
  EXPECT_EQ(std::string(buffer, count), "answer");
}

TEST_F(ThreadedStreamTest, AFailedHandshakeIsTold) {
  MakeContexts();
  Open(NewTlsServerStream(ours_, server_.get(), "192.0.2.1:1"));
  ASSERT_EQ(::send(other_, "GET / HTTP/1.1\r\n\r\n", 18, 0), 18);
  while (end_ == IoResult::kOk) Turn();
  EXPECT_EQ(end_, IoResult::kFailed);
  EXPECT_FALSE(stream_->ready());
  EXPECT_THAT(stream_->error_text(), HasSubstr("first record does not look like a TLS handshake"));
  // It stays until the client goes, which may want to read the alert.
  end_ = IoResult::kOk;
  Turn();
  EXPECT_EQ(end_, IoResult::kOk);
  ::shutdown(other_, SHUT_WR);
  Turn();
  EXPECT_EQ(end_, IoResult::kClosed);
}

TEST(IoThreadsTest, AreForMachinesWithManyProcessors) {
  EXPECT_EQ(IoThreads::CountFor(1), 0);
  EXPECT_EQ(IoThreads::CountFor(4), 0);
  EXPECT_EQ(IoThreads::CountFor(8), 2);
  EXPECT_EQ(IoThreads::CountFor(128), 4);
}

}  // namespace
}  // namespace etcdd::net
