#include "server/http/console/site.h"

#include <arpa/inet.h>

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/http/amended_exchange.h"
#include "server/http/console/page_files.h"
#include "server/http/gateway_answer.h"
#include "server/http/response.h"
#include "server/http/target.h"

namespace etcdd::console {
namespace {

constexpr std::string_view kRoot = "/console/";
constexpr std::string_view kCalls = "/console/api";

constexpr std::string_view kReads[] = {
    "/etcdd/v1/overview",     "/etcdd/v1/quota/list",   "/etcdd/v1/top", "/etcdd/v1/usage/list",
    "/etcdd/v1/usage/search", "/v3/auth/authenticate",  "/v3/kv/range",  "/v3/lease/leases",
    "/v3/lease/timetolive",   "/v3/maintenance/status", "/v3/watch"};
constexpr std::string_view kChanges[] = {"/etcdd/v1/quota/remove", "/etcdd/v1/quota/set",
                                         "/v3/kv/txn"};

// With trusted types and no policy for them, the browser refuses any string as markup.
constexpr char kPolicy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'; trusted-types 'none'";

void AddProtection(net::Http1Response& response) {
  response.headers.insert(response.headers.end(), {{"Content-Security-Policy", kPolicy},
                                                   {"X-Content-Type-Options", "nosniff"},
                                                   {"X-Frame-Options", "DENY"},
                                                   {"Referrer-Policy", "no-referrer"},
                                                   {"Cross-Origin-Opener-Policy", "same-origin"},
                                                   {"Cross-Origin-Resource-Policy", "same-origin"},
                                                   {"Cache-Control", "no-store"}});
}

// The page expects refusals and missing keys, and a browser logs each other status as an error.
void MoveErrorIntoBody(net::Http1Response& response) {
  if (std::exchange(response.status, 200) == 200) return;
  if (response.body.starts_with(R"({"error":{)")) return;
  response.body = absl::StrCat(R"({"error":)", response.body, "}");
}

// No other site can make such a host its own (DNS rebinding).
bool IsAddressOrLocalhost(const std::string& host) {
  in6_addr address;
  return host == "localhost" || inet_pton(AF_INET, host.c_str(), &address) == 1 ||
         inet_pton(AF_INET6, host.c_str(), &address) == 1;
}

// Its time does not tell where they differ.
bool IsSameSecret(std::string_view given, std::string_view secret) {
  if (given.size() != secret.size()) return false;
  unsigned difference = 0;
  for (size_t i = 0; i < given.size(); ++i)
    difference |= static_cast<uint8_t>(given[i] ^ secret[i]);
  return difference == 0;
}

const char* ContentType(std::string_view name) {
  if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  return name.ends_with(".svg") ? "image/svg+xml" : "text/html; charset=utf-8";
}

}  // namespace

Site::Site(const http::GatewayParts& parts, SiteOptions options)
    : options_(std::move(options)), gateway_(parts, options_.message_bytes_max) {}

bool Site::Owns(const net::Http1Request& request) {
  const std::string_view path = request.path();
  return path == "/console" || path.starts_with(kRoot);
}

net::Http1BodyRule Site::BodyRule(const net::Http1Request& head) const {
  const std::string_view path = head.path();
  if (!path.starts_with(kCalls) || !http::Gateway::Owns(path.substr(kCalls.size()))) return {};
  net::Http1BodyRule rule = gateway_.BodyRule(path.substr(kCalls.size()));
  rule.websocket = false;
  return rule;
}

void Site::Serve(std::shared_ptr<net::Http1Exchange> exchange) const {
  exchange = std::make_shared<http::AmendedExchange>(std::move(exchange), AddProtection);
  const net::Http1Request& request = exchange->request();
  if (auto refusal = Refusal(request)) return exchange->Respond(*std::move(refusal));
  const std::string_view path = request.path();
  if (path.starts_with(kCalls) && path.substr(kCalls.size()).starts_with('/')) {
    return ServeCall(path.substr(kCalls.size()), std::move(exchange));
  }
  if (request.method != "GET" && request.method != "HEAD") {
    return exchange->Respond(http::MethodNotAllowed("GET"));
  }
  if (!path.starts_with(kRoot)) return exchange->Respond(http::Redirect(request, "/console/"));
  exchange->Respond(File(path.substr(kRoot.size())));
}

std::optional<net::Http1Response> Site::Refusal(const net::Http1Request& request) const {
  const std::string authority = absl::AsciiStrToLower(Abseil(request.header("Host")));
  const std::string host(http::HostOf(authority));
  const auto is_host = [&](const std::string& name) { return absl::AsciiStrToLower(name) == host; };
  // With TLS the browser has checked the name against the certificate.
  if (!request.tls && !IsAddressOrLocalhost(host) &&
      std::ranges::none_of(options_.hosts, is_host)) {
    return http::ErrorText(421,
                           "The console does not know this host name. Open it by its address, or "
                           "name the host in the member's --host-whitelist.");
  }
  // A proxy in front may have ended TLS.
  const std::string_view origin = request.header("Origin");
  const bool is_own =
      origin == "https://" + authority || (!request.tls && origin == "http://" + authority);
  if (origin.empty() || is_own) return std::nullopt;
  return http::ErrorText(403, "The console takes no request from another page.");
}

net::Http1Response Site::File(std::string_view name) const {
  net::Http1Response response;
  if (name == "settings.json") {
    response.content_type = "application/json";
    response.body =
        absl::StrCat(R"({"changes":)", options_.allows_changes ? "true" : "false",
                     R"(,"needs_code":)", options_.code.empty() ? "false" : "true", "}");
    return response;
  }
  const auto files = PageFiles();
  const auto file = std::ranges::find(files, name.empty() ? "index.html" : name, &PageFile::name);
  if (file == files.end()) return http::NotFound();
  response.content_type = ContentType(file->name);
  response.body = file->content;
  return response;
}

void Site::ServeCall(std::string_view path, std::shared_ptr<net::Http1Exchange> exchange) const {
  const net::Http1Request& request = exchange->request();
  const bool is_change = std::ranges::find(kChanges, path) != std::end(kChanges);
  if (!is_change && std::ranges::find(kReads, path) == std::end(kReads)) {
    return exchange->Respond(http::NotFound());
  }
  if (request.method != "POST") return exchange->Respond(http::MethodNotAllowed("POST"));
  // No form can send this type, and a script of another page would need our consent.
  if (!request.header("Content-Type").starts_with("application/json")) {
    return exchange->Respond(http::ErrorText(415, "The Content-Type must be application/json."));
  }
  const bool is_admitted =
      options_.code.empty() || IsSameSecret(request.header("Authorization"), options_.code);
  exchange = std::make_shared<http::AmendedExchange>(std::move(exchange), MoveErrorIntoBody);
  if (!is_admitted) {
    return exchange->Respond(http::ErrorAnswer(
        absl::UnauthenticatedError("This is not the code that etcddutl console has printed.")));
  }
  if (is_change && !options_.allows_changes) {
    return exchange->Respond(http::ErrorAnswer(absl::PermissionDeniedError(
        "This console makes no changes. Start it with --console-allow-changes.")));
  }
  gateway_.Serve(path, std::move(exchange));
}

}  // namespace etcdd::console
