// The gateway between sockets of the test, on loopback.

#include "server/proxy/gateway.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "server/base/check.h"
#include "server/base/clock.h"
#include "tests/support/reserved_port.h"

namespace etcdd::proxy {
namespace {

sockaddr_in Loopback(uint16_t port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(port);
  return address;
}

// A socket that never blocks; the tests turn the loop meanwhile.
class Socket {
 public:
  explicit Socket(int fd = -1) : fd_(fd) {}
  Socket(Socket&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Socket& operator=(Socket&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  ~Socket() {
    if (fd_ >= 0) ::close(fd_);
  }
  bool open() const { return fd_ >= 0; }
  int fd() const { return fd_; }

  // How much of it was taken.
  size_t Send(std::string_view bytes) const {
    const ssize_t sent = ::send(fd_, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    return sent < 0 ? 0 : static_cast<size_t>(sent);
  }
  void SendEnd() const { ::shutdown(fd_, SHUT_WR); }
  // Appends what is there. True once the other side has ended.
  bool Receive(std::string* into) const {
    char piece[64 << 10];
    for (;;) {
      const ssize_t got = ::recv(fd_, piece, sizeof piece, MSG_DONTWAIT);
      if (got <= 0) return got == 0 || errno != EAGAIN;
      into->append(piece, static_cast<size_t>(got));
    }
  }

 private:
  int fd_;
};

class Server {
 public:
  explicit Server(uint16_t port = 0)
      : socket_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)) {
    const int on = 1;
    ::setsockopt(socket_.fd(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    sockaddr_in address = Loopback(port);
    socklen_t size = sizeof address;
    auto* const where = reinterpret_cast<sockaddr*>(&address);
    ETCDD_CHECK(::bind(socket_.fd(), where, size) == 0 && ::listen(socket_.fd(), 8) == 0);
    ETCDD_CHECK(::getsockname(socket_.fd(), where, &size) == 0);
    port_ = ntohs(address.sin_port);
  }
  uint16_t port() const { return port_; }
  // Not open when nobody has come.
  Socket Accept() const { return Socket(::accept4(socket_.fd(), nullptr, nullptr, SOCK_CLOEXEC)); }

 private:
  Socket socket_;
  uint16_t port_ = 0;
};

class GatewayTest : public ::testing::Test {
 protected:
  void Open(const std::vector<uint16_t>& ports, absl::Duration retry_delay = absl::Minutes(1)) {
    GatewayOptions options;
    options.listen_address = "127.0.0.1:0";
    for (const uint16_t port : ports) options.endpoints.push_back({"127.0.0.1", port});
    options.retry_delay = retry_delay;
    gateway_ = std::make_unique<Gateway>(&dialer_, random_.get(), std::move(options));
    ASSERT_TRUE(gateway_->Listen().ok());
  }

  Socket Connect() const {
    Socket socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const std::string& address = gateway_->address();
    const auto port = std::stoi(address.substr(address.rfind(':') + 1));
    const sockaddr_in where = Loopback(static_cast<uint16_t>(port));
    ETCDD_CHECK(::connect(socket.fd(), reinterpret_cast<const sockaddr*>(&where), sizeof where) ==
                0);
    return socket;
  }

  void Until(const std::function<bool()>& condition) {
    const absl::Duration end = clock_->Monotonic() + absl::Seconds(20);
    while (!condition()) {
      ASSERT_LT(clock_->Monotonic(), end);
      loop_.RunTurn(absl::Milliseconds(1));
    }
  }

  Socket Accepted(const Server& server) {
    Socket socket;
    Until([&] {
      socket = server.Accept();
      return socket.open();
    });
    return socket;
  }

  void ExpectReceived(const Socket& socket, const std::string& text) {
    std::string received;
    Until([&] {
      socket.Receive(&received);
      return received.size() >= text.size();
    });
    EXPECT_EQ(received, text);
  }

  void ExpectEnd(const Socket& socket) {
    std::string rest;
    Until([&] { return socket.Receive(&rest); });
    EXPECT_EQ(rest, "");
  }

  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  const std::unique_ptr<base::Random> random_ = base::NewSeededRandom(1);
  net::EventLoop loop_{clock_.get()};
  net::Dialer dialer_{{&loop_}};
  std::unique_ptr<Gateway> gateway_;
};

TEST_F(GatewayTest, EachSideGetsWhatTheOtherSends) {
  const Server server;
  Open({server.port()});
  const Socket client = Connect();
  const Socket served = Accepted(server);
  client.Send("question");
  ExpectReceived(served, "question");
  served.Send("answer");
  ExpectReceived(client, "answer");
}

TEST_F(GatewayTest, AClientThatHasSentEverythingStillHearsTheAnswer) {
  const Server server;
  Open({server.port()});
  const Socket client = Connect();
  Socket served = Accepted(server);
  client.Send("question");
  client.SendEnd();
  ExpectReceived(served, "question");
  ExpectEnd(served);
  served.Send("answer");
  ExpectReceived(client, "answer");
  served = Socket();
  ExpectEnd(client);
  Until([&] { return gateway_->connections() == 0; });
}

TEST_F(GatewayTest, AClientThatIsGoneTakesItsConnectionWithIt) {
  const Server server;
  Open({server.port()});
  Socket client = Connect();
  const Socket served = Accepted(server);
  const linger reset{1, 0};
  ::setsockopt(client.fd(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
  client = Socket();
  ExpectEnd(served);
  Until([&] { return gateway_->connections() == 0; });
}

TEST_F(GatewayTest, ASlowReaderSlowsItsServer) {
  const Server server;
  Open({server.port()});
  const Socket client = Connect();
  const Socket served = Accepted(server);
  // Until nothing more is taken: the sockets' buffers are full, and so is the relay's.
  const std::string piece(64 << 10, 'x');
  size_t sent = 0;
  for (int idle = 0; idle < 100; ++idle) {
    while (const size_t taken = served.Send(piece)) {
      sent += taken;
      idle = 0;
    }
    loop_.RunTurn(absl::Milliseconds(1));
  }
  EXPECT_LT(sent, 32u << 20);  // the kernel's part may be a dozen MiB
  std::string received;
  Until([&] {
    client.Receive(&received);
    return received.size() == sent;
  });
  EXPECT_EQ(received.find_first_not_of('x'), std::string::npos);
}

TEST_F(GatewayTest, OnlyServersThatAnswerGetConnections) {
  const testing::ReservedPort reserved;
  const uint16_t port = reserved.number();
  const Server other;
  Open({port, other.port()}, absl::Milliseconds(50));
  for (int i = 0; i < 4; ++i) {
    const Socket client = Connect();
    Accepted(other);
  }
  const Server back(port);
  // Found out without a client's help.
  Until([&] {
    const Socket client = Connect();
    bool found = false;
    Until([&] {
      found = back.Accept().open();
      return found || other.Accept().open();
    });
    return found;
  });
}

TEST_F(GatewayTest, WhereNoServerAnswersTheClientIsLetGoAndTheNextOneTriesAgain) {
  const testing::ReservedPort reserved;
  const uint16_t port = reserved.number();
  Open({port});
  ExpectEnd(Connect());
  const Server back(port);
  const Socket client = Connect();
  EXPECT_TRUE(Accepted(back).open());
}

}  // namespace
}  // namespace etcdd::proxy
