// Handshakes run off the loop, in an order that lets them finish.

#include "server/net/tls/handshake_threads.h"

#include <array>
#include <memory>
#include <string>
#include <vector>

#include "absl/synchronization/notification.h"
#include "gtest/gtest.h"
#include "server/base/clock.h"
#include "server/net/event_loop.h"
#include "server/net/tls/tls_stream.h"
#include "tests/server/net/tls_fixture.h"

namespace etcdd::net {
namespace {

// The only thread is busy until Release.
class HandshakeThreadsTest : public TlsTest, public IoHandler {
 protected:
  HandshakeThreadsTest() {
    const auto block = [this] {
      blocked_.Notify();
      released_.WaitForNotification();
    };
    tickets_.push_back(threads_.Run(&loop_, {{}, false, block, [] {}}));
    blocked_.WaitForNotification();
  }

  void Release() { released_.Notify(); }
  void Turn() { loop_.RunTurn(absl::Milliseconds(10)); }
  void Add(char name, absl::Duration accepted_at, bool answered = false) {
    tickets_.push_back(threads_.Run(
        &loop_, {accepted_at, answered, [this, name] { order_ += name; }, [this] { ++done_; }}));
  }
  std::string OrderOf(int steps) {
    Release();
    while (done_ < steps) Turn();
    return order_;
  }

  // Returns when the server's first step is queued.
  void Accept() {
    MakeContexts();
    const auto [ours, theirs] = Sockets();
    accepted_ = NewTlsServerStream(ours, server_.get(), "192.0.2.1:1", {}, &threads_);
    dialed_ = NewTlsClientStream(theirs, client_.get(), "localhost");
    Read(*dialed_);
    accepted_->Watch(&loop_, this);
    bool files_read = false;
    const auto wait = server_->AwaitCurrent(&loop_, [&](const auto&) { files_read = true; });
    while (!files_read) Turn();
  }
  static IoResult Read(ByteStream& stream) {
    std::array<char, 16> buffer{};
    size_t count = 0;
    return stream.Read(buffer.data(), buffer.size(), &count);
  }
  void OnReady(uint32_t) override { Read(*accepted_); }

  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  EventLoop loop_{clock_.get()};
  absl::Notification blocked_;
  absl::Notification released_;
  std::string order_;
  int done_ = 0;
  HandshakeThreads threads_{1};
  std::vector<std::shared_ptr<void>> tickets_;
  std::unique_ptr<ByteStream> accepted_;
  std::unique_ptr<ByteStream> dialed_;
};

TEST_F(HandshakeThreadsTest, AnsweredHandshakesGoFirstAndThenTheOldest) {
  Add('c', absl::Milliseconds(2));
  Add('b', absl::Milliseconds(1));
  Add('x', absl::Milliseconds(1));
  tickets_.pop_back();
  Add('a', absl::Milliseconds(3), /*answered=*/true);
  EXPECT_EQ(OrderOf(3), "abc");
}

TEST_F(HandshakeThreadsTest, TheNewestGoesFirstUnderOverload) {
  Add('a', absl::ZeroDuration(), /*answered=*/true);
  Add('c', absl::ZeroDuration());
  Add('d', kHandshakeQueueTimeMax);
  Add('b', 2 * kHandshakeQueueTimeMax);
  EXPECT_EQ(OrderOf(4), "abcd");
}

TEST_F(HandshakeThreadsTest, TheLoopRunsNoStep) {
  Accept();
  Read(*accepted_);
  Read(*dialed_);
  EXPECT_FALSE(dialed_->ready());
  Release();
  while (!accepted_->ready()) {
    ASSERT_EQ(Read(*dialed_), IoResult::kWouldBlock);
    Turn();
  }
}

TEST_F(HandshakeThreadsTest, AQueuedStepDoesNotKeepItsSocketOpen) {
  Accept();
  accepted_->AbandonHandshake("TLS handshake timed out");
  accepted_->Unwatch(&loop_, this);
  accepted_.reset();
  EXPECT_EQ(Read(*dialed_), IoResult::kFailed);
  Release();
}

}  // namespace
}  // namespace etcdd::net
