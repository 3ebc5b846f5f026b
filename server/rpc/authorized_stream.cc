#include "server/rpc/authorized_stream.h"

#include "server/base/api_error.h"

namespace etcdd::rpc {
namespace {

// A message in a list, beside its bytes.
constexpr size_t kBytesPerHeldMessage = 48;
// What the front door counts for a stream covers such a message.
constexpr size_t kOrdinaryMessageBytesMax = 256;
// With those that a handler keeps, such as the name of an election in its ranges and watches.
constexpr size_t kLastMessageCopies = 6;

}  // namespace

AuthorizedStream::AuthorizedStream(Authorizer* authorizer, const Method* method,
                                   std::shared_ptr<Stream> inner)
    : authorizer_(authorizer),
      inner_(std::move(inner)),
      method_(method),
      memory_(authorizer->server()->client_memory()),
      last_message_bytes_(&memory_->open, inner_->memory_owner()),
      held_bytes_(&memory_->arriving, inner_->memory_owner()) {}

// Held by the events of the stream below, which go once none of them can run any more; and with
// them the handler's, which own the handler and so this stream.
struct AuthorizedStream::StreamOwner {
  explicit StreamOwner(std::shared_ptr<AuthorizedStream> to) : stream(std::move(to)) {}
  ~StreamOwner() {
    stream->over_ = true;
    stream->events_ = Stream::Events();
  }
  const std::shared_ptr<AuthorizedStream> stream;
};

void AuthorizedStream::Serve(Authorizer* authorizer, const Method* method,
                             std::shared_ptr<Stream> inner, const Handler& handler) {
  const auto self = std::make_shared<AuthorizedStream>(authorizer, method, std::move(inner));
  const auto owner = std::make_shared<StreamOwner>(self);
  Stream::Events events;
  events.on_message = [owner](std::string_view message) { owner->stream->OnMessage(message); };
  events.on_half_close = [owner] {
    owner->stream->half_close_held_ = true;
    owner->stream->DeliverHeld();
  };
  events.on_writable = [owner] {
    AuthorizedStream& stream = *owner->stream;
    if (!stream.over_ && stream.events_.on_writable) stream.events_.on_writable();
  };
  events.on_done = [owner] { owner->stream->OnDone(); };
  self->inner_->SetEvents(std::move(events));
  authorizer->Add(self);
  handler(self);
  const auto need = authorizer->quorum_wait().Lacks(*self->inner_, *method,
                                                    authorizer->IsTokenAhead(*self->inner_));
  if (!need.has_value()) return self->AwaitLogin();
  self->Pause();
  authorizer->quorum_wait().Await(*self->inner_, *need, [self](absl::Status status) {
    if (!status.ok()) return self->Finish(std::move(status));
    if (self->over_) return;
    self->paused_ = false;
    self->AwaitLogin();
    self->DeliverHeld();
  });
}

// Changes from before the login must not end the stream. That holds also while authentication is
// off here: this member may be about to learn that it is on.
void AuthorizedStream::AwaitLogin() {
  if (on_verdict_) return;
  const auto go_on = [self = shared_from_this()] {
    self->paused_ = false;
    self->DeliverHeld();
  };
  if (authorizer_->IsTokenAhead(*inner_)) {
    Pause();
    authorizer_->AwaitToken(*inner_, go_on);
  } else if (authorizer_->CanCatchUp() && authorizer_->IsSignedLater(*inner_)) {
    Pause();
    authorizer_->CatchUp([go_on](const absl::Status&) { go_on(); });
  }
}

void AuthorizedStream::CountReceived(std::string_view message) {
  authorizer_->load().Count(*inner_, {message.size(), /*is_request=*/true, message});
  // A watch and an observer wait for other clients, which is no load.
  if (parts_.has_value() || method_->is_recipe() || awaited_since_ns_ != 0) return;
  awaited_since_ns_ = authorizer_->load().now_ns();
}

bool AuthorizedStream::CountSent(CallLoad::Sample&& sample) {
  if (over_) return false;
  CallLoad& load = authorizer_->load();
  const auto [head, tail] = sample.pieces;
  sample.bytes = sample.reply != nullptr ? sample.reply->size() : head.size() + tail.size();
  if (last_message_.has_value()) sample.request = *last_message_;
  if (awaited_since_ns_ != 0) sample.took_ns = load.now_ns() - awaited_since_ns_;
  load.Count(*inner_, sample);
  // A list or a snapshot goes on until its stream ends. A keepalive has one answer.
  if (awaited_since_ns_ != 0) awaited_since_ns_ = last_message_.has_value() ? load.now_ns() : 0;
  return true;
}

void AuthorizedStream::Finish(absl::Status status) {
  if (awaited_since_ns_ != 0) CountSent({});
  if (std::exchange(over_, true)) return;
  const auto self = shared_from_this();
  inner_->Finish(std::move(status));
}

void AuthorizedStream::OnDone() {
  if (awaited_since_ns_ != 0) CountSent({});
  over_ = true;
  held_.clear();
  held_bytes_.Set(0);
  last_message_bytes_.Set(0);
  if (auto on_done = std::exchange(events_.on_done, nullptr)) on_done();
}

void AuthorizedStream::OnMessage(std::string_view message) {
  if (over_) return;
  if (paused_ || delivering_ || !held_.empty()) {
    const auto held = static_cast<size_t>(held_bytes_.bytes());
    if (held >= kHeldBytesMax) {
      return Finish(base::ApiError(base::ErrorId::kTooManyRequests));
    }
    if (memory_->HasTooManyUnfinished(held_bytes_.owner()) &&
        held + message.size() > kOrdinaryMessageBytesMax) {
      return Finish(base::TooManyUnfinishedError());
    }
    held_bytes_.Set(held + kBytesPerHeldMessage + message.size());
    held_.emplace_back(message);
    return;
  }
  Deliver(message);
  if (!held_.empty()) DeliverHeld();
}

void AuthorizedStream::Resume() {
  if (std::exchange(paused_, false)) DeliverHeld();
}

void AuthorizedStream::DeliverHeld() {
  if (delivering_) return;
  const auto self = shared_from_this();
  while (!paused_ && !over_ && !held_.empty()) {
    const std::string message = std::move(held_.front());
    held_.pop_front();
    held_bytes_.Add(-static_cast<int64_t>(kBytesPerHeldMessage + message.size()));
    Deliver(message);
  }
  if (paused_ || over_ || !std::exchange(half_close_held_, false)) return;
  if (events_.on_half_close) events_.on_half_close();
}

// Each message needs a token that is valid now (AUTH-062). What goes on already keeps its login.
absl::Status AuthorizedStream::Check(std::string_view message) {
  std::optional<auth::AuthInfo>& login = inner_->admission().login;
  std::optional<auth::AuthInfo> earlier = std::exchange(login, std::nullopt);
  absl::Status may = authorizer_->Check(*inner_, *method_, message);
  if (!login.has_value()) login = std::move(earlier);
  return may;
}

bool AuthorizedStream::Remember(std::string_view message) {
  if (message.size() > kOrdinaryMessageBytesMax) {
    const size_t bytes = kLastMessageCopies * message.size();
    last_message_bytes_.Set(0);
    if (!memory_->HasRoom(last_message_bytes_.owner(), bytes)) {
      Finish(memory_->Refuse());
      return false;
    }
    last_message_bytes_.Set(bytes);
  }
  last_message_ = message;
  return true;
}

void AuthorizedStream::Deliver(std::string_view message) {
  const bool has_caught_up = caught_up_for_ > 0;
  if (has_caught_up) --caught_up_for_;
  absl::Status may = Check(message);
  if (on_verdict_) {
    CountReceived(message);
    return RunHandler(message, may);
  }
  if (!may.ok() && !has_caught_up && authorizer_->CanCatchUp()) {
    return CatchUpAndDeliver(std::string(message));
  }
  if (authorizer_->AwaitsAudit(*inner_, message, !may.ok())) {
    return AwaitAuditAndDeliver(std::string(message));
  }
  CountReceived(message);
  TellAuditor(message, may);
  if (!may.ok()) {
    may = Authorizer::Refusal(*inner_, *method_, std::move(may));
    return parts_.has_value() ? parts_->refuse(may) : Finish(std::move(may));
  }
  if (!parts_.has_value() && !Remember(message)) return;
  RunHandler(message, may);
}

void AuthorizedStream::RunHandler(std::string_view message, const absl::Status& verdict) {
  const TracedHandler traced(inner_->admission().trace);
  traced.OnMessage(message);
  delivering_ = true;
  if (on_verdict_) {
    on_verdict_(message, verdict);
  } else if (events_.on_message) {
    events_.on_message(message);
  }
  delivering_ = false;
}

void AuthorizedStream::Refuse(std::string message, absl::Status verdict) {
  auto refuse = [self = shared_from_this(), message = std::move(message),
                 verdict = std::move(verdict)](absl::Status status) {
    if (self->over_) return;
    status.Update(verdict);
    self->TellAuditor(message, status);
    self->Finish(Authorizer::Refusal(*self->inner_, *self->method_, std::move(status)));
  };
  authorizer_->quorum_wait().Await(*inner_, QuorumWait::Need::kAuditRoom, std::move(refuse));
}

void AuthorizedStream::CatchUpAndDeliver(std::string message) {
  paused_ = true;
  // It counts for all messages that have come by now.
  authorizer_->CatchUp([self = shared_from_this(), message = std::move(message),
                        messages = 1 + held_.size()](const absl::Status&) {
    if (self->over_) return;
    self->paused_ = false;
    self->caught_up_for_ = messages;
    self->Deliver(message);
    self->DeliverHeld();
  });
}

void AuthorizedStream::AwaitAuditAndDeliver(std::string message) {
  paused_ = true;
  authorizer_->quorum_wait().Await(
      *inner_, QuorumWait::Need::kAuditRoom,
      [self = shared_from_this(), message = std::move(message)](auto status) {
        if (self->over_) return;
        if (!status.ok()) {
          self->TellAuditor(message, status);
          return self->Finish(std::move(status));
        }
        self->paused_ = false;
        self->Deliver(message);
        self->DeliverHeld();
      });
}

void AuthorizedStream::TellAuditor(std::string_view message, const absl::Status& verdict) const {
  if (authorizer_->auditor() != nullptr)
    authorizer_->auditor()->OnVerdict(*inner_, message, verdict);
}

void AuthorizedStream::OnOutage() {
  QuorumWait& wait = authorizer_->quorum_wait();
  if (over_ || !wait.MustMove(*inner_, *method_)) return;
  Finish(wait.SendAway());
}

void AuthorizedStream::OnAuthChanged() {
  if (over_ || !authorizer_->auth().enabled()) return;
  if (on_login_lost_ && inner_->admission().login.has_value()) {
    const absl::Status login = authorizer_->Identify(*inner_).status();
    if (!login.ok()) return on_login_lost_(login);
  }
  if (parts_.has_value()) return parts_->reauthorize(authorizer_->Identify(*inner_));
  if (!last_message_.has_value()) return;
  absl::Status may = authorizer_->Check(*inner_, *method_, *last_message_);
  if (may.ok()) return;
  TellAuditor(*last_message_, may);
  Finish(Authorizer::Refusal(*inner_, *method_, std::move(may)));
}

}  // namespace etcdd::rpc
