#include "server/http/gateway.h"

#include <algorithm>
#include <limits>
#include <string>
#include <utility>

#include "server/http/gateway_answer.h"
#include "server/http/gateway_routes.h"

namespace etcdd::http {
namespace {

constexpr std::string_view kPrefix = "/v3/";
constexpr std::string_view kOwnPrefix = "/etcdd/v1/";
// A request with more fields and elements takes milliseconds to decode, so a worker does that.
constexpr int kJsonElementsOnLoopMax = 4096;

// Base64 takes 4/3 of its bytes, the rest of a message less than the same again.
size_t JsonBytesMax(size_t message_bytes_max) {
  return message_bytes_max > std::numeric_limits<size_t>::max() / 2
             ? std::numeric_limits<size_t>::max()
             : 2 * message_bytes_max;
}

void Dispatch(const GatewayParts& parts, const GatewayRoute& route, GatewayRequest request,
              absl::StatusOr<std::string> message, std::shared_ptr<net::Http1Exchange> exchange) {
  if (message.ok() && request.timeout < absl::ZeroDuration()) {
    message = absl::DeadlineExceededError("context deadline exceeded");
  }
  if (!message.ok()) return exchange->Respond(ErrorAnswer(message.status()));
  auto call = std::make_shared<GatewayCall>(parts, route, std::move(request), *std::move(message),
                                            std::move(exchange));
  call->Start();
  parts.dispatcher->Dispatch(std::shared_ptr<rpc::Call>(std::move(call)));
}

}  // namespace

Gateway::Gateway(const GatewayParts& parts, size_t message_bytes_max)
    : parts_(parts), limits_{JsonBytesMax(message_bytes_max), message_bytes_max} {}

bool Gateway::Owns(std::string_view path) {
  return path.starts_with(kPrefix) || path.starts_with(kOwnPrefix);
}

net::Http1BodyRule Gateway::BodyRule(std::string_view path) const {
  net::Http1BodyRule rule;
  rule.bytes_max = limits_.json_bytes_max;
  rule.websocket = true;
  const GatewayRoute* route = FindGatewayRoute(path);
  if (route == nullptr || !route->client_streaming) return rule;
  // Any number of messages, at any time; each one is bounded by itself.
  rule.in_pieces = true;
  rule.bytes_max = std::numeric_limits<size_t>::max();
  rule.pause_max = absl::InfiniteDuration();
  return rule;
}

void Gateway::Serve(std::string_view path, std::shared_ptr<net::Http1Exchange> exchange) const {
  const GatewayRoute* route = FindGatewayRoute(path);
  if (route == nullptr) return exchange->Respond(ErrorAnswer(absl::NotFoundError("Not Found")));
  if (exchange->request().method != "POST") {
    return exchange->Respond(ErrorAnswer(absl::UnimplementedError("Method Not Allowed")));
  }
  absl::StatusOr<GatewayRequest> request = ReadGatewayHeaders(exchange->request());
  if (!request.ok()) return exchange->Respond(ErrorAnswer(request.status()));
  if (!route->streaming()) return ServeUnary(*route, *std::move(request), std::move(exchange));
  const bool renews = std::string_view(route->method).ends_with("/LeaseKeepAlive");
  if (!parts_.clients->HasRoom(request->owner.get(), 0) && !renews) {
    return exchange->Respond(StreamErrorAnswer(parts_.clients->Refuse()));
  }
  std::make_shared<GatewayStream>(parts_, *route, *std::move(request), limits_,
                                  std::move(exchange))->Start();
}

void Gateway::ServeUnary(const GatewayRoute& route, GatewayRequest request,
                         std::shared_ptr<net::Http1Exchange> exchange) const {
  const std::string& body = exchange->request().body;
  const size_t bytes_max = limits_.message_bytes_max;
  if (std::ranges::count(body, ',') <= kJsonElementsOnLoopMax) {
    auto message = WireFromJson(body, bytes_max, *route.request);
    return Dispatch(parts_, route, std::move(request), std::move(message), std::move(exchange));
  }
  const auto is_gone = std::make_shared<bool>(false);
  exchange->OnCancel([is_gone] { *is_gone = true; });
  auto decode = [body, bytes_max, &route] { return WireFromJson(body, bytes_max, *route.request); };
  base::Offload(parts_.encoder, std::move(decode), parts_.strand,
                [parts = parts_, &route, request = std::move(request), is_gone,
                 exchange = std::move(exchange)](absl::StatusOr<std::string> message) mutable {
                  if (*is_gone) return;
                  Dispatch(parts, route, std::move(request), std::move(message),
                           std::move(exchange));
                });
}

}  // namespace etcdd::http
