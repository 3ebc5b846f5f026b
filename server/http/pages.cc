#include "server/http/pages.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/config/version.h"
#include "server/http/health.h"
#include "server/http/response.h"
#include "server/member/local_member.h"
#include "server/member/status/serving.h"

namespace etcdd::http {
void Pages::Serve(std::shared_ptr<net::Http1Exchange> exchange) const {
  const net::Http1Request& request = exchange->request();
  if (const auto cleaned = CleanedTarget(request.target)) {
    return exchange->Respond(Redirect(request, *cleaned));
  }
  const Target target = ParseTarget(request.target);
  Route(target, std::move(exchange));
}

void Pages::Route(const Target& target, std::shared_ptr<net::Http1Exchange> exchange) const {
  const bool is_health = target.path == "/health";
  const bool is_check = !ChecksOf(target.path).empty();
  const bool is_version = target.path == "/version" && audience_ == Audience::kClients;
  if (target.path == "/metrics") {
    net::Http1Response page = Metrics();
    GzipIfAccepted(exchange->request(), &page);
    return exchange->Respond(std::move(page));
  }
  if (!is_health && !is_check && !is_version) return exchange->Respond(NotFound());
  if (exchange->request().method != "GET") return exchange->Respond(MethodNotAllowed("GET"));
  if (is_health) return ServeHealth(server_, reads_, target, std::move(exchange));
  if (is_check) return ServeChecks(server_, reads_, target, std::move(exchange));
  // Clients such as APISIX take an endpoint that answers here for one that serves. etcd does not
  // answer while it starts, or while its disk is full or stalled.
  const server::Serving& serving = server_->serving();
  if (serving.is_closed() || serving.Has(server::Obstacle::kBehind)) return exchange->Disconnect();
  exchange->Respond(VersionPage(*server_, server::kEtcdVersion, server_->cluster().version()));
}

net::Http1Response Pages::Metrics() const {
  net::Http1Response response;
  // As Prometheus' Go library says that it replaces what is not allowed in names; there is nothing.
  response.content_type = absl::StrCat(base::Metrics::kTextPageType, "; escaping=underscores");
  response.body = server_->metrics().registry.TextPage();
  return response;
}

net::Http1Response VersionPage(const server::LocalMember& server, std::string_view release,
                               const std::string& cluster) {
  const std::string storage = server.storage_version();
  net::Http1Response response;
  response.content_type = "application/json";
  response.body = absl::StrCat(
      "{\"etcdserver\":\"", absl::string_view(release.data(), release.size()),
      "\",\"etcdcluster\":\"", cluster.empty() ? "not_decided" : cluster, "\",\"storage\":\"",
      storage.empty() ? "unknown" : storage, "\"}");
  return response;
}

}  // namespace etcdd::http
