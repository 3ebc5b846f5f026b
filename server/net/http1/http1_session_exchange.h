#pragma once

// One request of an Http1Session, as its handler sees it. Only http1_session.cc includes this.
//
// Confined to the loop.

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/net/http1/http1_session.h"

namespace etcdd::net {

class Http1Session::Exchange final : public Http1Exchange {
 public:
  Exchange(Http1Session* session, Http1Request request)
      : session_(session), request_(std::move(request)) {}

  const Http1Request& request() const override { return request_; }

  void Respond(Http1Response response) override {
    if (session_ == nullptr || started_) return;
    session_->SkipBody();
    session_->SendHead(response, false);
    if (!session_->head_only_) session_->AppendText(std::move(response.body));
    Done();
  }

  void Disconnect() override {
    if (session_ == nullptr || started_) return;
    session_->closing_ = true;
    Done();
  }

  void StartStream(Http1Response head) override {
    if (session_ == nullptr || started_) return;
    started_ = true;
    endless_ = !head.finite;
    waits_for_others_ = endless_ && !head.ends_by_itself;
    session_->SendHead(head, true);
    session_->host_->WantFlush();
  }

  bool Write(std::string chunk) override {
    if (session_ == nullptr || !started_) return false;
    if (BeginChunk(chunk.size())) {
      session_->AppendText(std::move(chunk));
      EndChunk();
    }
    return Written();
  }

  bool WriteChunk(OutputBuffer* chunk) override {
    if (session_ != nullptr && started_ && BeginChunk(chunk->size())) {
      session_->output_.AppendAll(chunk);
      EndChunk();
    }
    chunk->Clear();
    return session_ != nullptr && started_ && Written();
  }

  size_t unsent_bytes() const override {
    return session_ == nullptr ? 0 : session_->output_.size();
  }

  void End() override {
    if (session_ == nullptr || !started_) return;
    if (!session_->http_1_0_ && !session_->head_only_) session_->output_.Append("0\r\n\r\n");
    Done();
  }

  void OnWritable(absl::AnyInvocable<void()> callback) override {
    if (session_ != nullptr) on_writable_ = std::move(callback);
  }

  void OnCancel(absl::AnyInvocable<void()> callback) override {
    if (session_ != nullptr) on_cancel_ = std::move(callback);
  }

  void ReadBody(BodySink sink) override {
    if (session_ == nullptr || !session_->in_pieces_) return;
    sink_ = std::move(sink);
    session_->SendContinue();
    session_->ScheduleTimeout();
    session_->host_->loop().NextTurn(session_);
  }

  void HoldBody(bool hold) override {
    if (session_ == nullptr || session_->body_held_ == hold) return;
    session_->body_held_ = hold;
    if (hold) {
      session_->request_timer_.Cancel();
    } else {
      session_->ScheduleTimeout();
      session_->host_->loop().NextTurn(session_);
    }
  }

  void SetWaitsForOthers() override { waits_for_others_ = true; }

  // How long it may run for a client that may have gone.
  absl::Duration HalfClosedTimeMax() const {
    if (waits_for_others_) return absl::ZeroDuration();
    return on_cancel_ && !started_ ? kHalfClosedRequestTimeMax : absl::InfiniteDuration();
  }
  bool started() const { return started_; }
  bool endless() const { return endless_; }
  bool reads_body() const { return static_cast<bool>(sink_); }
  // Callbacks are out of their places while they run, since they may end the exchange.
  void Deliver(std::string piece) {
    BodySink sink = std::exchange(sink_, nullptr);
    sink(std::move(piece));
    if (session_ != nullptr) sink_ = std::move(sink);
  }
  void TellWritable() {
    if (!on_writable_) return;
    auto callback = std::exchange(on_writable_, nullptr);
    callback();
    if (session_ != nullptr && !on_writable_) on_writable_ = std::move(callback);
  }

  // The session goes before the answer was complete.
  void Abandon() {
    session_ = nullptr;
    auto on_cancel = std::exchange(on_cancel_, nullptr);
    if (on_cancel) on_cancel();
    on_writable_ = nullptr;
    sink_ = nullptr;
  }

 private:
  // False when nothing is to be sent.
  bool BeginChunk(size_t size) {
    if (size == 0 || session_->head_only_) return false;
    if (session_->http_1_0_) return true;
    session_->output_.Append(std::string_view(absl::StrCat(absl::Hex(size), "\r\n")));
    return true;
  }
  void EndChunk() {
    if (!session_->http_1_0_) session_->output_.Append("\r\n");
  }
  bool Written() {
    session_->CountMemory();
    session_->host_->WantFlush();
    if (session_->output_.size() <= Http1QueueBytesHigh(session_->host_->client_memory())) {
      return true;
    }
    session_->write_refused_ = true;
    return false;
  }
  void Done() {
    Http1Session* session = std::exchange(session_, nullptr);
    on_cancel_ = nullptr;
    on_writable_ = nullptr;
    sink_ = nullptr;
    session->OnAnswered();
  }

  Http1Session* session_;  // nullptr once answered or abandoned
  const Http1Request request_;
  bool started_ = false;
  bool endless_ = false;
  bool waits_for_others_ = false;
  absl::AnyInvocable<void()> on_writable_;
  absl::AnyInvocable<void()> on_cancel_;
  BodySink sink_;
};

}  // namespace etcdd::net
