#pragma once

// A unary request that came as JSON over HTTP/1.1, as the handlers see it.
//
// Confined to the loop that owns the connection. Whoever holds it keeps it alive; so does its
// exchange until the answer.

#include <memory>
#include <string>
#include <string_view>

#include "server/base/client_memory.h"
#include "server/base/clock.h"
#include "server/base/strand.h"
#include "server/http/gateway_request.h"
#include "server/http/gateway_routes.h"
#include "server/net/http1/http1.h"
#include "server/rpc/call.h"

namespace etcdd::http {

// All must outlive the requests.
struct GatewayParts {
  GatewayParts(rpc::Dispatcher& calls, base::Strand& loop, const base::Clock& time,
               base::Executor& json, base::ClientMemory& memory)
      : dispatcher(&calls), strand(&loop), clock(&time), encoder(&json), clients(&memory) {}

  rpc::Dispatcher* const dispatcher;
  base::Strand* const strand;  // the loop's
  const base::Clock* const clock;
  base::Executor* const encoder;      // makes JSON of long replies
  base::ClientMemory* const clients;  // counts what streams and replies hold
};

// Longer replies take long to encode: about a millisecond for each 100 KB.
inline constexpr size_t kShortReplyBytesMax = 64 << 10;

// What a call and a stream have in common.
template <typename CallOrStream>
class GatewayContext : public CallOrStream {
 public:
  ~GatewayContext() override { CancelTimer(); }
  std::string_view method() const override { return route_.method; }
  std::optional<std::string_view> metadata(std::string_view name) const override {
    return request_.Find(name);
  }
  std::string_view peer() const override { return request_.peer; }
  bool is_tls() const override { return request_.is_tls; }
  base::MemoryOwner* memory_owner() const override { return request_.owner.get(); }
  absl::Duration deadline() const override { return deadline_; }

 protected:
  GatewayContext(const GatewayParts& parts, const GatewayRoute& route, GatewayRequest request,
                 std::shared_ptr<net::Http1Exchange> exchange)
      : parts_(parts), route_(route), request_(std::move(request)), exchange_(std::move(exchange)) {
    if (request_.timeout != absl::InfiniteDuration()) {
      deadline_ = parts_.clock->Monotonic() + request_.timeout;
    }
  }
  void CancelTimer() {
    if (timer_ != 0) parts_.strand->Cancel(std::exchange(timer_, 0));
  }

  const GatewayParts parts_;
  const GatewayRoute& route_;
  const GatewayRequest request_;
  absl::Duration deadline_ = absl::InfiniteDuration();
  std::shared_ptr<net::Http1Exchange> exchange_;  // null once ended or gone
  base::TimerId timer_ = 0;
};

class GatewayCall final : public GatewayContext<rpc::Call>,
                          public std::enable_shared_from_this<GatewayCall> {
 public:
  // `message` is the serialized request.
  GatewayCall(const GatewayParts& parts, const GatewayRoute& route, GatewayRequest request,
              std::string message, std::shared_ptr<net::Http1Exchange> exchange);
  // Begins to listen to the client and the clock. Once, before the call is dispatched.
  void Start();

  std::string_view request() const override { return message_; }
  bool cancelled() const override { return cancelled_; }
  void OnCancel(absl::AnyInvocable<void()> callback) override;
  void SetWaitsForOthers() override {
    if (exchange_ != nullptr) exchange_->SetWaitsForOthers();
  }
  void Finish(absl::Status status, base::Reply reply) override;

 private:
  void OnClientGone();
  void OnDeadline();
  // Tells the handler; its answer will be dropped.
  void Abandon(absl::StatusCode code);
  // Ends the deadline's timer; returns the exchange to answer on, null when there is no need.
  std::shared_ptr<net::Http1Exchange> TakeExchange();

  const std::string message_;
  bool cancelled_ = false;
  absl::AnyInvocable<void()> on_cancel_;
};

}  // namespace etcdd::http
