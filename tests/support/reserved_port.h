#pragma once

// A TCP port on loopback for a server that starts late, restarts, or is absent.

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdint>
#include <string>

#include "server/base/check.h"

namespace etcdd::testing {

// The kernel gives a free port to the next socket that asks for any port, in any process. So this
// keeps a socket bound to the port, without listening. Connections are refused until a server binds
// the port by its number, with SO_REUSEADDR as etcd and etcdd do.
class ReservedPort {
 public:
  ReservedPort() {
    const int on = 1;
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    auto* const where = reinterpret_cast<sockaddr*>(&address);
    ETCDD_CHECK(::bind(fd_, where, size) == 0 && ::getsockname(fd_, where, &size) == 0);
    ETCDD_CHECK(::setsockopt(fd_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0);
    number_ = ntohs(address.sin_port);
  }
  ReservedPort(const ReservedPort&) = delete;
  ReservedPort& operator=(const ReservedPort&) = delete;
  ~ReservedPort() { ::close(fd_); }

  uint16_t number() const { return number_; }
  std::string address() const { return "127.0.0.1:" + std::to_string(number_); }
  std::string url() const { return "http://" + address(); }

 private:
  const int fd_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  uint16_t number_ = 0;
};

}  // namespace etcdd::testing
