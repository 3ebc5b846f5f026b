#include "server/net/socket_address.h"

#include <netdb.h>
#include <netinet/in.h>
#include <sys/un.h>

#include <array>
#include <cstring>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace etcdd::net {
namespace {

template <typename Address>
Address CopyAs(const sockaddr_storage& storage) {
  Address address{};
  std::memcpy(&address, &storage, sizeof address);
  return address;
}

template <typename Address>
SocketAddress ToSocketAddress(const Address& address) {
  SocketAddress result{.size = sizeof address};
  std::memcpy(&result.storage, &address, sizeof address);
  return result;
}

}  // namespace

void SocketAddress::Unmap() {
  const auto v6 = CopyAs<sockaddr_in6>(storage);
  if (storage.ss_family != AF_INET6 || !IN6_IS_ADDR_V4MAPPED(&v6.sin6_addr)) return;
  *this = ToSocketAddress(sockaddr_in{AF_INET, v6.sin6_port, {v6.sin6_addr.s6_addr32[3]}, {}});
}

bool SocketAddress::IsWildcard() const {
  if (storage.ss_family == AF_INET) return CopyAs<sockaddr_in>(storage).sin_addr.s_addr == 0;
  const auto v6 = CopyAs<sockaddr_in6>(storage);
  return storage.ss_family == AF_INET6 && IN6_IS_ADDR_UNSPECIFIED(&v6.sin6_addr);
}

SocketAddress SocketAddress::Wildcard(sa_family_t family) const {
  const in_port_t port = CopyAs<sockaddr_in>(storage).sin_port;  // same offset in both families
  return family == AF_INET ? ToSocketAddress(sockaddr_in{AF_INET, port, {}, {}})
                           : ToSocketAddress(sockaddr_in6{AF_INET6, port, 0, {}, 0});
}

std::string SocketAddress::Text() const {
  if (storage.ss_family == AF_UNIX) return "@";
  std::array<char, NI_MAXHOST> host{};
  std::array<char, NI_MAXSERV> port{};
  if (::getnameinfo(get(), size, host.data(), host.size(), port.data(), port.size(),
                    NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
    return "unknown";
  }
  return storage.ss_family == AF_INET6 ? absl::StrCat("[", host.data(), "]:", port.data())
                                       : absl::StrCat(host.data(), ":", port.data());
}

std::optional<SocketAddress> UnixAddress(const std::string& path) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  if (path.size() >= sizeof address.sun_path) return std::nullopt;
  path.copy(address.sun_path, path.size());
  return ToSocketAddress(address);
}

std::string ErrnoText(int error) { return absl::AsciiStrToLower(std::strerror(error)); }

std::string UnescapeZone(std::string_view host) {
  std::string plain(host);
  const size_t escape = plain.find("%25");
  if (escape != std::string::npos && escape + 3 < plain.size()) plain.erase(escape + 1, 2);
  return plain;
}

}  // namespace etcdd::net
