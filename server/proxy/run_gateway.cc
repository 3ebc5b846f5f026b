#include "server/proxy/run_gateway.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/status_macros.h"
#include "server/discovery/dns_resolver.h"
#include "server/net/listen_url.h"
#include "server/proxy/endpoint_choice.h"
#include "server/proxy/gateway.h"
#include "server/proxy/process.h"

namespace etcdd::proxy {
namespace {

absl::StatusOr<std::vector<Endpoint>> FindEndpoints(discovery::SrvResolver& resolver,
                                                    const GatewayCommand& command,
                                                    const base::Clock& clock) {
  std::vector<Endpoint> endpoints;
  if (!command.srv.domain.empty()) {
    ETCDD_ASSIGN_OR_RETURN(const auto found, AskSrv(resolver, command.srv, clock));
    for (const SrvEndpoint& each : found) endpoints.push_back(each.endpoint);
    return endpoints;
  }
  for (const std::string& text : command.endpoints) {
    ETCDD_ASSIGN_OR_RETURN(Endpoint endpoint, ParseEndpoint(text));
    endpoints.push_back(std::move(endpoint));
  }
  if (endpoints.empty()) return absl::InvalidArgumentError("no endpoints found");
  return endpoints;
}

// Where a wildcard listens, this machine's loopback leads to it as well.
bool LeadsTo(const std::string& address, const std::vector<std::string>& listening) {
  for (const std::string& each : listening) {
    const bool wildcard = each == "0.0.0.0" || each == "::";
    if (address == each) return true;
    if (wildcard && (address.starts_with("127.") || address == "::1")) return true;
  }
  return false;
}

// A gateway that is one of its own endpoints would call itself for ever.
absl::Status CheckNoLoop(discovery::SrvResolver& resolver, const std::string& listen_address,
                         const std::vector<Endpoint>& endpoints) {
  const auto url = net::ParseListenUrl("http://" + listen_address);
  if (!url.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("failed to validate listen address: ", listen_address));
  }
  const auto own = resolver.LookupHost(url->host.empty() ? "::" : url->host);
  if (!own.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("failed to resolve listen host: ", url->host));
  }
  std::vector<std::string> hosts;
  for (const Endpoint& endpoint : endpoints) hosts.push_back(endpoint.host);
  const discovery::HostAnswers answers =
      resolver.LookupHosts(hosts, [](const discovery::HostAnswers&) { return true; });
  for (const Endpoint& endpoint : endpoints) {
    const os::HostAnswer& addresses = answers.at(endpoint.host);
    if (absl::IsDeadlineExceeded(addresses.status())) continue;  // the others may serve
    if (!addresses.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("failed to resolve endpoint host: ", endpoint.host));
    }
    if (endpoint.port != url->port) continue;
    for (const std::string& address : *addresses) {
      if (!LeadsTo(address, *own)) continue;
      return absl::InvalidArgumentError(
          absl::StrCat("SRV or endpoint (", endpoint.address(), "->", address, ":", endpoint.port,
                       ") should not resolve to the gateway listen addr (", listen_address, ")"));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<Endpoint>> CheckedEndpoints(const GatewayCommand& command) {
  const auto resolver = discovery::NewDnsResolver();
  ETCDD_ASSIGN_OR_RETURN(std::vector<Endpoint> endpoints,
                         FindEndpoints(*resolver, command, *base::NewSystemClock()));
  ETCDD_RETURN_IF_ERROR(CheckNoLoop(*resolver, command.listen_address, endpoints));
  return endpoints;
}

}  // namespace

absl::Status RunGateway(const GatewayCommand& command) {
  Process process;
  GatewayOptions options;
  options.listen_address = command.listen_address;
  options.retry_delay = command.retry_delay;
  ETCDD_ASSIGN_OR_RETURN(options.endpoints, Process::Await<std::vector<Endpoint>>(
                                                [command] { return CheckedEndpoints(command); }));
  ETCDD_ASSIGN_OR_RETURN(options.connections_max, process.ConnectionsMax());
  Gateway gateway(&process.dialer(), &process.random(), std::move(options));
  ETCDD_RETURN_IF_ERROR(gateway.Listen());
  process.NotifyReady();
  process.Run([](auto drained) { drained(); });
  return absl::OkStatus();
}

}  // namespace etcdd::proxy
