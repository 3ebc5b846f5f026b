#include "server/net/http2/http_stream.h"

#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/net/http1/http1_session.h"
#include "server/net/http2/grpc_codec.h"
#include "server/net/http2/http2_session.h"

namespace etcdd::net {
namespace {

// The request as it would have come over HTTP/1.1.
Http1Request AsHttp1(const RequestHead& head, const RemotePeer& peer) {
  Http1Request request;
  request.method = head.method();
  request.target = head.path();
  if (const auto authority = head.Find(":authority"); authority && !authority->empty()) {
    request.headers.emplace_back("host", *authority);
  }
  if (!head.content_type().empty()) {
    request.headers.emplace_back("content-type", head.content_type());
  }
  if (!head.timeout().empty()) request.headers.emplace_back("grpc-timeout", head.timeout());
  head.ForEach([&request](std::string_view name, std::string_view value) {
    if (name.empty() || name.front() == ':') return;
    // The head undoes the base64 of gRPC's binary metadata; here it is a text as any other.
    const bool binary = absl::EndsWith(absl::string_view(name.data(), name.size()), "-bin");
    request.headers.emplace_back(name, binary ? EncodeBinaryHeader(value) : std::string(value));
  });
  request.remote = peer.address;
  request.certificate_common_name = peer.certificate_common_name;
  request.tls = peer.tls;
  request.owner = peer.owner;
  return request;
}

}  // namespace

HttpStream::HttpStream(const Http1Options* options)
    : GrpcStream(/*unary=*/true, /*page=*/true), options_(options), request_timer_([this] {
        Abort(absl::CancelledError("the request does not arrive"));
      }) {}

void HttpStream::OnHeadDone() {
  request_ = AsHttp1(*head_, *peer_);
  if (!IsRequestTarget(request_.target)) return Refuse(400, "400 Bad Request");
  rule_.bytes_max = options_->body_bytes_max;
  if (options_->body_policy != nullptr) rule_ = (*options_->body_policy)(request_);
  wait_max_ = options_->request_wait_max;
  if (rule_.in_pieces) {
    wait_max_ = rule_.pause_max.value_or(wait_max_);
    (*options_->handler)(Self());
  }
  if (Answering()) WaitForMore();
}

void HttpStream::WaitForMore() {
  if (input_ended_ || held_back_ || wait_max_ == absl::InfiniteDuration()) {
    return request_timer_.Cancel();
  }
  request_timer_.Schedule(&session_->loop().timers(), session_->loop().now() + wait_max_);
}

void HttpStream::OnData(std::string_view piece) {
  if (finish_set_) return session_->ConsumeStream(this, piece.size());
  WaitForMore();
  if (rule_.in_pieces) {
    waiting_.append(piece);
    CountAssembling(waiting_.size());
    return DeliverWaiting();
  }
  session_->ConsumeStream(this, piece.size());
  if (request_.body.size() + piece.size() > rule_.bytes_max) {
    return Refuse(413, "request body too large");
  }
  request_.body.append(piece);
  CountAssembling(request_.body.size());
  if (request_.body.size() > kPooledStringBytesMax &&
      session_->memory().HasTooManyUnfinished(session_->owner())) {
    Refuse(503, std::string(base::TooManyUnfinishedError().message()));
  }
}

void HttpStream::Refuse(int status, std::string_view why) {
  request_.body.clear();
  request_.body.shrink_to_fit();
  CountAssembling(0);
  Http1Response refusal;
  refusal.status = status;
  refusal.content_type = "text/plain; charset=utf-8";
  refusal.body = why;
  Respond(std::move(refusal));
}

void HttpStream::OnEndOfInput() {
  input_ended_ = true;
  request_timer_.Cancel();
  if (finish_set_) return;
  if (rule_.in_pieces) return DeliverWaiting();
  CountAssembling(0);
  if (session_->LacksMemoryFor(request_.body.size())) {
    return Refuse(429, "etcdserver: too many requests");
  }
  SetHeld(request_.body.size());
  (*options_->handler)(Self());
}

void HttpStream::ReadBody(BodySink sink) {
  if (!Answering() || !rule_.in_pieces) return;
  sink_ = std::move(sink);
  DeliverLater();
}

void HttpStream::HoldBody(bool hold) {
  if (!Answering() || held_back_ == hold) return;
  held_back_ = hold;
  WaitForMore();
  if (!hold) DeliverLater();
}

void HttpStream::DeliverLater() {
  if (waiting_.empty() && !input_ended_) return;
  session_->loop().Post([self = Self()] {
    if (self->Answering()) self->DeliverWaiting();
  });
}

void HttpStream::DeliverWaiting() {
  const std::shared_ptr<HttpStream> keep = Self();
  const auto deliver = [this](std::string piece) {
    // Out of its place while it runs, since it may end the exchange.
    BodySink sink = std::exchange(sink_, nullptr);
    sink(std::move(piece));
    if (Answering() && !sink_) sink_ = std::move(sink);
  };
  if (!waiting_.empty() && !held_back_ && sink_) {
    std::string piece = std::exchange(waiting_, std::string());
    CountAssembling(0);
    session_->ConsumeStream(this, piece.size());
    deliver(std::move(piece));
  }
  if (input_ended_ && waiting_.empty() && sink_ && !std::exchange(end_told_, true)) deliver({});
}

void HttpStream::SendHead(const Http1Response& head) {
  begun_ = true;
  std::vector<std::pair<std::string, std::string>> fields;
  if (!head.content_type.empty()) fields.emplace_back("content-type", head.content_type);
  for (const auto& [name, value] : head.headers) {
    fields.emplace_back(absl::AsciiStrToLower(name), value);
  }
  fields.emplace_back("date", HttpDate(session_->loop().clock().Wall()));
  const bool bodiless = head.status == 204 || head.status == 304;
  if (unary() && !bodiless) {
    fields.emplace_back("content-length", absl::StrCat(head.body.size()));
  }
  session_->WritePageHead(this, absl::StrCat(head.status), fields);
}

void HttpStream::CountQueued(int64_t change) {
  if (unary()) {
    SetHeld(static_cast<size_t>(static_cast<int64_t>(held_bytes_) + change));
  } else {
    session_->CountStreamQueue(change);
  }
}

void HttpStream::SetHeld(size_t bytes) {
  const int64_t change = static_cast<int64_t>(bytes) - static_cast<int64_t>(held_bytes_);
  held_bytes_ = bytes;
  if (change != 0) session_->CountHeld(holds_reply_ ? 0 : change, holds_reply_ ? change : 0);
}

void HttpStream::BeginAnswer() {
  SetHeld(0);
  holds_reply_ = true;
}

void HttpStream::Push(std::string text) {
  if (text.empty() || request_.method == "HEAD") return;
  CountQueued(static_cast<int64_t>(text.size()));
  queue_.Push(std::move(text));
}

void HttpStream::Respond(Http1Response response) {
  if (!Answering() || begun_) return;
  BeginAnswer();
  SendHead(response);
  Push(std::move(response.body));
  Finish();
}

void HttpStream::Finish() {
  request_timer_.Cancel();
  on_cancel_ = nullptr;
  on_writable_ = nullptr;
  sink_ = nullptr;
  SetFinish(absl::OkStatus());
}

void HttpStream::StartStream(Http1Response head) {
  if (!Answering() || begun_) return;
  BeginAnswer();
  session_->MakeEndless(this);
  finite_ = head.finite;
  if (finite_) session_->CountFinite(1);
  SendHead(head);
}

bool HttpStream::Write(std::string chunk) {
  if (!Answering() || unary()) return false;
  Push(std::move(chunk));
  session_->WantSend(this);
  write_refused_ = queue_.size() > session_->StreamQueueBytesHigh();
  return !write_refused_;
}

void HttpStream::End() {
  if (!Answering() || unary()) return;
  Finish();
}

void HttpStream::Take(size_t count, OutputBuffer* out) {
  queue_.Take(count, out);
  CountQueued(-static_cast<int64_t>(count));
  if (write_refused_) session_->TellLater(self());
}

void HttpStream::OnQueueShrunk() {
  if (!write_refused_ || !Answering()) return;
  if (queue_.size() > session_->StreamQueueBytesHigh() / 4) return;
  write_refused_ = false;
  if (!on_writable_) return;
  const std::shared_ptr<HttpStream> keep = Self();
  auto callback = std::exchange(on_writable_, nullptr);
  callback();
  if (Answering() && !on_writable_) on_writable_ = std::move(callback);
}

void HttpStream::OnWritable(absl::AnyInvocable<void()> callback) {
  if (Answering()) on_writable_ = std::move(callback);
}

void HttpStream::OnCancel(absl::AnyInvocable<void()> callback) {
  if (Answering()) on_cancel_ = std::move(callback);
}

void HttpStream::TellHandler() {
  request_timer_.Cancel();
  if (auto on_cancel = std::exchange(on_cancel_, nullptr)) on_cancel();
  // What handlers gave us usually owns what owns this.
  on_writable_ = nullptr;
  sink_ = nullptr;
}

void HttpStream::OnClosing() {
  if (!unary()) session_->CountStreamQueue(-static_cast<int64_t>(queue_.size()));
  if (std::exchange(finite_, false)) session_->CountFinite(-1);
  SetHeld(0);
}

}  // namespace etcdd::net
