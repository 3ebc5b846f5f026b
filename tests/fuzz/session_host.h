#pragma once

// A connection without a socket for fuzz programs: gives a session its bytes in pieces, takes what
// it says, and checks that neither grows without bound. Behind it are handlers that do all that
// handlers may do.

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/check.h"
#include "server/net/http1/http1_session.h"
#include "server/net/limits.h"
#include "server/net/protocol_session.h"
#include "tests/server/net/echo_service.h"
#include "tests/server/net/http2_fixture.h"

namespace etcdd::testing {

// The echo service without the methods whose answer is as long as the request says.
class SmallEcho final : public rpc::Dispatcher {
 public:
  MethodKind Classify(std::string_view method) const override {
    const bool long_answer = method == "/test.Echo/Big" || method == "/test.Echo/Flood";
    return long_answer ? MethodKind::kUnknownMethod : echo_.Classify(method);
  }
  void Dispatch(std::shared_ptr<rpc::Call> call) override { echo_.Dispatch(std::move(call)); }
  void Dispatch(std::shared_ptr<rpc::Stream> stream) override { echo_.Dispatch(std::move(stream)); }
  void Forget() {
    echo_.ForgetHeld();
    echo_.last_stream = nullptr;
  }

 private:
  net::EchoService echo_;
};

class SessionHost final : public net::SessionHost {
 public:
  SessionHost() {
    http.handler = &handler_;
    http.body_policy = &policy_;
  }

  // One connection from its first byte to its loss. The first byte of `input` says how the rest is
  // cut into pieces. True when the session has answered.
  bool Run(std::unique_ptr<net::ProtocolSession> session, std::string_view input) {
    if (input.empty()) return false;
    bool answered = false;
    const size_t step = static_cast<uint8_t>(input.front()) + size_t{1};
    input.remove_prefix(1);
    while (!input.empty() && !session->finished()) {
      const std::string_view piece = input.substr(0, step);
      input.remove_prefix(piece.size());
      if (session->wants_input()) session->Receive(piece);
      loop_.RunTurn(absl::ZeroDuration());
      answered = TakeOutput(*session) || answered;
    }
    clock_.Advance(absl::Minutes(6));  // whatever waits for more has waited long enough
    loop_.RunTurn(absl::ZeroDuration());
    TakeOutput(*session);
    session->OnConnectionLost();
    session.reset();
    held_.clear();
    services.Forget();
    loop_.RunTurn(absl::ZeroDuration());
    return answered;
  }

  net::EventLoop& loop() override { return loop_; }
  void WantFlush() override {}
  void WantInput() override {}
  const std::shared_ptr<const net::RemotePeer>& peer() const override { return peer_; }
  net::ConnectionMemory& open_memory() override { return open_memory_; }

  SmallEcho services;
  net::Http1Options http;

 private:
  bool TakeOutput(net::ProtocolSession& session) {
    bool any = false;
    net::OutputBuffer out;
    for (int i = 0; i < 4; ++i) {
      session.Produce(&out);
      ETCDD_CHECK(out.size() <= 2 * net::kWriteBytesMax + net::kHttp1QueueBytesHigh);
      any = any || !out.empty();
      out.Clear();
    }
    return any;
  }

  // The end of the target says what to do.
  void Serve(const std::shared_ptr<net::Http1Exchange>& exchange) {
    const std::string& target = exchange->request().target;
    if (exchange->request().header("x").size() > 1) exchange->OnCancel([] {});
    switch (target.empty() ? '/' : target.back()) {
      case 'h':
        held_.push_back(exchange);
        return;
      case 's':
        exchange->StartStream({});
        exchange->OnWritable([] {});
        exchange->Write("one\n");
        exchange->Write("two\nthree");
        exchange->End();
        return;
      case 'p': {
        std::weak_ptr<net::Http1Exchange> weak = exchange;
        exchange->StartStream({});
        exchange->ReadBody([weak](std::string_view piece) {
          const auto self = weak.lock();
          if (self == nullptr) return;
          if (piece.empty()) return self->End();
          self->Write(std::string(piece) + "\n");
          self->HoldBody(piece.front() == 'h');
        });
        held_.push_back(exchange);
        return;
      }
      default: {
        net::Http1Response response;
        response.body = exchange->request().body;
        exchange->Respond(std::move(response));
      }
    }
  }

  base::ClientMemory memory_;
  net::ConnectionMemory open_memory_{&memory_};
  net::ManualClock clock_;
  net::EventLoop loop_{&clock_};
  const std::shared_ptr<const net::RemotePeer> peer_ =
      std::make_shared<const net::RemotePeer>(net::RemotePeer{"192.0.2.1:1", ""});
  std::vector<std::shared_ptr<net::Http1Exchange>> held_;
  net::Http1Handler handler_ = [this](const auto& exchange) { Serve(exchange); };
  net::Http1BodyPolicy policy_ = [](const net::Http1Request& head) {
    net::Http1BodyRule rule;
    rule.bytes_max = 4096;
    rule.in_pieces = !head.target.empty() && head.target.back() == 'p';
    rule.websocket = head.target.starts_with("/ws");
    return rule;
  };
};

}  // namespace etcdd::testing
