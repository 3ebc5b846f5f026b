#include "server/proxy/upstream.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/retry_elsewhere.h"
#include "server/base/write_answer.h"

namespace etcdd::proxy {
namespace {

// The kernel asks a silent host whether it is there, so that no pings are needed, which a member
// may not like.
void NoticeDeadHost(int fd) {
  constexpr struct {
    int option;
    int value;
  } kOptions[] = {
      {TCP_KEEPIDLE, 10}, {TCP_KEEPINTVL, 5}, {TCP_KEEPCNT, 3}, {TCP_USER_TIMEOUT, 25'000}};
  for (const auto& [option, value] : kOptions) {
    ::setsockopt(fd, IPPROTO_TCP, option, &value, sizeof value);
  }
}

bool IsOfGoClient(const RequestStart& start) {
  return std::ranges::any_of(
      start.metadata, [](const auto& field) { return field.first == base::kClientVersionKey; });
}

}  // namespace

// One endpoint: its connection, and those before it on which requests still run.
class Upstream::Member final : private GrpcLink::Owner, private net::TurnHook {
 public:
  Member(Upstream* upstream, net::DialTarget target)
      : upstream_(upstream), target_(std::move(target)), retry_timer_([this] { Connect(); }) {
    Connect();
  }
  ~Member() { upstream_->loop().Forget(this); }

  const net::DialTarget& target() const { return target_; }
  GrpcLink* link() const { return link_ != nullptr && link_->ready() ? link_.get() : nullptr; }
  // Connects no more; gone() once its requests have ended.
  void Retire() {
    attempt_ = nullptr;
    retry_timer_.Cancel();
    if (link_ == nullptr) return;
    link_->CloseWhenIdle();
    former_.push_back(std::move(link_));
  }
  bool gone() const { return former_.empty() && over_.empty(); }
  bool connecting() const { return attempt_ != nullptr || (link_ != nullptr && !link_->ready()); }

 private:
  void Connect() {
    attempt_ = upstream_->dialer_->Dial(target_, kConnectWaitMax, [this](auto stream) {
      attempt_ = nullptr;
      if (!stream.ok()) {
        return Retry(absl::UnavailableError(
            absl::StrCat("connection error: desc = \"transport: Error while dialing: ",
                         stream.status().message(), "\"")));
      }
      NoticeDeadHost((*stream)->fd());
      GrpcLink::Options options = upstream_->options_.link;
      options.authority = target_.authority;
      options.tls = target_.tls;
      options.user_agent = "etcdd-proxy";
      GrpcLink::Owner* const owner = this;
      link_ = std::make_unique<GrpcLink>(&upstream_->loop(), &upstream_->dialer_->receive_buffer(),
                                         owner, *std::move(stream), std::move(options));
    });
  }

  void OnLinkReady(GrpcLink* /*link*/) override {
    delay_ = kReconnectDelayMin;
    ready_since_ = upstream_->loop().now();
    reported_ = false;
    ETCDD_LOG(kInfo, "connected to an endpoint", {{"endpoint", target_.authority}});
    upstream_->OnReady();
  }

  void OnLinkClosing(GrpcLink* link, const absl::Status& why, bool over) override {
    if (link == link_.get()) {
      former_.push_back(std::move(link_));
      if (why.ok() || upstream_->loop().now() - ready_since_ > kReconnectDelayMax) {
        // It may be there again already; requests that come now wait for the answer.
        Connect();
      } else {
        Retry(why);
      }
    }
    if (!over) return;
    const auto found = std::find_if(former_.begin(), former_.end(),
                                    [link](const auto& each) { return each.get() == link; });
    over_.push_back(std::move(*found));
    former_.erase(found);
    upstream_->loop().NextTurn(this);
  }

  void OnTurn() override { over_.clear(); }

  void Retry(const absl::Status& why) {
    if (!std::exchange(reported_, true)) {
      ETCDD_LOG(kWarn, "cannot reach an endpoint",
                {{"endpoint", target_.authority}, base::LogField(why)});
    }
    retry_timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now() + delay_);
    delay_ = std::min(delay_ * 2, kReconnectDelayMax);
    upstream_->OnUnreachable(why);
  }

  Upstream* const upstream_;
  const net::DialTarget target_;
  std::unique_ptr<net::Dialer::Attempt> attempt_;
  std::unique_ptr<GrpcLink> link_;
  std::vector<std::unique_ptr<GrpcLink>> former_;  // closing, with requests
  std::vector<std::unique_ptr<GrpcLink>> over_;    // destroyed at the next turn
  absl::Duration delay_ = kReconnectDelayMin;
  absl::Duration ready_since_ = -absl::InfiniteDuration();
  bool reported_ = false;  // that it cannot be reached
  net::Timer retry_timer_;
};

// A unary request through all its tries.
class Upstream::Unary final : private AnswerHandler {
 public:
  Unary(Upstream* upstream, RequestStart start, std::string message, bool repeatable, Answer answer)
      : upstream_(upstream),
        start_(std::move(start)),
        message_(std::move(message)),
        repeatable_(repeatable),
        tries_left_(std::max<size_t>(upstream->endpoints(), 2)),
        answer_(std::move(answer)),
        deadline_timer_([this] { End(base::AnswerAtDeadline(IsOfGoClient(start_))); }) {}

  void Begin(std::shared_ptr<Unary> self) {
    self_ = std::move(self);
    if (start_.deadline != absl::InfiniteDuration()) {
      deadline_timer_.Schedule(&upstream_->loop().timers(), start_.deadline);
    }
    Try();
  }

  void Cancel() {
    answer_ = nullptr;
    End(absl::CancelledError());
  }

 private:
  void Try() {
    --tries_left_;
    reply_.reset();
    request_ = upstream_->Start(start_, this);
    request_->Send(message_);
    request_->CloseSend();
  }

  void OnMessage(std::string_view message) override { reply_.emplace(message); }

  void OnEnd(RequestEnd end) override {
    const bool lost = repeatable_ && end.lost;
    if ((end.untouched || lost) && tries_left_ > 0) return Try();
    if (end.untouched) end.status = base::RetryElsewhere();
    if (end.status.ok() && !reply_.has_value()) {
      end.status = absl::InternalError("the member answered without a message");
    }
    End(std::move(end.status));
  }

  void End(absl::Status status) {
    const std::shared_ptr<Unary> self = std::move(self_);
    Answer answer = std::move(answer_);
    request_ = nullptr;
    deadline_timer_.Cancel();
    if (answer) answer(std::move(status), std::move(reply_).value_or(""));
  }

  Upstream* const upstream_;
  const RequestStart start_;
  const std::string message_;
  const bool repeatable_;
  size_t tries_left_;
  Answer answer_;
  std::unique_ptr<Request> request_;
  std::optional<std::string> reply_;
  net::Timer deadline_timer_;
  std::shared_ptr<Unary> self_;  // until it is over
};

Upstream::Request::~Request() {
  if (waits_) upstream_->waiting_.remove(this);
  if (link_ != nullptr) link_->Cancel(id_);
}

void Upstream::Request::Bind(GrpcLink* link) {
  waits_ = false;
  link_ = link;
  id_ = link->Open(start_, this);
  if (held_) link->Hold(id_, true);
  for (const std::string& message : std::exchange(unsent_, {})) link->Send(id_, message);
  if (send_closed_) link->CloseSend(id_);
}

void Upstream::Request::Send(std::string_view message) {
  if (waits_) unsent_.emplace_back(message);
  if (link_ != nullptr) link_->Send(id_, message);
}

void Upstream::Request::CloseSend() {
  send_closed_ = true;
  if (link_ != nullptr) link_->CloseSend(id_);
}

void Upstream::Request::Hold(bool hold) {
  held_ = hold;
  if (link_ != nullptr) link_->Hold(id_, hold);
}

void Upstream::Request::OnEnd(RequestEnd end) {
  link_ = nullptr;
  handler_->OnEnd(std::move(end));  // may destroy this
}

Upstream::Upstream(net::Dialer* dialer, Options options)
    : dialer_(dialer), options_(std::move(options)) {
  for (const net::DialTarget& target : options_.endpoints) {
    members_.push_back(std::make_unique<Member>(this, target));
  }
}

Upstream::~Upstream() = default;

void Upstream::SetEndpoints(std::vector<net::DialTarget> endpoints) {
  std::erase_if(former_, [](const auto& member) { return member->gone(); });
  const auto same = [](const net::DialTarget& a, const net::DialTarget& b) {
    return a.authority == b.authority && a.tls == b.tls && a.path == b.path;
  };
  std::vector<std::unique_ptr<Member>> before = std::exchange(members_, {});
  for (net::DialTarget& target : endpoints) {
    const auto found = std::find_if(before.begin(), before.end(), [&](const auto& member) {
      return member != nullptr && same(member->target(), target);
    });
    members_.push_back(found != before.end() ? std::move(*found)
                                             : std::make_unique<Member>(this, std::move(target)));
  }
  for (std::unique_ptr<Member>& member : before) {
    if (member == nullptr) continue;
    member->Retire();
    former_.push_back(std::move(member));
  }
}

std::vector<const net::DialTarget*> Upstream::connected() const {
  std::vector<const net::DialTarget*> targets;
  for (const auto& member : members_) {
    if (member->link() != nullptr) targets.push_back(&member->target());
  }
  return targets;
}

GrpcLink* Upstream::NextLink() {
  for (size_t i = 0; i < members_.size(); ++i) {
    GrpcLink* const link = members_[turn_++ % members_.size()]->link();
    if (link != nullptr) return link;
  }
  return nullptr;
}

std::unique_ptr<Upstream::Request> Upstream::Start(RequestStart start, AnswerHandler* handler) {
  std::unique_ptr<Request> request(new Request(this, std::move(start), handler));
  if (GrpcLink* const link = NextLink(); link != nullptr) {
    request->Bind(link);
    return request;
  }
  request->waits_ = true;
  waiting_.push_back(request.get());
  // Where no connection is being made, it fails; not from within this call.
  loop().Post(lifetime_.Guard([this] { OnUnreachable(last_error_); }));
  return request;
}

Upstream::Cancel Upstream::Ask(RequestStart start, std::string message, bool repeatable,
                               Answer answer) {
  auto asked = std::make_shared<Unary>(this, std::move(start), std::move(message), repeatable,
                                       std::move(answer));
  asked->Begin(asked);
  return [asked] { asked->Cancel(); };
}

void Upstream::OnReady() {
  while (!waiting_.empty()) {
    GrpcLink* const link = NextLink();
    if (link == nullptr) return;  // used up by those before; another is being made
    Request* const request = waiting_.front();
    waiting_.pop_front();
    request->Bind(link);
  }
}

void Upstream::OnUnreachable(const absl::Status& why) {
  last_error_ = why;
  const bool hope = std::any_of(members_.begin(), members_.end(), [](const auto& member) {
    return member->connecting() || member->link() != nullptr;
  });
  if (hope) return;
  while (!waiting_.empty()) {
    Request* const request = waiting_.front();
    waiting_.pop_front();
    request->waits_ = false;
    request->handler_->OnEnd({why, false, false});
  }
}

}  // namespace etcdd::proxy
