#include "server/http/standby_exchange.h"

#include <utility>

#include "absl/time/time.h"
#include "server/http/amended_exchange.h"
#include "server/member/local_member.h"
#include "server/member/status/serving.h"

namespace etcdd::http {
namespace {

class StandbyExchange final : public AmendedExchange,
                              public std::enable_shared_from_this<StandbyExchange> {
 public:
  StandbyExchange(server::LocalMember* member, std::shared_ptr<net::Http1Exchange> inner)
      : AmendedExchange(std::move(inner), [](net::Http1Response&) {}),
        member_(*member),
        due_(member->clock().Monotonic() + member->options().RequestTimeout()) {}

  void Respond(net::Http1Response response) override {
    response_ = std::move(response);
    if (response_.status < 400 || !HasTrouble()) return SendResponse();
    // The connection owns this object, so a client that leaves frees its request at once.
    OnCancel([self = shared_from_this()] {});
    member_.strand().PostAfter(due_ - member_.clock().Monotonic(), [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->SendResponse();
    });
  }

 private:
  bool HasTrouble() const {
    using enum server::Obstacle;
    const server::Serving& serving = member_.serving();
    return !member_.stopped() &&
           (!serving.follows_cluster() || serving.Has(kCorrupt) || serving.Has(kStandbyFull));
  }
  void SendResponse() { AmendedExchange::Respond(std::move(response_)); }

  server::LocalMember& member_;
  const absl::Duration due_;
  net::Http1Response response_;
};

}  // namespace

std::shared_ptr<net::Http1Exchange> DelayStandbyErrors(
    server::LocalMember* member, std::shared_ptr<net::Http1Exchange> exchange) {
  const net::Http1Request& request = exchange->request();
  if (!member->is_standby() || !request.header("grpc-timeout").empty() ||
      request.header("grpc-metadata-hasleader") == "true") {
    return exchange;
  }
  return std::make_shared<StandbyExchange>(member, std::move(exchange));
}

}  // namespace etcdd::http
