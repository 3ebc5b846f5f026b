#include "server/http/client_site.h"

#include <functional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/http/amended_exchange.h"
#include "server/http/debug_pages.h"
#include "server/http/gateway_routes.h"
#include "server/http/response.h"
#include "server/http/standby_exchange.h"
#include "server/http/target.h"
#include "server/member/local_member.h"

namespace etcdd::http {
namespace {

void AllowAll(std::vector<std::string>* list) {
  if (absl::c_linear_search(*list, "*")) list->clear();
}

// What scripts of another origin need in every answer.
void AddCorsFields(const std::string& origin, net::Http1Response& response) {
  response.headers.emplace_back("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE");
  response.headers.emplace_back("Access-Control-Allow-Origin", origin);
  response.headers.emplace_back("Access-Control-Allow-Headers",
                                "accept, content-type, authorization");
}

net::Http1Response UnknownHost(std::string_view host) {
  return ErrorText(
      421, absl::StrCat(
               "\netcd received your request, but the Host header was unrecognized.\n\n"
               "To fix this, choose one of the following options:\n"
               "- Enable TLS, then any HTTPS request will be allowed.\n"
               "- Add the hostname you want to use to the whitelist in settings.\n"
               "  - e.g. etcd --host-whitelist \"",
               absl::string_view(host.data(), host.size()),
               "\"\n\nThis requirement has been added to help prevent \"DNS Rebinding\" attacks "
               "(CVE-2018-5702).\n"));
}

}  // namespace

ClientSite::ClientSite(server::LocalMember* server, server::Reads* reads, const GatewayParts& parts,
                       ClientSiteOptions options)
    : server_(server),
      pages_(server, reads, Pages::Audience::kClients),
      options_(std::move(options)) {
  if (options_.gateway) gateway_.emplace(parts, options_.message_bytes_max);
  AllowAll(&options_.cors_origins);
  AllowAll(&options_.host_whitelist);
}

net::Http1BodyRule ClientSite::BodyRule(const net::Http1Request& head) const {
  const std::string path = ParseTarget(WithoutPathAlias(head.target)).path;
  if (!gateway_ || !Gateway::Owns(path)) return {};
  net::Http1BodyRule rule = gateway_->BodyRule(path);
  // Told by an answer, not within a WebSocket that was taken already.
  rule.websocket &= head.tls || KnowsHost(HostOf(head.header("Host")));
  return rule;
}

bool ClientSite::KnowsHost(std::string_view host) const {
  return options_.host_whitelist.empty() || absl::c_linear_search(options_.host_whitelist, host);
}

std::string ClientSite::AllowedOrigin(const net::Http1Request& request) const {
  if (options_.cors_origins.empty()) return "*";
  const std::string_view origin = request.header("Origin");
  return absl::c_linear_search(options_.cors_origins, origin) ? std::string(origin) : std::string();
}

bool ClientSite::IsLoginByCertificate(const net::Http1Request& request) const {
  return server_->options().client_cert_auth && server_->auth().enabled() &&
         !request.certificate_common_name.empty();
}

void ClientSite::Serve(std::shared_ptr<net::Http1Exchange> exchange) const {
  const net::Http1Request& request = exchange->request();
  const std::string_view host = HostOf(request.header("Host"));
  if (!request.tls && !KnowsHost(host)) return exchange->Respond(UnknownHost(host));
  if (std::string origin = AllowedOrigin(request); !origin.empty()) {
    exchange = std::make_shared<AmendedExchange>(std::move(exchange),
                                                 std::bind_front(AddCorsFields, std::move(origin)));
  }
  if (request.method == "OPTIONS") return exchange->Respond({});
  const std::string target = WithoutPathAlias(request.target);
  const std::optional<std::string> cleaned = CleanedTarget(target);
  const std::string path = ParseTarget(cleaned.value_or(target)).path;
  if ((gateway_ && path == "/v3") || (options_.debug && path == "/debug/pprof")) {
    return exchange->Respond(Redirect(request, absl::StrCat(path, "/", QueryOf(target))));
  }
  if (cleaned) return exchange->Respond(Redirect(request, *cleaned));
  if (gateway_ && Gateway::Owns(path)) {
    if (!IsLoginByCertificate(request)) {
      return gateway_->Serve(path, DelayStandbyErrors(server_, std::move(exchange)));
    }
    return exchange->Respond(
        ErrorText(400,
                  "CommonName of client sending a request against gateway will be ignored and "
                  "not used as expected"));
  }
  if (path == "/debug/vars") return exchange->Respond(VarsPage(*server_, request.method));
  if (options_.debug && absl::StartsWith(path, "/debug/")) {
    return exchange->Respond(ProfilesPage(path));
  }
  pages_.Serve(std::move(exchange));
}

}  // namespace etcdd::http
