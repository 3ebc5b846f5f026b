#include "server/net/http2/grpc_stream.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/write_answer.h"
#include "server/net/http2/grpc_codec.h"
#include "server/net/http2/http2_session.h"
#include "server/net/limits.h"

namespace etcdd::net {

std::string_view SendQueue::Item::Next(PieceOwner* owner) const {
  const bool more_records = records_taken < records.size();
  const size_t text_end = more_records ? records[records_taken].at : text().size();
  if (text_taken < text_end) {
    owner->text = long_text;
    return text().substr(text_taken, text_end - text_taken);
  }
  if (!more_records) return {};
  owner->bytes = records[records_taken].bytes;
  return owner->bytes.view().substr(record_taken);
}

void SendQueue::Item::Drop(size_t count, base::ClientMemory* memory) {
  const bool more_records = records_taken < records.size();
  if (text_taken < (more_records ? records[records_taken].at : text().size())) {
    text_taken += count;
    return;
  }
  record_taken += count;
  if (record_taken < records[records_taken].bytes.size()) return;
  if (memory != nullptr) memory->CountUnread(records[records_taken].bytes, -1);
  records[records_taken++].bytes = base::Bytes();
  record_taken = 0;
}

void SendQueue::Item::Count(base::ClientMemory* memory, int change) const {
  if (memory == nullptr) return;
  memory->CountUnread(text().size(), absl::MakeSpan(records).subspan(records_taken), change);
}

void SendQueue::Push(base::Reply content) {
  if (content.empty()) return;
  size_ += content.size();
  base::Reply::Parts parts = std::move(content).Take();
  Item& item = items_.emplace_back();
  if (parts.text.size() < kSharedPieceBytesMin) {
    item.short_text = std::move(parts.text);
  } else {
    item.long_text = std::make_shared<const std::string>(std::move(parts.text));
  }
  item.records = std::move(parts.records);
  item.Count(memory_, +1);
}

void SendQueue::PushMessage(base::Reply message) {
  char prefix[kMessagePrefixBytes];
  WriteMessagePrefix(message.size(), prefix);
  if (message.records().empty() && message.size() < kSharedPieceBytesMin) {
    // An item takes many times the memory of a short message.
    Item* const last = items_.empty() ? nullptr : &items_.back();
    if (last != nullptr && last->long_text == nullptr && last->records.empty() &&
        last->short_text.size() + message.size() < kSharedPieceBytesMin) {
      last->Count(memory_, -1);
      last->short_text.append(prefix, sizeof prefix).append(message.text());
      last->Count(memory_, +1);
      size_ += sizeof prefix + message.size();
      return;
    }
    message.text().insert(0, prefix, sizeof prefix);
  } else {
    Push(std::string(prefix, sizeof prefix));
  }
  Push(std::move(message));
}

void SendQueue::Take(size_t count, OutputBuffer* out) {
  ETCDD_CHECK(count <= size_);
  size_ -= count;
  while (count > 0) {
    Item& item = items_[first_];
    PieceOwner owner;
    const std::string_view next = item.Next(&owner).substr(0, count);
    if (next.empty()) {
      item.Count(memory_, -1);
      item = Item();
      ++first_;
      continue;
    }
    out->AppendShared(next, owner);
    item.Drop(next.size(), memory_);
    count -= next.size();
  }
  if (size_ == 0) {
    Clear();
  } else if (first_ > 64 && first_ > items_.size() / 2) {
    items_.erase(items_.begin(), items_.begin() + static_cast<std::ptrdiff_t>(first_));
    first_ = 0;
  }
}

void SendQueue::Clear() {
  for (size_t i = first_; i < items_.size(); ++i) items_[i].Count(memory_, -1);
  items_.clear();
  first_ = size_ = 0;
}

GrpcStream::GrpcStream(bool unary, bool page)
    : unary_(unary), page_(page), deadline_timer_([this] { OnDeadline(); }) {}

void GrpcStream::Open(Http2Session* session, int32_t id, std::shared_ptr<const RequestHead> head,
                      std::shared_ptr<GrpcStream> self) {
  session_ = session;
  id_ = id;
  self_ = std::move(self);
  head_ = std::move(head);
  peer_ = session->peer();
  session->CountHead(static_cast<int64_t>(head_->list_bytes()));
  queue_.CountIn(&session->memory());
  reader_.Reset(session->options().message_bytes_max, head_->encoding(), head_->encoding_name(),
                session->options().too_large_error);
  if (head_->timeout().empty() || page_) return;
  const auto timeout = ParseGrpcTimeout(head_->timeout());
  ETCDD_CHECK(timeout.has_value());  // the session refused malformed ones
  deadline_ = session->loop().now() + *timeout;
  deadline_timer_.Schedule(&session->loop().timers(), deadline_);
}

void GrpcStream::SetFinish(const absl::Status& status) {
  if (finish_set_) return;
  finish_set_ = true;
  status_ = status;
  deadline_timer_.Cancel();
  if (!closed()) session_->WantSend(this);
}

void GrpcStream::SetFinished() {
  finish_set_ = true;
  deadline_timer_.Cancel();
}

void GrpcStream::Abort(const absl::Status& status) {
  const std::shared_ptr<GrpcStream> keep = self_;
  if (!finish_set_) cancelled_ = true;
  SetFinish(status);
  TellHandler();
}

void GrpcStream::DropInput() {
  reader_.Reset(0, MessageEncoding::kIdentity, {});
  CountAssembling(0);
}

void GrpcStream::OnDeadline() {
  Abort(base::AnswerAtDeadline(unary_ && head_->Find(base::kClientVersionKey).has_value()));
}

void GrpcStream::Close() {
  const std::shared_ptr<GrpcStream> keep = std::move(self_);
  deadline_timer_.Cancel();
  OnClosing();
  CountAssembling(0);
  session_->CountHead(-static_cast<int64_t>(head_->list_bytes()));
  if (!finish_set_) cancelled_ = true;
  finish_set_ = true;
  queue_.Clear();
  session_ = nullptr;
  TellHandler();
}

void GrpcStream::CountAssembling(size_t bytes) {
  session_->CountAssembling(static_cast<int64_t>(bytes) -
                            static_cast<int64_t>(counted_assembling_));
  counted_assembling_ = bytes;
}

void GrpcStream::ReadMessages(std::string_view* piece) {
  while (!piece->empty()) {
    std::string_view message;
    absl::Status error;
    switch (reader_.Next(piece, &message, &error)) {
      case MessageReader::Outcome::kNeedMore: CountAssembling(reader_.assembling()); return;
      case MessageReader::Outcome::kError: Abort(error); return;
      case MessageReader::Outcome::kMessage:
        if (counted_assembling_ > 0) CountAssembling(0);
        if (!OnMessage(message)) return;
        break;
    }
  }
}

void StreamList::PushBack(GrpcStream* stream) {
  StreamWire& wire = stream->wire();
  ETCDD_CHECK(wire.list == nullptr);
  wire.list = this;
  wire.previous = back_;
  wire.next = nullptr;
  (back_ != nullptr ? back_->wire().next : front_) = stream;
  back_ = stream;
}

void StreamList::Remove(GrpcStream* stream) {
  StreamWire& wire = stream->wire();
  ETCDD_CHECK(wire.list == this);
  (wire.previous != nullptr ? wire.previous->wire().next : front_) = wire.next;
  (wire.next != nullptr ? wire.next->wire().previous : back_) = wire.previous;
  wire.list = nullptr;
  wire.previous = wire.next = nullptr;
}

void StreamCall::SetEvents(Events events) { events_ = std::move(events); }

// The mark moves with what other streams hold, so only a Send compares with it: whoever is told
// false here is owed on_writable.
bool StreamCall::writable() const { return Accepting(); }

bool StreamCall::BeginSend(size_t size) {
  if (closed() || finish_set_) return false;
  if (size > kSentMessageBytesMax) {
    Finish(absl::ResourceExhaustedError(
        absl::StrCat("grpc: trying to send message larger than max (", size, " vs. ",
                     kSentMessageBytesMax, ")")));
    return false;
  }
  CountSent(size);
  return true;
}

template <typename Text>
bool StreamCall::SendPieces(Text& head, const base::Bytes& tail) {
  const size_t size = head.size() + tail.size();
  if (!BeginSend(size)) return false;
  if (session_->MayWriteNow(this, size)) {
    session_->WriteMessage(this, head, tail);
    return !send_blocked_;
  }
  base::Reply message = std::string(std::move(head));
  message.Append(tail);
  return Enqueue(std::move(message));
}

bool StreamCall::Send(std::string head, const base::Bytes& tail) { return SendPieces(head, tail); }

bool StreamCall::SendReply(base::Reply message) {
  if (!BeginSend(message.size())) return false;
  if (!session_->MayWriteNow(this, message.size())) return Enqueue(std::move(message));
  session_->WriteMessage(this, message);
  return !send_blocked_;
}

bool StreamCall::Enqueue(base::Reply message) {
  const size_t size = message.size();
  queue_.PushMessage(std::move(message));
  session_->CountStreamQueue(static_cast<int64_t>(kMessagePrefixBytes + size));
  session_->WantSend(this);
  if (queue_.size() > session_->StreamQueueBytesHigh()) send_blocked_ = true;
  return writable();
}

bool StreamCall::Push(std::string_view head, const base::Bytes& tail) {
  Http2Session* const session = session_;
  if (session == nullptr) return false;
  session->set_pushing(true);
  const bool more = SendPieces(head, tail);
  session->set_pushing(false);
  return more;
}

bool StreamCall::PushReply(base::Reply message) {
  Http2Session* const session = session_;
  if (session == nullptr) return false;
  session->set_pushing(true);
  const bool more = SendReply(std::move(message));
  session->set_pushing(false);
  return more;
}

void StreamCall::Take(size_t count, OutputBuffer* out) {
  queue_.Take(count, out);
  session_->CountStreamQueue(-static_cast<int64_t>(count));
  if (send_blocked_) session_->TellLater(self());
}

void StreamCall::Finish(absl::Status status) {
  CountEnd(status.code());
  SetFinish(status);
}

void StreamCall::OnHeadDone() {
  session_->options().dispatcher->Dispatch(
      std::shared_ptr<rpc::Stream>(std::static_pointer_cast<StreamCall>(self())));
}

void StreamCall::OnData(std::string_view piece) {
  if (finish_set_) return;
  if (!Accepting() || !waiting_input_.empty()) {
    waiting_input_.append(piece);
    return CountAssembling(reader_.assembling() + waiting_input_.size());
  }
  ReadOrKeep(piece);
}

void StreamCall::ReadOrKeep(std::string_view input) {
  std::string_view rest = input;
  ReadMessages(&rest);
  if (closed()) return;
  reader_.DropDelivered();
  waiting_input_.assign(rest);
  CountAssembling(reader_.assembling() + rest.size());
  session_->ConsumeStream(this, input.size() - rest.size());
}

void StreamCall::DropInput() {
  std::string().swap(waiting_input_);
  GrpcStream::DropInput();
}

void StreamCall::OnEndOfInput() {
  input_ended_ = true;
  DrainWaitingInput();
}

bool StreamCall::OnMessage(std::string_view message) {
  CountReceived(message.size());
  if (events_.on_message) events_.on_message(message);
  return Accepting();
}

void StreamCall::OnQueueShrunk() {
  if (!send_blocked_ || closed() || finish_set_) return;
  if (queue_.size() > session_->StreamQueueBytesHigh() / 4) return;
  const std::shared_ptr<GrpcStream> keep = self();
  send_blocked_ = false;
  if (events_.on_writable) events_.on_writable();
  DrainWaitingInput();
}

void StreamCall::DrainWaitingInput() {
  if (!waiting_input_.empty() && Accepting()) {
    ReadOrKeep(std::exchange(waiting_input_, std::string()));
  }
  if (!input_ended_ || half_close_told_ || !waiting_input_.empty() || !Accepting()) return;
  half_close_told_ = true;
  if (!reader_.idle()) {
    Abort(absl::InternalError("grpc: the request ended within a message"));
    return;
  }
  if (events_.on_half_close) events_.on_half_close();
}

void StreamCall::TellHandler() {
  CountAbandoned(status().code());
  if (!std::exchange(told_, true)) {
    // Moved out first: a closure must not die while it runs.
    auto on_done = std::move(events_.on_done);
    if (on_done) on_done();
  }
  // The closures usually own what owns this stream; they go once none of them can run any more.
  if (closed()) events_ = Events();
}

void StreamCall::OnClosing() {
  session_->CountStreamQueue(-static_cast<int64_t>(queue_.size()));
}

}  // namespace etcdd::net
