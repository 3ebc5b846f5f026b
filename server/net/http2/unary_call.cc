#include "server/net/http2/unary_call.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/net/http2/http2_session.h"
#include "server/net/limits.h"

namespace etcdd::net {

void UnaryCall::SetWaitsForOthers() {
  if (closed() || !unary()) return;
  session_->MakeEndless(this);
  SetHeld(0, 0);  // others must not wait until it is answered; its handler counts it
}

void UnaryCall::OnCancel(absl::AnyInvocable<void()> callback) {
  if (!finish_set_) on_cancel_ = std::move(callback);
}

void UnaryCall::Finish(absl::Status status, base::Reply reply) {
  if (finish_set_) return;
  on_cancel_ = nullptr;
  if (!status.ok()) reply.clear();
  if (status.ok() && reply.size() > kSentMessageBytesMax) {
    status = absl::ResourceExhaustedError(
        absl::StrCat("grpc: trying to send message larger than max (", reply.size(), " vs. ",
                     kSentMessageBytesMax, ")"));
  }
  if (status.ok()) CountSent(reply.size());
  CountEnd(status.code(), reply);
  if (status.ok() && !closed() && session_->MayWriteNow(this, reply.size())) {
    SetFinished();
    return session_->WriteReply(this, reply);
  }
  if (status.ok()) {
    const bool is_long = reply.size() > kShortReplyBytesMax;
    SetHeld(0, is_long ? 0 : reply.size());
    SetLongReply(is_long ? reply.size() : 0);
    queue_.PushMessage(std::move(reply));
  } else {
    SetHeld(0, 0);
  }
  SetFinish(status);
}

void UnaryCall::OnData(std::string_view piece) {
  if (finish_set_) return;
  ReadMessages(&piece);
  if (!closed() && !finish_set_) session_->Feed(this, reader_.missing());
}

bool UnaryCall::OnMessage(std::string_view message) {
  if (has_request_) {
    Abort(absl::InternalError(
        "cardinality violation: received more than one request message for a unary method"));
    return false;
  }
  has_request_ = true;
  reader_.Take(message, &request_);
  return true;
}

// The request waits for the end of its stream, and may be a thousand times what was sent of it.
void UnaryCall::OnInputGoesOn() {
  if (has_request_ && !finish_set_) CountAssembling(request_.size() + reader_.assembling());
}

void UnaryCall::OnEndOfInput() {
  input_ended_ = true;
  if (finish_set_) return;
  if (!has_request_ || !reader_.idle()) {
    Abort(absl::InternalError("cardinality violation: received no request message"));
    return;
  }
  CountAssembling(0);
  if (session_->LacksMemoryFor(request_.size())) {
    return Abort(base::ApiError(base::ErrorId::kTooManyRequests));
  }
  SetHeld(request_.size(), 0);
  session_->options().dispatcher->Dispatch(
      std::shared_ptr<rpc::Call>(std::static_pointer_cast<UnaryCall>(self())));
}

void UnaryCall::TellHandler() {
  CountAbandoned(status().code());
  auto on_cancel = std::exchange(on_cancel_, nullptr);
  if (cancelled_ && on_cancel) on_cancel();
}

void UnaryCall::OnClosing() {
  SetHeld(0, 0);
  SetLongReply(0);
}

void UnaryCall::Take(size_t count, OutputBuffer* out) {
  GrpcStream::Take(count, out);
  SetLongReply(std::min(long_reply_bytes_, queued()));
}

void UnaryCall::SetLongReply(size_t bytes) {
  if (closed() || bytes == long_reply_bytes_) return;
  session_->CountLongReplies(static_cast<int64_t>(bytes) - static_cast<int64_t>(long_reply_bytes_));
  long_reply_bytes_ = bytes;
  auto& replies = session_->owner()->long_replies;
  const absl::Duration now = session_->loop().now();
  window_wait_ += now - std::exchange(out_of_window_since_, std::nullopt).value_or(now);
  if (session_->StreamWindow(this) <= 0) out_of_window_since_ = now;
  // A client that grants its window in small steps leaves the connection idle, as one that has
  // stopped does. So its waits add up to one stall.
  replies[id()] = {bytes, out_of_window_since_ ? now - window_wait_ : now};
  if (bytes == 0) replies.erase(id());
}

void UnaryCall::SetHeld(size_t request_bytes, size_t reply_bytes) {
  if (closed()) return;
  session_->CountHeld(
      static_cast<int64_t>(request_bytes) - static_cast<int64_t>(held_request_bytes_),
      static_cast<int64_t>(reply_bytes) - static_cast<int64_t>(held_reply_bytes_));
  held_request_bytes_ = request_bytes;
  held_reply_bytes_ = reply_bytes;
}

}  // namespace etcdd::net
