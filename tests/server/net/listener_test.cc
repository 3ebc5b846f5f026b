// What accepted sockets inherit from their listener.

#include "server/net/listener.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <array>
#include <cstdint>
#include <string>

#include "gtest/gtest.h"
#include "server/base/clock.h"
#include "server/base/disk/descriptor.h"

namespace etcdd::net {
namespace {

class ListenerTest : public ::testing::Test, private Listener::Owner {
 protected:
  static std::string CongestionControl(int fd) {
    std::array<char, 32> name{};
    socklen_t size = name.size() - 1;
    EXPECT_EQ(getsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, name.data(), &size), 0);
    return name.data();
  }

  // Of a connection to 127.0.0.1 that a listener on `host` accepts.
  std::string AcceptedControl(const std::string& host) {
    const auto clock = base::NewSystemClock();
    EventLoop loop(clock.get());
    ListenUrl url;
    url.host = host;
    const auto listener = Listener::Open(&loop, this, url);
    if (!listener.ok()) return listener.status().ToString();
    const std::string& text = (*listener)->address();
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<uint16_t>(std::stoi(text.substr(text.rfind(':') + 1))));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const base::Descriptor client(socket(AF_INET, SOCK_STREAM, 0));
    if (connect(client.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) {
      return "no connection";
    }
    while (accepted_.empty()) loop.RunTurn(absl::Seconds(1));
    return accepted_;
  }

 private:
  bool MayAccept() override { return true; }
  void OnAccepted(Listener* /*listener*/, int fd, std::string /*peer*/) override {
    accepted_ = CongestionControl(base::Descriptor(fd).get());
  }

  std::string accepted_;
};

TEST_F(ListenerTest, TheLoopbackIsNotPaced) { EXPECT_EQ(AcceptedControl("127.0.0.1"), "reno"); }

TEST_F(ListenerTest, OtherAddressesKeepTheSystemsChoice) {
  const base::Descriptor plain(socket(AF_INET, SOCK_STREAM, 0));
  EXPECT_EQ(AcceptedControl("0.0.0.0"), CongestionControl(plain.get()));
}

}  // namespace
}  // namespace etcdd::net
