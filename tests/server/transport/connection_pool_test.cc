// Questions to peers share connections. The peer is a bare socket, so that the test sees each
// connection and may break it. The clock stands still unless the test moves it.

#include "server/transport/connection_pool.h"

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/check.h"
#include "server/transport/http_peer_client.h"
#include "tests/support/fake_clock.h"

namespace etcdd::transport {
namespace {

using ::testing::ElementsAre;

// Takes requests without a body.
class BarePeer {
 public:
  enum class Reaction { kAnswer, kHang, kHangUp };

  BarePeer() {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    auto* const generic = reinterpret_cast<sockaddr*>(&address);
    ETCDD_CHECK(::bind(listener_, generic, size) == 0 && ::listen(listener_, SOMAXCONN) == 0);
    ETCDD_CHECK(::getsockname(listener_, generic, &size) == 0);
    url = absl::StrCat("http://127.0.0.1:", ntohs(address.sin_port));
  }
  ~BarePeer() {
    ::close(listener_);
    for (const int fd : connections) ::close(fd);
  }

  void Step() {
    for (int fd; (fd = ::accept4(listener_, nullptr, nullptr, SOCK_NONBLOCK)) >= 0;) {
      connections.push_back(fd);
    }
    closed = 0;
    for (size_t i = 0; i < connections.size(); ++i) {
      std::array<char, 1024> request;
      const ssize_t got = ::recv(connections[i], request.data(), request.size(), 0);
      if (got == 0) ++closed;
      if (got <= 0) continue;
      requests.push_back(i);
      constexpr std::string_view kAnswer = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
      const Reaction reaction = react(i);
      if (reaction == Reaction::kHangUp) ::shutdown(connections[i], SHUT_RDWR);
      if (reaction == Reaction::kAnswer) ::send(connections[i], kAnswer.data(), kAnswer.size(), 0);
    }
  }

  std::string url;
  std::function<Reaction(size_t connection)> react = [](size_t) { return Reaction::kAnswer; };
  std::vector<int> connections;
  size_t closed = 0;
  std::vector<size_t> requests;  // the connection of each

 private:
  const int listener_ = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
};

class ConnectionPoolTest : public ::testing::Test {
 protected:
  using Reaction = BarePeer::Reaction;
  static constexpr absl::Duration kTimeout = absl::Seconds(7);

  void Ask(const BarePeer& peer, const std::string& method = "GET") {
    client_.Ask({peer.url}, {method, "/", {}, {}, {}}, kTimeout,
                [this](const absl::StatusOr<server::PeerReply>& reply) {
                  ++(reply.ok() ? answered_ : failed_);
                });
  }
  void RunUntil(const std::function<bool()>& done) {
    while (!done()) {
      loop_.RunTurn(absl::Milliseconds(1));
      peer_.Step();
      other_.Step();
    }
  }
  void AwaitEnds(int count) {
    RunUntil([this, count] { return answered_ + failed_ == count; });
  }

  testing::FakeClock clock_;
  net::EventLoop loop_{&clock_};
  net::Dialer dialer_{{&loop_}};
  HttpPeerClient client_{&dialer_};
  BarePeer peer_;
  BarePeer other_;
  int answered_ = 0;
  int failed_ = 0;
};

TEST_F(ConnectionPoolTest, ABurstSharesAFewConnectionsWhichExpire) {
  for (int i = 0; i < 500; ++i) Ask(peer_);
  AwaitEnds(500);
  EXPECT_EQ(failed_, 0);
  EXPECT_EQ(peer_.connections.size(), kPoolNewConnectionsMax);
  clock_.AdvanceBy(kPoolIdleMax);
  RunUntil([this] { return peer_.closed == kPoolNewConnectionsMax; });
}

TEST_F(ConnectionPoolTest, APeerThatHangsGetsABoundedNumberAndHoldsUpNoOther) {
  peer_.react = [](size_t) { return Reaction::kHang; };
  for (int i = 0; i < 500; ++i) Ask(peer_);
  for (size_t sent = 0; sent < kPoolConnectionsMax; sent += kPoolNewConnectionsMax) {
    RunUntil([this, sent] { return peer_.requests.size() == sent + kPoolNewConnectionsMax; });
    clock_.AdvanceBy(kPoolConnectionNewFor);
  }
  Ask(other_);
  AwaitEnds(1);
  EXPECT_EQ(answered_, 1);
  EXPECT_EQ(peer_.connections.size(), kPoolConnectionsMax);
  clock_.AdvanceBy(kTimeout);
  AwaitEnds(501);
  EXPECT_EQ(failed_, 500);
}

TEST_F(ConnectionPoolTest, AStaleConnectionFailsNoQuestion) {
  Ask(peer_);
  AwaitEnds(1);
  peer_.react = [](size_t on) { return on == 0 ? Reaction::kHangUp : Reaction::kAnswer; };
  Ask(peer_);
  AwaitEnds(2);
  EXPECT_EQ(failed_, 0);
  EXPECT_THAT(peer_.requests, ElementsAre(0, 0, 1));
}

TEST_F(ConnectionPoolTest, WhatMustNotBeRepeatedIsSentOnceOnANewConnection) {
  Ask(peer_);
  AwaitEnds(1);
  peer_.react = [](size_t) { return Reaction::kHangUp; };
  Ask(peer_, "POST");
  AwaitEnds(2);
  EXPECT_EQ(failed_, 1);
  EXPECT_THAT(peer_.requests, ElementsAre(0, 1));
}

}  // namespace
}  // namespace etcdd::transport
