#include "cmd/etcddutl/cluster/admin_client.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/base/disk/descriptor.h"
#include "server/base/status_macros.h"
#include "server/config/url.h"

namespace etcdd::utl::cluster {
namespace {

// ssh fails if another program takes it first.
absl::StatusOr<int> FreePort() {
  const base::Descriptor probe(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  auto* const generic = reinterpret_cast<sockaddr*>(&address);
  if (bind(probe.get(), generic, size) != 0 || getsockname(probe.get(), generic, &size) != 0) {
    return absl::ErrnoToStatus(errno, "cannot find a free port");
  }
  return ntohs(address.sin_port);
}

}  // namespace

const base::Clock& WorkstationClock() {
  static const std::unique_ptr<base::Clock> clock = base::NewSystemClock();
  return *clock;
}

std::string DestinationOf(const Options& options, const std::string& name,
                          const std::string& host) {
  auto named = options.ssh_hosts.find(host);
  if (named == options.ssh_hosts.end() && !name.empty()) named = options.ssh_hosts.find(name);
  const std::string& destination = named == options.ssh_hosts.end() ? host : named->second;
  if (options.ssh_user.empty() || absl::StrContains(destination, '@')) return destination;
  return absl::StrCat(options.ssh_user, "@", destination);
}

absl::StatusOr<std::unique_ptr<client::Client>> NewClient(const Options& options,
                                                          const init::Variables& admin,
                                                          std::vector<std::string> endpoints,
                                                          int timeout_part) {
  const auto value = [&admin](const char* name) {
    const auto found = admin.find(absl::StrCat("ETCDCTL_", name));
    return found == admin.end() ? "" : found->second;
  };
  client::ClientOptions client;
  client.endpoints = std::move(endpoints);
  client.dial_timeout = client.request_timeout =
      std::max(options.timeout / timeout_part, absl::Seconds(3));
  client.tls = {value("CERT"), value("KEY"), value("CACERT"),
                value("INSECURE_SKIP_TLS_VERIFY") == "true"};
  client.user = value("USER");
  client.password = value("PASSWORD");
  if (const size_t colon = client.user.find(':');
      client.password.empty() && colon != std::string::npos) {
    client.password = client.user.substr(colon + 1);
    client.user.resize(colon);
  }
  return client::Client::Make(client, WorkstationClock());
}

absl::StatusOr<std::string> Tunnels::Reach(const Options& options, const std::string& name,
                                           const std::string& host, const std::string& url) {
  ETCDD_ASSIGN_OR_RETURN(const server::Url parsed, server::ParseUrl(url));
  const init::Host target = init::ParseHost(parsed.host).value_or(init::Host());
  if (!target.IsLoopback() || init::ParseHost(host).value_or(init::Host()).IsLoopback()) return url;
  Tunnel& tunnel = tunnels_[absl::StrCat(host, " ", url)];
  if (tunnel.ssh == nullptr) {
    ETCDD_ASSIGN_OR_RETURN(const int port, FreePort());
    // The host stays, because the member's certificate names it.
    tunnel.url = absl::StrCat(parsed.scheme, "://", target.InUrl(), ":", port);
    tunnel.ssh =
        std::make_unique<RemoteShell>(DestinationOf(options, name, host), options.timeout / 4,
                                      absl::StrCat(target.InUrl(), ":", port, ":", parsed.address));
  }
  ETCDD_RETURN_IF_ERROR(tunnel.ssh->status());
  return tunnel.url;
}

}  // namespace etcdd::utl::cluster
