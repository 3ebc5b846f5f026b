#include "server/os/host_lookup.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <sys/socket.h>

#include <cstddef>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"

namespace etcdd::os {
namespace {

constexpr size_t kHostEntryBytesMax = 16 << 10;

absl::Status NoSuchHost(const std::string& host) {
  return absl::NotFoundError(absl::StrCat("lookup ", host, ": no such host"));
}

}  // namespace

// Without AI_ADDRCONFIG, which hides 127.0.0.1 on an IPv6-only host and ::1 on an IPv4-only one.
HostAnswer LookUpAddresses(const std::string& host) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  const int error = ::getaddrinfo(host.c_str(), nullptr, &hints, &found);
  if (error == EAI_NONAME || error == EAI_NODATA) return NoSuchHost(host);
  if (error != 0) {
    return absl::UnavailableError(absl::StrCat("lookup ", host, ": ", ::gai_strerror(error)));
  }
  std::vector<std::string> addresses;
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    char text[NI_MAXHOST];
    const int failed =
        ::getnameinfo(one->ai_addr, one->ai_addrlen, text, sizeof text, nullptr, 0, NI_NUMERICHOST);
    if (failed == 0) addresses.emplace_back(text);
  }
  ::freeaddrinfo(found);
  if (addresses.empty()) return NoSuchHost(host);
  return addresses;
}

// getnameinfo would leave out the aliases.
HostAnswer LookUpNames(const std::string& address) {
  in6_addr bytes{};
  const bool is_v4 = ::inet_pton(AF_INET, address.c_str(), &bytes) == 1;
  if (!is_v4 && ::inet_pton(AF_INET6, address.c_str(), &bytes) != 1) return NoSuchHost(address);
  std::vector<char> buffer(kHostEntryBytesMax);
  hostent entry{};
  hostent* found = nullptr;
  int error = 0;
  ::gethostbyaddr_r(&bytes, is_v4 ? sizeof(in_addr) : sizeof bytes, is_v4 ? AF_INET : AF_INET6,
                    &entry, buffer.data(), buffer.size(), &found, &error);
  if (found == nullptr) {
    if (error != TRY_AGAIN) return NoSuchHost(address);
    return absl::UnavailableError(absl::StrCat("lookup ", address, ": ", ::hstrerror(error)));
  }
  std::vector<std::string> names = {found->h_name};
  for (char** alias = found->h_aliases; *alias != nullptr; ++alias) names.emplace_back(*alias);
  return names;
}

}  // namespace etcdd::os
