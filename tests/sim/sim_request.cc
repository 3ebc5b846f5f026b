#include "tests/sim/sim_request.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <string_view>
#include <utility>

#include "server/base/check.h"
#include "server/base/retry_elsewhere.h"
#include "server/base/write_answer.h"

namespace etcdd::sim {
namespace {

// What calls and streams have in common. `Context` is rpc::Call or rpc::Stream.
template <typename Context>
class MemberEnd : public SimRequest, public Context {
 public:
  MemberEnd(Ends ends, RequestOptions options) : SimRequest(std::move(ends), std::move(options)) {}

  std::string_view method() const override { return options_.method; }
  std::optional<std::string_view> metadata(std::string_view name) const override {
    if (name == base::kClientVersionKey && options_.from_go_client) return "3.7";
    if (name != "token" || options_.token.empty()) return std::nullopt;
    return options_.token;
  }
  bool is_grpc() const override { return options_.from_go_client || options_.from_jetcd; }
  std::string_view peer() const override { return "client:1"; }
  std::string_view certificate_common_name() const override { return options_.certificate_name; }
  base::MemoryOwner* memory_owner() const override { return options_.owner.get(); }
  absl::Duration deadline() const override { return deadline_at_member(); }

 protected:
  void Dispatch() override {
    ends_.dispatcher->Dispatch(std::shared_ptr<Context>(shared_from_this(), this));
  }
};

class SimCall final : public MemberEnd<rpc::Call> {
 public:
  using MemberEnd::MemberEnd;

  std::string_view request() const override { return options_.message; }
  bool cancelled() const override { return cancelled_; }
  void OnCancel(absl::AnyInvocable<void()> callback) override {
    if (!finished()) on_cancel_ = std::move(callback);
  }
  void Finish(absl::Status status, base::Reply reply) override {
    ETCDD_CHECK_MSG(!answered_, "a handler answers twice");
    answered_ = true;
    if (finished()) return;
    const auto keep = shared_from_this();
    on_cancel_ = nullptr;
    CountEnd(status.code(), reply);
    if (status.ok()) SendMessage(std::string(std::move(reply)), /*tell_delivery=*/false);
    SendStatus(std::move(status));
  }

 private:
  void OnOver() override {
    if (answered_) return;
    cancelled_ = true;
    CountAbandoned(absl::StatusCode::kCancelled);
    if (auto on_cancel = std::exchange(on_cancel_, nullptr)) on_cancel();
  }

  absl::AnyInvocable<void()> on_cancel_;
  bool answered_ = false;
  bool cancelled_ = false;
};

class SimStream final : public MemberEnd<rpc::Stream> {
 public:
  using MemberEnd::MemberEnd;

  void SetEvents(Events events) override { events_ = std::move(events); }
  using Stream::Send;
  bool Send(std::string head, const base::Bytes& tail) override {
    if (finished()) return false;
    head.append(tail.view());
    SendMessage(std::move(head), /*tell_delivery=*/true);
    blocked_ |= ++in_flight_ >= options_.window_messages;
    return !blocked_;
  }
  bool writable() const override { return !finished() && !blocked_; }
  void Finish(absl::Status status) override {
    if (finished()) return;
    CountEnd(status.code());
    SendStatus(std::move(status));
  }

 private:
  void Dispatch() override {
    MemberEnd::Dispatch();
    half_close_due_ = !options_.has_more;
    OnMessage(options_.message);
  }
  void OnMessage(std::string message) override {
    unread_.push_back(std::move(message));
    Read();
  }
  // A client that does not read its replies is not read either.
  void Read() {
    while (writable() && !unread_.empty()) {
      const std::string message = std::move(unread_.front());
      unread_.pop_front();
      if (events_.on_message) events_.on_message(message);
    }
    if (writable() && std::exchange(half_close_due_, false) && events_.on_half_close) {
      events_.on_half_close();
    }
  }
  void OnDelivered() override {
    --in_flight_;
    if (finished() || !blocked_ || in_flight_ > options_.window_messages / 2) return;
    blocked_ = false;
    if (events_.on_writable) events_.on_writable();
    Read();
  }
  void OnOver() override {
    CountAbandoned(absl::StatusCode::kCancelled);
    if (auto on_done = std::exchange(events_.on_done, nullptr)) on_done();
    events_ = Events();
  }

  Events events_;
  std::deque<std::string> unread_;
  size_t in_flight_ = 0;
  bool blocked_ = false;
  bool half_close_due_ = false;
};

}  // namespace

std::shared_ptr<SimRequest> SimRequest::Start(Ends ends, RequestOptions options) {
  using Kind = rpc::Dispatcher::MethodKind;
  const Kind kind = ends.dispatcher->Classify(options.method);
  ETCDD_CHECK_MSG(kind == Kind::kUnary || kind == Kind::kStream, options.method);
  std::shared_ptr<SimRequest> request;
  if (kind == Kind::kUnary) {
    request = std::make_shared<SimCall>(std::move(ends), std::move(options));
  } else {
    request = std::make_shared<SimStream>(std::move(ends), std::move(options));
  }
  request->ToMember([self = request.get()] { self->Arrive(); });
  return request;
}

SimRequest::SimRequest(Ends ends, RequestOptions options)
    : ends_(std::move(ends)), options_(std::move(options)) {}

void SimRequest::Write(std::string message) {
  ETCDD_CHECK(options_.has_more);
  ToMember([this, message = std::move(message)]() mutable { OnMessage(std::move(message)); });
}

void SimRequest::Cancel() {
  if (std::exchange(over_at_client_, true)) return;
  ToMember([this] { EndAtMember(); });
}

void SimRequest::Break() {
  if (!finished_) {
    ToClient([this] {
      over_at_client_ = true;
      if (options_.on_broken) options_.on_broken();
    });
  }
  EndAtMember();
}

void SimRequest::SendMessage(std::string message, bool tell_delivery) {
  ToClient([this, message = std::move(message), sent_at = ends_.position(), tell_delivery] {
    if (tell_delivery) ToMember([this] { OnDelivered(); });
    if (options_.on_message) options_.on_message(message, sent_at);
  });
}

void SimRequest::SendStatus(absl::Status status) {
  finished_ = true;
  ToClient([this, status = std::move(status), sent_at = ends_.position()] {
    over_at_client_ = true;
    if (options_.on_end) options_.on_end(status, sent_at);
  });
  ends_.strand->Post([self = shared_from_this()] { self->EndAtMember(); });
}

void SimRequest::Arrive() {
  arrival_ = ends_.position();
  if (options_.timeout != absl::InfiniteDuration()) {
    deadline_ = ends_.clock->Monotonic() + options_.timeout;
    ends_.strand->PostAfter(options_.timeout, [self = shared_from_this()] {
      if (self->finished_) return;
      const bool is_unary = self->ends_.dispatcher->Classify(self->options_.method) ==
                            rpc::Dispatcher::MethodKind::kUnary;
      self->SendStatus(base::AnswerAtDeadline(is_unary && self->options_.from_go_client));
      self->EndAtMember();
    });
  }
  Dispatch();
}

void SimRequest::EndAtMember() {
  if (std::exchange(over_at_member_, true)) return;
  finished_ = true;
  OnOver();
}

void SimRequest::ToMember(base::Task task) {
  if (over_at_member_) return;
  ends_.strand->PostAt(NextArrival(&last_at_member_),
                       [self = shared_from_this(), task = std::move(task)]() mutable {
                         if (!self->over_at_member_) task();
                       });
}

void SimRequest::ToClient(base::Task task) {
  ends_.world->PostAt(NextArrival(&last_at_client_),
                      [self = shared_from_this(), task = std::move(task)]() mutable {
                        if (!self->over_at_client_) task();
                      });
}

absl::Duration SimRequest::NextArrival(absl::Duration* last) {
  const absl::Duration delay = UpTo(options_.delay_max, ends_.scheduler->random());
  *last = std::max(*last, ends_.scheduler->Now() + delay);
  return *last;
}

}  // namespace etcdd::sim
