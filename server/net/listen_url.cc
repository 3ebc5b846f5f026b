#include "server/net/listen_url.h"

#include "absl/status/status.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "server/base/abseil.h"
#include "server/base/text/host_port.h"
#include "server/net/socket_address.h"

namespace etcdd::net {
namespace {

absl::Status Invalid(std::string_view url, std::string_view why) {
  return absl::InvalidArgumentError(absl::StrCat("cannot listen on \"",
                                                 absl::string_view(url.data(), url.size()), "\": ",
                                                 absl::string_view(why.data(), why.size())));
}

}  // namespace

absl::StatusOr<ListenUrl> ParseListenUrl(std::string_view url) {
  const size_t colon = url.find("://");
  if (colon == std::string_view::npos) return Invalid(url, "missing scheme");
  const std::string_view scheme = url.substr(0, colon);
  std::string_view rest = url.substr(colon + 3);
  ListenUrl result;
  if (scheme == "unix" || scheme == "unixs") {
    result.unix_socket = true;
    result.tls = scheme == "unixs";
    result.path = rest;
    if (rest.empty()) return Invalid(url, "missing path");
    return result;
  }
  if (scheme != "http" && scheme != "https") return Invalid(url, "unknown scheme");
  result.tls = scheme == "https";
  if (!rest.empty() && rest.back() == '/') rest.remove_suffix(1);
  const base::HostPort parts = base::SplitHostPort(rest, base::PortIs::kExpected);
  if (!parts.port) return Invalid(url, "missing port");
  uint32_t number = 0;
  if (!absl::SimpleAtoi(Abseil(*parts.port), &number) || number > 65535) {
    return Invalid(url, "invalid port");
  }
  result.port = static_cast<uint16_t>(number);
  if (parts.HasStrayColon()) return Invalid(url, "IPv6 addresses need brackets");
  result.host = UnescapeZone(base::WithoutBrackets(parts.host));
  return result;
}

}  // namespace etcdd::net
