#include "server/daemon/probe_server.h"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "server/base/file_system.h"
#include "server/base/log.h"
#include "server/daemon/tls.h"
#include "server/http/response.h"
#include "server/process/service_manager.h"

namespace etcdd::server {

net::FrontDoorOptions SmallDoorOptions(const Config& config, base::ClientMemory* memory) {
  // Out of the reserve of descriptors: monitoring gets through when clients have taken all theirs.
  constexpr size_t kConnectionsMax = 32;
  constexpr int64_t kConnectionsBytesMax = 8 << 20;
  constexpr int64_t kRequestsBytesMax = 1 << 20;
  // All connections stay newcomers, so that idle ones make way for a probe.
  memory->open_bytes_max = 0;
  memory->newcomer_bytes_max = kConnectionsBytesMax;
  memory->requests_bytes_max = kRequestsBytesMax;
  memory->reserve_bytes = 4 * kRequestsBytesMax;
  net::FrontDoorOptions options;
  options.connections_max = kConnectionsMax;
  options.reuse_port = config.socket_reuse_port;
  options.client_memory = memory;
  return options;
}

net::Http1Response AnswerWithoutServer(const net::Http1Request& request, std::string_view reason) {
  const bool is_livez = request.path() == "/livez";
  return is_livez ? http::ErrorText(200, "ok") : http::ErrorText(503, reason);
}

void ProbeServer::Show(std::string_view reason) {
  SetServiceStatus(reason);
  if (closed_) return;
  if (!loop_.has_value()) loop_.emplace(clock_);
  loop_->Post([this, text = std::string(reason)] { reason_ = text; });
  if (thread_.joinable()) return;
  std::promise<absl::Status> listening;
  listening_ = listening.get_future();
  thread_ = std::thread(&ProbeServer::Run, this, std::move(listening));
}

absl::Status ProbeServer::AwaitListening() {
  return listening_.valid() ? listening_.get() : absl::OkStatus();
}

void ProbeServer::Close() {
  closed_ = true;
  if (!thread_.joinable()) return;
  loop_->Post([this] { loop_->Stop(); });
  thread_.join();
  loop_.reset();
}

void ProbeServer::Run(std::promise<absl::Status> listening) {
  const std::unique_ptr<base::FileSystem> fs = base::NewPosixFileSystem();
  const auto tls = NewClientListenerTls(fs.get(), config_, clock_->Wall(), /*http2=*/false);
  net::Http1Handler handler = [this](const std::shared_ptr<net::Http1Exchange>& exchange) {
    // Patroni stays with a member for as long as it answers, even with errors. APISIX takes any
    // answer to /version as the member's version.
    const std::string_view path = exchange->request().path();
    if (path.starts_with("/v3") || path == "/version") return exchange->Disconnect();
    exchange->Respond(AnswerWithoutServer(exchange->request(), reason_));
  };
  base::ClientMemory memory;
  net::FrontDoorOptions options = SmallDoorOptions(config_, &memory);
  options.http1.handler = &handler;
  net::FrontDoor door(&*loop_, options);
  absl::Status status = tls.status();
  for (const auto* urls : {&config_.listen_metrics_urls, &config_.listen_client_http_urls,
                           &config_.listen_client_urls}) {
    for (const Url& url : *urls) {
      if (!status.ok()) break;
      status = door.Listen(url.ToString(), {.grpc = false, .http2 = false, .tls = tls->get()});
    }
  }
  listening.set_value(status);
  if (status.ok()) return loop_->Run();
  ETCDD_LOG(kWarn, "failed to listen for probes", {base::LogField(status)});
}

}  // namespace etcdd::server
