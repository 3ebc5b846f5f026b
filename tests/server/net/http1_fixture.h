#pragma once

// An Http1Session in memory, with handlers that keep their exchanges for the test to answer.

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "server/net/http1/http1_session.h"
#include "tests/server/net/http2_fixture.h"

namespace etcdd::net {

class Http1SessionTest : public ::testing::Test, private SessionHost {
 protected:
  Http1SessionTest() {
    options_.handler = &handler_;
    options_.body_policy = &policy_;
    NewSession();
  }
  void NewSession() {
    session_ = std::make_unique<Http1Session>(&options_, static_cast<SessionHost*>(this));
  }
  ~Http1SessionTest() override { session_.reset(); }

  void Receive(std::string_view bytes) {
    session_->Receive(bytes);
    Turn();
  }
  void Turn() {
    for (int i = 0; i < 4; ++i) {
      loop_.RunTurn(absl::ZeroDuration());
      if (session_ == nullptr || blocked_) continue;
      session_->Produce(&produced_);
      output_ += produced_.ToString();
      produced_.Clear();
    }
  }
  void Advance(absl::Duration by) {
    clock_.Advance(by);
    Turn();
  }
  std::string TakeOutput() { return std::exchange(output_, std::string()); }
  // Takes the bodies of `exchange` as they come.
  void Collect(const std::shared_ptr<Http1Exchange>& exchange) {
    exchange->ReadBody([this](std::string_view piece) {
      if (piece.empty()) ++ends_;
      body_ += piece;
    });
    exchange->OnCancel([this] { ++cancelled_; });
  }
  Http1Exchange& exchange() { return *exchanges_.back(); }

  ManualClock clock_;
  EventLoop loop_{&clock_};
  const std::shared_ptr<const RemotePeer> peer_ =
      std::make_shared<const RemotePeer>(RemotePeer{"192.0.2.1:1234", "client name", true});
  Http1Options options_;
  bool collect_ = true;
  std::vector<std::shared_ptr<Http1Exchange>> exchanges_;
  Http1Handler handler_ = [this](std::shared_ptr<Http1Exchange> exchange) {
    exchanges_.push_back(exchange);
    if (collect_) Collect(exchange);
  };
  Http1BodyPolicy policy_ = [](const Http1Request& head) {
    Http1BodyRule rule;
    rule.in_pieces = head.target == "/pieces" || head.target == "/patient";
    rule.websocket = head.target != "/no-websocket";
    if (head.target == "/patient") rule.pause_max = absl::InfiniteDuration();
    rule.bytes_max = rule.in_pieces ? size_t{1} << 40 : 10;
    return rule;
  };
  base::ClientMemory memory_;
  ConnectionMemory open_memory_{&memory_};
  std::unique_ptr<Http1Session> session_;
  OutputBuffer produced_;
  std::string output_;
  bool blocked_ = false;
  bool turn_of_pushes_ = true;
  bool wants_push_ = false;
  std::string body_;
  int ends_ = 0;
  int cancelled_ = 0;

 private:
  EventLoop& loop() override { return loop_; }
  void WantFlush() override {}
  void WantPush() override { wants_push_ = true; }
  bool is_turn_of_pushes() const override { return turn_of_pushes_; }
  void WantInput() override {}
  const std::shared_ptr<const RemotePeer>& peer() const override { return peer_; }
  ConnectionMemory& open_memory() override { return open_memory_; }
};

}  // namespace etcdd::net
