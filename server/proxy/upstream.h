#pragma once

// The cluster behind the proxy: a connection to each endpoint, kept and made again, and requests
// that go to them in turn. A request that finds no connection waits while one is being made, and
// fails once no endpoint can be reached.
//
// Confined to the loop.

#include <cstddef>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "server/net/dialer.h"
#include "server/net/http2/grpc_link.h"

namespace etcdd::proxy {

using net::AnswerHandler;
using net::GrpcLink;
using net::RequestEnd;
using net::RequestStart;

inline constexpr absl::Duration kConnectWaitMax = absl::Seconds(5);
// Between two tries of an endpoint that cannot be reached: doubled from the first to the last.
inline constexpr absl::Duration kReconnectDelayMin = absl::Milliseconds(100);
inline constexpr absl::Duration kReconnectDelayMax = absl::Seconds(3);

class Upstream {
 public:
  struct Options {
    std::vector<net::DialTarget> endpoints;  // not empty
    GrpcLink::Options link;                  // of all connections; authority and TLS are theirs
  };

  // `dialer` must outlive it. Begins to connect.
  Upstream(net::Dialer* dialer, Options options);
  ~Upstream();
  Upstream(const Upstream&) = delete;
  Upstream& operator=(const Upstream&) = delete;

  // One request to one endpoint. Destroying it gives up the answer; it must not outlive the
  // upstream.
  class Request final : private AnswerHandler {
   public:
    ~Request();
    void Send(std::string_view message);
    void CloseSend();
    // See GrpcLink::Hold.
    void Hold(bool hold);

   private:
    friend class Upstream;
    Request(Upstream* upstream, RequestStart start, AnswerHandler* handler)
        : upstream_(upstream), start_(std::move(start)), handler_(handler) {}
    void Bind(GrpcLink* link);
    void OnMessage(std::string_view message) override { handler_->OnMessage(message); }
    void OnEnd(RequestEnd end) override;

    Upstream* const upstream_;
    const RequestStart start_;
    AnswerHandler* const handler_;
    GrpcLink* link_ = nullptr;  // null: waits, or is over
    int32_t id_ = 0;
    bool waits_ = false;
    std::vector<std::string> unsent_;  // while it waits
    bool send_closed_ = false;
    bool held_ = false;
  };

  // `handler` must live until its OnEnd or the end of the request; it is not called from within
  // Start, and may destroy the request.
  std::unique_ptr<Request> Start(RequestStart start, AnswerHandler* handler);

  // A unary request keeps itself alive. This tells it that nobody waits for the answer any more.
  using Cancel = absl::AnyInvocable<void()>;
  using Answer = absl::AnyInvocable<void(absl::Status status, std::string reply)>;
  // Asks once, and another endpoint where that can do no harm: when the first has not looked at the
  // request, or when it is `repeatable` and its connection was lost. `answer` is not called from
  // within Ask.
  Cancel Ask(RequestStart start, std::string message, bool repeatable, Answer answer);

  // The cluster's endpoints have changed. Requests at former ones go on to their end. Requires: not
  // empty.
  void SetEndpoints(std::vector<net::DialTarget> endpoints);

  net::EventLoop& loop() const { return dialer_->loop(); }
  size_t endpoints() const { return members_.size(); }
  // Of what is connected now; empty when nothing is.
  std::vector<const net::DialTarget*> connected() const;

 private:
  class Member;
  class Unary;

  GrpcLink* NextLink();
  void OnReady();
  // An endpoint could not be reached, or was lost.
  void OnUnreachable(const absl::Status& why);

  net::Dialer* const dialer_;
  const Options options_;
  std::vector<std::unique_ptr<Member>> members_;
  std::vector<std::unique_ptr<Member>> former_;  // with requests
  size_t turn_ = 0;
  std::list<Request*> waiting_;
  absl::Status last_error_ = absl::UnavailableError("no endpoint is connected");
  base::Lifetime lifetime_;
};

}  // namespace etcdd::proxy
