#pragma once

// What is served over plain HTTP: /health, /livez, /readyz, /metrics and, to clients, /version.
//
//   Pages pages(server, reads, Pages::Audience::kClients);
//   pages.Serve(exchange);     // answers now or later
//
// Confined to the loop.

#include <memory>
#include <string_view>

#include "server/http/target.h"
#include "server/net/http1/http1.h"

namespace etcdd::server {
class LocalMember;
class Reads;
}

namespace etcdd::http {

// GET /version, which peers ask for as well as clients. `release`: of etcd, whose member it says
// this is. `cluster`: what it gives as the cluster's version.
net::Http1Response VersionPage(const server::LocalMember& server, std::string_view release,
                               const std::string& cluster);

class Pages {
 public:
  // kMonitoring: --listen-metrics-urls, which lack /version (SRV-054).
  enum class Audience { kClients, kMonitoring };

  // `server` must outlive all exchanges served.
  Pages(server::LocalMember* server, server::Reads* reads, Audience audience)
      : server_(server), reads_(reads), audience_(audience) {}

  void Serve(std::shared_ptr<net::Http1Exchange> exchange) const;

 private:
  void Route(const Target& target, std::shared_ptr<net::Http1Exchange> exchange) const;
  net::Http1Response Metrics() const;

  server::LocalMember* const server_;
  server::Reads* const reads_;
  const Audience audience_;
};

}  // namespace etcdd::http
