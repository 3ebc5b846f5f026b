#include "server/daemon/clients.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/daemon/tls.h"
#include "server/member/etcd_server.h"
#include "server/rpc/reflection_service.h"

namespace etcdd::server {
namespace {

// Allowance above max-request-bytes for what gRPC takes in (KV-084).
constexpr uint64_t kReceiveAllowanceBytes = 512 << 10;

uint64_t ReceivedBytesMax(const Config& config) {
  return std::min(config.request_bytes_max, UINT64_MAX - kReceiveAllowanceBytes) +
         kReceiveAllowanceBytes;
}

console::SiteOptions ConsoleOptions(const Config& config) {
  console::SiteOptions options;
  options.allows_changes = config.console_allows_changes;
  options.message_bytes_max = ReceivedBytesMax(config);
  options.hosts = config.host_whitelist;
  for (const Url& url : config.advertise_client_urls) options.hosts.push_back(url.host);
  return options;
}

}  // namespace

absl::Status DaemonClients::Listen(base::FileSystem* fs, const Config& config,
                                   size_t connections_max, base::ClientMemory* memory) {
  config_ = config;
  memory_ = memory;
  ETCDD_LOG(kInfo, "configuring client listeners",
            {{"listen-client-urls", UrlTexts(config_.listen_client_urls)}});
  net::FrontDoorOptions options;
  options.connections_max = connections_max_ = connections_max;
  options.reuse_port = config_.socket_reuse_port;
  options.client_memory = memory;
  options.io_threads = io_threads_;
  options.http1.handler = &handler_;
  options.http1.body_policy = &body_policy_;
  options.http2.dispatcher = &late_dispatcher_;
  options.http2.message_bytes_max = ReceivedBytesMax(config_);
  // 0 is no limit, as in gRPC.
  options.http2.streams_max =
      config_.concurrent_streams_max == 0 ? UINT32_MAX : config_.concurrent_streams_max;
  options.http2.ping_interval_min = config_.grpc_keepalive_min_time;
  options.http2.keepalive_interval = config_.grpc_keepalive_interval;
  options.http2.keepalive_timeout = config_.grpc_keepalive_timeout;
  door_.emplace(loop_, options);
  door_->HoldConnections(true);
  ETCDD_ASSIGN_OR_RETURN(tls_, NewClientListenerTls(fs, config_, clock_->Wall()));
  net::ListenOptions both;
  both.tls = tls_.get();
  both.pages = config_.listen_client_http_urls.empty();
  for (const Url& url : config_.listen_client_urls) {
    ETCDD_RETURN_IF_ERROR(ListenOn(url, both));
  }
  net::ListenOptions http_alone;
  http_alone.tls = tls_.get();
  http_alone.grpc = false;
  for (const Url& url : config_.listen_client_http_urls) {
    ETCDD_RETURN_IF_ERROR(ListenOn(url, http_alone));
  }
  return ListenForMonitoring();
}

absl::Status DaemonClients::ListenOn(const Url& url, const net::ListenOptions& options) {
  const size_t listeners = door_->addresses().size();
  ETCDD_RETURN_IF_ERROR(door_->Listen(url.ToString(), options));
  Served served{url.IsTls(), !options.grpc ? "http" : options.pages ? "grpc+http" : "grpc", ""};
  const std::vector<std::string> addresses = door_->addresses();
  // An http and an https URL of one address share a listener, which has the address as given.
  served.address = addresses.size() > listeners ? addresses.back() : url.address;
  served_.push_back(std::move(served));
  return absl::OkStatus();
}

absl::Status DaemonClients::ListenForMonitoring() {
  net::FrontDoorOptions options = SmallDoorOptions(config_, &monitoring_memory_);
  options.http1.handler = &monitoring_handler_;
  monitoring_door_.emplace(loop_, options);
  net::ListenOptions listen;
  listen.tls = tls_.get();
  for (const Url& url : config_.listen_metrics_urls) {
    ETCDD_RETURN_IF_ERROR(monitoring_door_->Listen(url.ToString(), listen));
  }
  return absl::OkStatus();
}

void DaemonClients::Open(EtcdServer* server, rpc::ServiceDispatcher* services) {
  for (const char* method : {"Check", "List"}) {
    services->Handle(absl::StrCat("/grpc.health.v1.Health/", method),
                     rpc::UnaryHandler([this](auto call) { health_.Dispatch(std::move(call)); }));
  }
  const rpc::StreamHandler watch = [this](auto stream) { health_.Dispatch(std::move(stream)); };
  services->Handle("/grpc.health.v1.Health/Watch", watch);
  rpc::RegisterReflection(services);
  services_ = services;
  services->quorum_wait().SetReady(false);
  late_dispatcher_.Set(services);
  http::ClientSiteOptions options;
  options.cors_origins = config_.cors_origins;
  options.host_whitelist = config_.host_whitelist;
  options.gateway = config_.grpc_gateway;
  options.debug = config_.debug_pages;
  options.message_bytes_max = ReceivedBytesMax(config_);
  const http::GatewayParts parts{late_dispatcher_, *loop_, *clock_, *encoder_, *memory_};
  site_.emplace(server, &server->reads(), parts, options);
  if (config_.console) console_.emplace(parts, ConsoleOptions(config_));
  monitoring_pages_.emplace(server, &server->reads(), http::Pages::Audience::kMonitoring);
  for (const Url& url : config_.listen_metrics_urls) {
    ETCDD_LOG(kInfo, "serving metrics", {{"address", url.ToString()}});
  }
  LetInIfNoLeaderComes(server);
}

void DaemonClients::LetInIfNoLeaderComes(EtcdServer* server) {
  // A member does not campaign while it applies its log again: that is an ordinary start.
  if (!server->leadership().VacancyIsLong() || !services_->quorum_wait().HasAppliedOwnLog()) {
    leader_check_ = loop_->PostAfter(server->options().tick_interval,
                                     [this, server] { LetInIfNoLeaderComes(server); });
    return;
  }
  ETCDD_LOG(kWarn, "not ready without a leader; clients get only status, member list and probes");
  door_->HoldConnections(false);
}

void DaemonClients::ServePage(std::shared_ptr<net::Http1Exchange> exchange,
                              net::Http1Handler* serve) {
  if (!exchange->request().target.starts_with("/metrics")) return (*serve)(std::move(exchange));
  process_.Sample([serve, exchange = std::move(exchange)] { (*serve)(exchange); });
}

void DaemonClients::Serve() {
  loop_->Cancel(leader_check_);
  services_->quorum_wait().SetReady(true);
  health_.SetServing(true);
  door_->HoldConnections(false);
  // Testcontainers waits for this line.
  ETCDD_LOG(kInfo, "grpc service status changed", {{"service", ""}, {"status", "SERVING"}});
  for (const Served& served : served_) {
    ETCDD_LOG(kInfo,
              served.tls ? "serving client traffic securely"
                         : "serving client traffic insecurely; this is strongly discouraged!",
              {{"traffic", served.traffic}, {"address", served.address}});
    if (!console_.has_value() || served.traffic == "grpc") continue;
    const std::string url =
        absl::StrCat(served.tls ? "https://" : "http://", served.address, "/console/");
    ETCDD_LOG(kInfo, "serving the console", {{"url", url}});
  }
}

void DaemonClients::Drain(absl::Duration wait_max, absl::AnyInvocable<void()> done) {
  loop_->Cancel(leader_check_);
  health_.SetServing(false);
  door_->Drain(wait_max, std::move(done));
}

void DaemonClients::Report(base::Conditions* out) {
  if (tls_ != nullptr) tls_->Report(clock_->Wall(), out);
  // Before the limit, since `etcddutl doctor` needs a connection too.
  if (!door_.has_value() || door_->connections() < connections_max_ / 10 * 9) return;
  out->push_back({base::ConditionKind::kTooManyConnections,
                  absl::StrCat(door_->connections(), " connections of ", connections_max_)});
}

void DaemonClients::Close() {
  door_.reset();
  monitoring_door_.reset();
}

}  // namespace etcdd::server
