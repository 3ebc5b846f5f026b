#pragma once

// Socket addresses, with the rules of Go's package net. Thread-safe.

#include <sys/socket.h>

#include <optional>
#include <string>
#include <string_view>

namespace etcdd::net {

struct SocketAddress {
  sockaddr* get() { return reinterpret_cast<sockaddr*>(&storage); }
  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }

  // Turns ::ffff:192.0.2.1 into 192.0.2.1, and leaves other addresses as they are.
  void Unmap();
  // 0.0.0.0 or ::.
  bool IsWildcard() const;
  // The wildcard of AF_INET or AF_INET6, with this address's port.
  SocketAddress Wildcard(sa_family_t family) const;
  // "192.0.2.1:2379", "[::1]:2379", or "@" for a unix socket.
  std::string Text() const;

  sockaddr_storage storage{};
  socklen_t size = 0;
};

// nullopt: the path is too long.
std::optional<SocketAddress> UnixAddress(const std::string& path);
// The system's text as etcd's users know it: "address already in use".
std::string ErrnoText(int error);

// A URL writes the address fe80::1%eth0 as fe80::1%25eth0 (RFC 6874).
std::string UnescapeZone(std::string_view host);

}  // namespace etcdd::net
