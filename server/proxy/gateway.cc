#include "server/proxy/gateway.h"

#include <utility>

#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/net/listen_url.h"

namespace etcdd::proxy {

Gateway::Gateway(net::Dialer* dialer, base::Random* random, GatewayOptions options)
    : dialer_(dialer),
      options_(std::move(options)),
      choice_(options_.endpoints, random),
      retries_(options_.endpoints.size()),
      retry_timer_([this] { OnRetryTimer(); }) {}

Gateway::~Gateway() { loop().Forget(this); }

absl::Status Gateway::Listen() {
  ETCDD_ASSIGN_OR_RETURN(const net::ListenUrl url,
                         net::ParseListenUrl("http://" + options_.listen_address));
  ETCDD_ASSIGN_OR_RETURN(listener_, net::Listener::Open(&loop(), this, url));
  std::vector<std::string> addresses;
  for (const Endpoint& endpoint : choice_.endpoints()) addresses.push_back(endpoint.address());
  ETCDD_LOG(kInfo, "ready to proxy client requests", {{"endpoints", addresses}});
  retry_timer_.Schedule(&loop().timers(), loop().now() + options_.retry_delay);
  return absl::OkStatus();
}

void Gateway::OnAccepted(net::Listener* /*listener*/, int fd, std::string /*peer*/) {
  const uint64_t id = ++last_id_;
  Waiting& waiting = waiting_[id];
  waiting.client = net::NewSocketStream(fd);
  waiting.tried.resize(options_.endpoints.size());
  Connect(id);
}

std::unique_ptr<net::Dialer::Attempt> Gateway::Dial(size_t endpoint, net::Dialer::Done done) {
  const Endpoint& to = choice_.endpoints()[endpoint];
  net::DialTarget target;
  target.host = to.host;
  target.port = to.port;
  target.authority = to.address();
  return dialer_->Dial(std::move(target), kDialWaitMax, std::move(done));
}

// Once no server is left to try, the client is let go.
void Gateway::Connect(uint64_t id) {
  Waiting& waiting = waiting_[id];
  const std::optional<size_t> endpoint = choice_.Next(waiting.tried);
  if (!endpoint.has_value()) {
    waiting_.erase(id);
    loop().NextTurn(this);
    return;
  }
  waiting.endpoint = *endpoint;
  waiting.tried[*endpoint] = true;
  waiting.attempt = Dial(*endpoint, [this, id](auto result) { OnDialled(id, std::move(result)); });
}

void Gateway::OnDialled(uint64_t id, net::Dialer::Result result) {
  Waiting& waiting = waiting_[id];
  SetWorking(waiting.endpoint, result.status());
  if (!result.ok()) return Connect(id);
  auto relay = std::make_unique<Relay>(&loop(), &dialer_->receive_buffer(),
                                       std::bind_front(&Gateway::OnRelayOver, this),
                                       std::move(waiting.client), *std::move(result));
  waiting_.erase(id);
  Relay* const key = relay.get();
  relays_.emplace(key, std::move(relay));
}

void Gateway::SetWorking(size_t endpoint, const absl::Status& status) {
  if (choice_.working(endpoint) == status.ok()) return;
  choice_.SetWorking(endpoint, status.ok());
  const std::string address = choice_.endpoints()[endpoint].address();
  if (status.ok()) {
    ETCDD_LOG(kInfo, "activated", {{"address", address}});
    return;
  }
  ETCDD_LOG(kWarn, "deactivated endpoint",
            {{"address", address},
             {"interval", base::LogDuration(options_.retry_delay)},
             base::LogField(status)});
}

void Gateway::OnRelayOver(Relay* relay) {
  const auto found = relays_.find(relay);
  over_.push_back(std::move(found->second));
  relays_.erase(found);
  loop().NextTurn(this);
}

void Gateway::OnTurn() {
  over_.clear();
  if (listener_ != nullptr) listener_->Resume();
}

void Gateway::OnRetryTimer() {
  for (size_t i = 0; i < retries_.size(); ++i) {
    if (choice_.working(i) || retries_[i] != nullptr) continue;
    retries_[i] = Dial(i, [this, i](const auto& result) {
      retries_[i] = nullptr;
      if (result.ok()) return SetWorking(i, result.status());
      ETCDD_LOG(kWarn, "failed to activate endpoint (stay inactive for another interval)",
                {{"address", choice_.endpoints()[i].address()},
                 {"interval", base::LogDuration(options_.retry_delay)},
                 base::LogField(result.status())});
    });
  }
  retry_timer_.Schedule(&loop().timers(), loop().now() + options_.retry_delay);
}

}  // namespace etcdd::proxy
