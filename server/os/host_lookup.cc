#include "server/os/host_lookup.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <netdb.h>
#include <resolv.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstddef>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/base/file_system.h"

namespace etcdd::os {
namespace {

constexpr size_t kHostEntryBytesMax = 16 << 10;

absl::Status NoSuchHost(const std::string& host) {
  return absl::NotFoundError(absl::StrCat("lookup ", host, ": no such host"));
}

// Without AI_ADDRCONFIG, which hides 127.0.0.1 on an IPv6-only host and ::1 on an IPv4-only one.
HostAnswer SystemAddresses(const std::string& host) {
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
HostAnswer SystemNames(const std::string& address) {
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

using Texts = std::vector<std::string>;

// The usual spelling of a numeric address, with IPv4-mapped ones as IPv4. Empty: it is none.
std::string CanonicalAddress(const std::string& text) {
  in6_addr bytes{};
  if (::inet_pton(AF_INET, text.c_str(), &bytes) == 1) return text;
  if (::inet_pton(AF_INET6, text.c_str(), &bytes) != 1) return "";
  char spelled[INET6_ADDRSTRLEN];
  return IN6_IS_ADDR_V4MAPPED(&bytes)
             ? ::inet_ntop(AF_INET, &bytes.s6_addr[12], spelled, sizeof spelled)
             : ::inet_ntop(AF_INET6, &bytes, spelled, sizeof spelled);
}

// Calls `visit(address, name)` for each name in /etc/hosts.
template <typename Visit>
void ReadHostsFile(Visit visit) {
  const std::string text = base::ReadFile(*base::NewPosixFileSystem(), "/etc/hosts").value_or("");
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const Texts words =
        absl::StrSplit(line.substr(0, line.find('#')), absl::ByAnyChar(" \t\r"), absl::SkipEmpty());
    const std::string address = words.empty() ? "" : CanonicalAddress(words.front());
    for (size_t i = 1; i < words.size() && !address.empty(); ++i) visit(address, words[i]);
  }
}

// Requires: a numeric address.
std::string ReverseName(const std::string& address) {
  unsigned char bytes[sizeof(in6_addr)] = {};
  std::string name;
  if (::inet_pton(AF_INET, address.c_str(), bytes) == 1) {
    for (size_t i = sizeof(in_addr); i-- > 0;) absl::StrAppend(&name, int{bytes[i]}, ".");
    return name + "in-addr.arpa";
  }
  ::inet_pton(AF_INET6, address.c_str(), bytes);
  for (size_t i = sizeof bytes; i-- > 0;) {
    absl::StrAppend(&name, absl::Hex(bytes[i] & 15), ".", absl::Hex(bytes[i] >> 4), ".");
  }
  return name + "ip6.arpa";
}

// Empty if the query fails.
Texts PtrRecords(const std::string& address) {
  struct __res_state state {};
  if (res_ninit(&state) != 0) return {};
  std::vector<unsigned char> answer(NS_MAXMSG);
  const int size =
      res_nquery(&state, ReverseName(address).c_str(), ns_c_in, ns_t_ptr, answer.data(), NS_MAXMSG);
  res_nclose(&state);
  ns_msg message{};
  if (size < 0 || ns_initparse(answer.data(), size, &message) != 0) return {};
  Texts names;
  ns_rr record{};
  for (int i = 0; ns_parserr(&message, ns_s_an, i, &record) == 0; ++i) {
    char name[NS_MAXDNAME];
    if (ns_rr_type(record) == ns_t_ptr &&
        dn_expand(ns_msg_base(message), ns_msg_end(message), ns_rr_rdata(record), name,
                  sizeof name) > 0 &&
        res_hnok(name) != 0) {
      names.emplace_back(name);
    }
  }
  return names;
}

bool IsAmong(const Texts& all, const std::string& one) {
  return std::ranges::find(all, one) != all.end();
}

Texts UnionOf(Texts all, const Texts& more) {
  for (const std::string& one : more) {
    if (!IsAmong(all, one)) all.push_back(one);
  }
  return all;
}

}  // namespace

// Without `multi on` in host.conf, glibc stops at the first matching line of /etc/hosts. It also
// finds no name there that differs by a final dot.
HostAnswer LookUpAddresses(const std::string& host) {
  HostAnswer found = SystemAddresses(host);
  if (!CanonicalAddress(host).empty()) return found;
  Texts listed;
  ReadHostsFile([&](const std::string& address, const std::string& name) {
    if (absl::EqualsIgnoreCase(absl::StripSuffix(name, "."), absl::StripSuffix(host, "."))) {
      listed.push_back(address);
    }
  });
  if (listed.empty() || (found.ok() && !IsAmong(listed, found->front()))) return found;
  return UnionOf(found.value_or(Texts()), listed);
}

// glibc returns one line of /etc/hosts, or one PTR record. The source that answered has the rest.
HostAnswer LookUpNames(const std::string& address) {
  const std::string wanted = CanonicalAddress(address.substr(0, address.find('%')));
  if (wanted.empty()) return NoSuchHost(address);
  HostAnswer found = SystemNames(wanted);
  if (!found.ok()) return found;
  Texts listed;
  ReadHostsFile([&](const std::string& each, const std::string& name) {
    if (each == wanted) listed.push_back(name);
  });
  return UnionOf(*found, IsAmong(listed, found->front()) ? listed : PtrRecords(wanted));
}

}  // namespace etcdd::os
