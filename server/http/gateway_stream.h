#pragma once

// A streaming request over HTTP/1.1: JSON objects in the request's body, one line a message in the
// answer's.
//
// A slow reader: while the exchange holds more than its limit, Send says false and the body is not
// read. The same holds while a thread encodes a long message.
//
// Confined to the loop that owns the connection; its exchange and its handler keep it alive.

#include <cstddef>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/http/gateway_call.h"
#include "server/http/message_splitter.h"

namespace etcdd::http {

class GatewayStream final : public GatewayContext<rpc::Stream>,
                            public std::enable_shared_from_this<GatewayStream> {
 public:
  // `json_bytes_max` bounds one object of the body, `message_bytes_max` what it becomes.
  struct Limits {
    size_t json_bytes_max = 0;
    size_t message_bytes_max = 0;
  };

  GatewayStream(const GatewayParts& parts, const GatewayRoute& route, GatewayRequest request,
                Limits limits, std::shared_ptr<net::Http1Exchange> exchange);
  // Dispatches the stream and begins to read the body. Once.
  void Start();

  void SetEvents(Events events) override { events_ = std::move(events); }
  using rpc::Stream::Send;
  bool Send(std::string head, const base::Bytes& tail) override;
  // Made whole, as JSON in a string that grows, and in the connection's output.
  size_t copies() const override { return 4; }
  size_t unsent_bytes() const override {
    return exchange_ == nullptr ? 0 : exchange_->unsent_bytes();
  }
  bool writable() const override { return exchange_ != nullptr && !send_blocked_; }
  void Finish(absl::Status status) override;

 private:
  void OnBody(std::string_view piece);
  void OnWritable();
  void OnClientGone();
  void OnDeadline();
  // Gives complete messages to the handler while it may have them, and then the half-close.
  void DeliverMessages();
  // False: the stream has ended.
  bool DeliverMessage(std::string_view json);
  // False: the client has to read first, or the stream has ended.
  bool WriteLine(absl::StatusOr<std::string> line);
  void EncodeNext();
  void OnEncoded(absl::StatusOr<std::string> line);
  // Nothing is sent or received any more.
  void Close();
  // The last callback. Not from within another one.
  void TellDone();

  const Limits limits_;
  Events events_;
  MessageSplitter splitter_;
  base::MemoryAccount arriving_{&parts_.clients->arriving, request_.owner.get()};  // in it
  std::list<std::string> queued_;  // messages behind the one that the encoder has
  bool encoding_ = false;
  // Since the encoder was last idle.
  base::MemoryAccount queued_bytes_{&parts_.clients->unread_text, request_.owner.get()};
  std::optional<absl::Status> end_;  // what follows the queued messages
  bool started_ = false;       // status and header of the answer are sent
  bool send_blocked_ = false;  // Send said false, on_writable is owed
  bool body_ended_ = false;
  bool half_close_told_ = false;
};

}  // namespace etcdd::http
