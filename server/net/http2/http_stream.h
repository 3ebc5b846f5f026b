#pragma once

// Plain HTTP on an HTTP/2 stream: a request that is not gRPC goes to the handler that HTTP/1.1
// requests go to, so that a page or a gateway route exists once and works over both.
//
// Windows, queues and limits are those of every stream. Confined to the connection's loop.

#include <memory>
#include <string>
#include <string_view>

#include "server/net/http1/http1.h"
#include "server/net/http2/grpc_stream.h"

namespace etcdd::net {

struct Http1Options;

class HttpStream final : public GrpcStream, public Http1Exchange {
 public:
  // `options` must outlive the connection.
  explicit HttpStream(const Http1Options* options);

  // --- for the session
  void OnHeadDone() override;
  void OnData(std::string_view piece) override;
  void OnEndOfInput() override;
  void OnQueueShrunk() override;
  void Take(size_t count, OutputBuffer* out) override;

  // --- for the handler
  const Http1Request& request() const override { return request_; }
  void Respond(Http1Response response) override;
  void StartStream(Http1Response head) override;
  bool Write(std::string chunk) override;
  size_t unsent_bytes() const override { return queued(); }
  void End() override;
  void OnWritable(absl::AnyInvocable<void()> callback) override;
  void OnCancel(absl::AnyInvocable<void()> callback) override;
  void ReadBody(BodySink sink) override;
  void HoldBody(bool hold) override;

 private:
  bool OnMessage(std::string_view) override { return false; }  // there are no messages
  void TellHandler() override;
  void OnClosing() override;

  // True while the handler owes (the rest of) an answer and somebody waits for it.
  bool Answering() const { return !closed() && !finish_set_; }
  std::shared_ptr<HttpStream> Self() const { return std::static_pointer_cast<HttpStream>(self()); }
  void SendHead(const Http1Response& head);
  void Push(std::string text);
  // The answer is complete.
  void Finish();
  void CountQueued(int64_t change);
  void SetHeld(size_t bytes);
  // The request is no longer held, but what is queued of the answer.
  void BeginAnswer();
  // Answers a request whose body is not wanted.
  void Refuse(int status, std::string_view why);
  void DeliverWaiting();
  // The same, not from within the call that allowed it.
  void DeliverLater();
  void WaitForMore();

  const Http1Options* const options_;
  Http1Request request_;
  Http1BodyRule rule_;
  absl::Duration wait_max_;  // for more of the request
  Timer request_timer_;
  bool end_told_ = false;
  bool held_back_ = false;     // HoldBody
  std::string waiting_;        // of a body in pieces; its window is not given back yet
  bool begun_ = false;         // the answer
  bool finite_ = false;        // Http1Response::finite
  bool write_refused_ = false;  // Write said false
  size_t held_bytes_ = 0;      // what this counts for while its answer is no stream
  bool holds_reply_ = false;   // or the request
  absl::AnyInvocable<void()> on_writable_;
  absl::AnyInvocable<void()> on_cancel_;
  BodySink sink_;
};

}  // namespace etcdd::net
