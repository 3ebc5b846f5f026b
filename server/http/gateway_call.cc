#include "server/http/gateway_call.h"

#include <utility>

#include "server/base/retry_elsewhere.h"
#include "server/http/gateway_answer.h"
#include "server/http/long_answer.h"

namespace etcdd::http {

GatewayCall::GatewayCall(const GatewayParts& parts, const GatewayRoute& route,
                         GatewayRequest request, std::string message,
                         std::shared_ptr<net::Http1Exchange> exchange)
    : GatewayContext(parts, route, std::move(request), std::move(exchange)),
      message_(std::move(message)) {}

void GatewayCall::Start() {
  exchange_->OnCancel([self = shared_from_this()] { self->OnClientGone(); });
  if (request_.timeout == absl::InfiniteDuration()) return;
  timer_ = parts_.strand->PostAfter(request_.timeout, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->OnDeadline();
  });
}

void GatewayCall::OnCancel(absl::AnyInvocable<void()> callback) {
  on_cancel_ = std::move(callback);
}

std::shared_ptr<net::Http1Exchange> GatewayCall::TakeExchange() {
  CancelTimer();
  return std::exchange(exchange_, nullptr);
}

void GatewayCall::Abandon(absl::StatusCode code) {
  cancelled_ = true;
  CountAbandoned(code);
  if (auto on_cancel = std::exchange(on_cancel_, nullptr)) on_cancel();
}

void GatewayCall::OnClientGone() {
  if (TakeExchange() != nullptr) Abandon(absl::StatusCode::kCancelled);
}

void GatewayCall::OnDeadline() {
  timer_ = 0;
  const auto exchange = TakeExchange();
  if (exchange == nullptr) return;
  const absl::Status status = absl::DeadlineExceededError("context deadline exceeded");
  exchange->Respond(ErrorAnswer(status));
  Abandon(status.code());
}

void GatewayCall::Finish(absl::Status status, base::Reply reply) {
  if (status.ok()) CountSent(reply.size());
  CountEnd(status.code(), status.ok() ? reply : base::Reply());
  on_cancel_ = nullptr;
  auto exchange = TakeExchange();
  if (exchange == nullptr) return;
  if (base::IsRetryElsewhere(status)) return exchange->Disconnect();
  if (!status.ok()) return exchange->Respond(ErrorAnswer(status));
  if (reply.size() > kShortReplyBytesMax) {
    const auto self = shared_from_this();  // the exchange lets go of it
    return SendLongAnswer(parts_, *route_.reply, std::move(reply), std::move(exchange));
  }
  std::string body;
  status = AppendJsonOfWire(std::string(std::move(reply)), *route_.reply, &body);
  exchange->Respond(status.ok() ? OkAnswer(std::move(body)) : ErrorAnswer(status));
}

}  // namespace etcdd::http
