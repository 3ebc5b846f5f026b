#include "server/http/gateway_stream.h"

#include <utility>

#include "server/base/retry_elsewhere.h"
#include "server/base/status_macros.h"
#include "server/http/gateway_answer.h"

namespace etcdd::http {
namespace {

absl::StatusOr<std::string> ResultLine(std::string_view message, const GatewayRoute& route) {
  std::string line = "{\"result\":";
  ETCDD_RETURN_IF_ERROR(AppendJsonOfWire(message, *route.reply, &line));
  line.append("}\n");
  return line;
}

}  // namespace

GatewayStream::GatewayStream(const GatewayParts& parts, const GatewayRoute& route,
                             GatewayRequest request, Limits limits,
                             std::shared_ptr<net::Http1Exchange> exchange)
    : GatewayContext(parts, route, std::move(request), std::move(exchange)),
      limits_(limits),
      splitter_(limits.json_bytes_max) {}

void GatewayStream::Start() {
  const auto self = shared_from_this();
  const auto exchange = exchange_;
  exchange->OnCancel([self] { self->OnClientGone(); });
  exchange->OnWritable([self] { self->OnWritable(); });
  if (request_.timeout != absl::InfiniteDuration()) {
    timer_ = parts_.strand->PostAfter(request_.timeout, [weak = weak_from_this()] {
      if (const auto stream = weak.lock()) stream->OnDeadline();
    });
  }
  parts_.dispatcher->Dispatch(std::shared_ptr<rpc::Stream>(self));
  if (exchange_ == nullptr) return;  // refused
  if (route_.client_streaming) {
    exchange->ReadBody([self](std::string_view piece) { self->OnBody(piece); });
    return;
  }
  // One message, whole; like etcd, nothing behind it is looked at.
  if (!DeliverMessage(exchange->request().body)) return;
  body_ended_ = true;
  DeliverMessages();
}

void GatewayStream::OnBody(std::string_view piece) {
  if (exchange_ == nullptr) return;  // the body goes on while an error is delayed
  if (piece.empty()) {
    body_ended_ = true;
  } else {
    splitter_.Append(piece);
  }
  DeliverMessages();
}

void GatewayStream::DeliverMessages() {
  while (writable() && route_.client_streaming) {
    auto json = splitter_.Next();
    if (!json.ok()) {
      Finish(json.status());
    } else if (!json->has_value()) {
      break;
    } else {
      DeliverMessage(**json);
    }
  }
  if (exchange_ == nullptr) return;
  if (arriving_.Set(splitter_.Shrink()) && parts_.clients->HasTooManyUnfinished(memory_owner())) {
    return Finish(base::TooManyUnfinishedError());
  }
  if (!body_ended_) exchange_->HoldBody(send_blocked_);
  if (!body_ended_ || send_blocked_ || std::exchange(half_close_told_, true)) return;
  if (!splitter_.empty()) return Finish(absl::InvalidArgumentError("unexpected EOF"));
  if (events_.on_half_close) events_.on_half_close();
}

bool GatewayStream::DeliverMessage(std::string_view json) {
  absl::StatusOr<std::string> wire = WireFromJson(json, limits_.message_bytes_max, *route_.request);
  if (!wire.ok()) {
    Finish(wire.status());
    return false;
  }
  CountReceived(wire->size());
  if (events_.on_message) events_.on_message(*wire);
  return exchange_ != nullptr;
}

bool GatewayStream::Send(std::string head, const base::Bytes& tail) {
  if (exchange_ == nullptr || end_.has_value()) return false;
  head.append(tail.view());
  CountSent(head.size());
  if (!encoding_ && head.size() <= kShortReplyBytesMax) {
    if (!WriteLine(ResultLine(head, route_))) send_blocked_ = true;
    return !send_blocked_;
  }
  queued_bytes_.Add(static_cast<int64_t>(head.size()));
  queued_.push_back(std::move(head));
  if (!encoding_) EncodeNext();
  send_blocked_ = true;
  return false;
}

bool GatewayStream::WriteLine(absl::StatusOr<std::string> line) {
  if (!line.ok()) {
    Finish(line.status());
    return false;
  }
  if (!std::exchange(started_, true)) {
    net::Http1Response head = OkAnswer({});
    head.ends_by_itself = !method().ends_with("/Watch") && !method().ends_with("/Observe");
    exchange_->StartStream(std::move(head));
  }
  return exchange_->Write(*std::move(line));
}

void GatewayStream::EncodeNext() {
  encoding_ = true;
  base::Offload(
      parts_.encoder,
      [this, message = std::move(queued_.front())] { return ResultLine(message, route_); },
      parts_.strand, [self = shared_from_this()](auto line) { self->OnEncoded(std::move(line)); });
  queued_.pop_front();
}

void GatewayStream::OnEncoded(absl::StatusOr<std::string> line) {
  encoding_ = false;
  const bool has_room = exchange_ != nullptr && WriteLine(std::move(line));
  if (exchange_ == nullptr) return;
  if (!queued_.empty()) return EncodeNext();
  queued_bytes_.Set(0);
  if (end_.has_value()) return Finish(*end_);
  if (has_room) OnWritable();
}

void GatewayStream::Finish(absl::Status status) {
  if (encoding_ && exchange_ != nullptr) {
    if (!end_.has_value()) end_ = std::move(status);
    return;
  }
  CountEnd(status.code());
  const auto exchange = exchange_;
  if (exchange == nullptr) return;
  Close();
  // The handler is what called: it hears of the end later.
  parts_.strand->Post([self = shared_from_this()] { self->TellDone(); });
  if (!started_ && base::IsRetryElsewhere(status)) return exchange->Disconnect();
  if (!started_ && !status.ok()) return exchange->Respond(StreamErrorAnswer(status));
  if (!started_) exchange->StartStream(OkAnswer({}));
  if (!status.ok()) exchange->Write(ErrorLine(status));
  exchange->End();
}

void GatewayStream::OnWritable() {
  if (exchange_ == nullptr || encoding_ || !std::exchange(send_blocked_, false)) return;
  if (events_.on_writable) events_.on_writable();
  DeliverMessages();
}

void GatewayStream::OnClientGone() {
  if (exchange_ == nullptr) return;
  CountAbandoned(absl::StatusCode::kCancelled);
  Close();
  TellDone();  // at once: the server may go right after its connections
}

void GatewayStream::OnDeadline() {
  timer_ = 0;
  Finish(absl::DeadlineExceededError("context deadline exceeded"));
}

void GatewayStream::Close() {
  exchange_ = nullptr;
  arriving_.Set(0);
  queued_.clear();
  queued_bytes_.Set(0);
  CancelTimer();
}

void GatewayStream::TellDone() {
  // The closures usually own what owns this stream.
  Events events = std::exchange(events_, Events());
  if (events.on_done) events.on_done();
}

}  // namespace etcdd::http
