#include "server/proxy/upstream.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/base/retry_elsewhere.h"
#include "server/base/write_answer.h"
#include "server/rpc/proxied_connection.h"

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

// By its text, because the code differs between the versions of etcd.
bool IsFromLearner(const absl::Status& status) {
  return std::string_view(status.message().data(), status.message().size()) ==
         base::ApiErrorText(base::ErrorId::kNotSupportedForLearner);
}

// Members of etcd and of etcdd say `no leader` to a write only before they propose it. A promotion
// is the exception: the member may have passed it to an earlier leader.
bool IsRefusedForNoLeader(std::string_view method, const absl::Status& status) {
  return base::IsApiError(status, base::ErrorId::kNoLeader) && !method.ends_with("/MemberPromote");
}

}  // namespace

bool MayResume(const absl::Status& status, bool answered) {
  if (IsFromLearner(status) || base::IsApiError(status, base::ErrorId::kNoLeader)) return answered;
  return absl::IsUnavailable(status) || absl::IsCancelled(status);
}

// One endpoint: its connection, and those before it on which requests still run.
class Upstream::Member final : private GrpcLink::Owner, private net::TurnHook {
 public:
  Member(Upstream* upstream, net::DialTarget target)
      : upstream_(upstream),
        number_(++upstream->last_member_number_),
        target_(std::move(target)),
        retry_timer_([this] { Connect(); }) {
    Connect();
  }
  ~Member() { upstream_->loop().Forget(this); }

  uint64_t number() const { return number_; }
  const net::DialTarget& target() const { return target_; }
  GrpcLink* link() const { return link_ != nullptr && link_->ready() ? link_.get() : nullptr; }
  bool IsConnectedAndNotIn(const std::vector<uint64_t>& numbers) const {
    return link() != nullptr && std::ranges::find(numbers, number_) == numbers.end();
  }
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
      options.ping_after = std::max(options.ping_after, ping_after_min_);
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
      if (link->pinged_too_often()) {
        ping_after_min_ = std::max(2 * ping_after_min_, kRefusedPingAfter);
        ETCDD_LOG(kWarn, "a member refuses so many keepalive pings; raise --dial-keepalive-time",
                  {{"endpoint", target_.authority}});
      }
      former_.push_back(std::move(link_));
      const absl::Duration ready_since = std::exchange(ready_since_, absl::InfiniteDuration());
      if (why.ok() || upstream_->loop().now() - ready_since > kReconnectDelayMax) {
        // It may be there again already.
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
    upstream_->last_error_ = why;
  }

  Upstream* const upstream_;
  const uint64_t number_;  // never used again
  const net::DialTarget target_;
  std::unique_ptr<net::Dialer::Attempt> attempt_;
  std::unique_ptr<GrpcLink> link_;
  std::vector<std::unique_ptr<GrpcLink>> former_;  // closing, with requests
  std::vector<std::unique_ptr<GrpcLink>> over_;    // destroyed at the next turn
  absl::Duration delay_ = kReconnectDelayMin;
  absl::Duration ready_since_ = absl::InfiniteDuration();  // infinite while link_ is not ready
  bool reported_ = false;                                  // that it cannot be reached
  net::Timer retry_timer_;
  absl::Duration ping_after_min_;
};

// A request with one message in each direction, which owns itself and keeps its own deadline.
class Upstream::Unary final : private AnswerHandler {
 public:
  Unary(bool is_of_go_client, Answer answer)
      : answer_(std::move(answer)),
        deadline_timer_([this, is_of_go_client] { End(base::AnswerAtDeadline(is_of_go_client)); }) {
  }

  void Begin(std::shared_ptr<Unary> self, Upstream* upstream, RequestStart start,
             std::string message, bool repeatable) {
    self_ = std::move(self);
    if (start.deadline != absl::InfiniteDuration()) {
      deadline_timer_.Schedule(&upstream->loop().timers(), start.deadline);
    }
    request_ = upstream->Start(std::move(start), repeatable, this);
    request_->Send(std::move(message));
    request_->CloseSend();
    if (IsOfGoClient(request_->start_)) {
      request_->IfWaitingAfter(absl::ZeroDuration(), [this] { SendAwayInTime(); });
    }
  }

  void Cancel() {
    answer_ = nullptr;
    End(absl::CancelledError());
  }

 private:
  // No member has carried out a write that waits, so its client may repeat it.
  void SendAwayInTime() {
    const RequestStart& start = request_->start_;
    Upstream& upstream = *request_->upstream_;
    const size_t hash = absl::HashOf(start.method, start.metadata, request_->messages_);
    request_->IfWaitingAfter(upstream.pacer_.WaitOf(hash, start.deadline, upstream.loop().now()),
                             [this] { End(base::RetryElsewhere()); });
  }

  void OnMessage(std::string_view message) override { reply_.emplace(message); }

  void OnEnd(RequestEnd end) override {
    // A member sends a reply only after a success, so the lost status is known.
    if (end.lost && reply_.has_value()) end.status = absl::OkStatus();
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

  Answer answer_;
  std::unique_ptr<Request> request_;
  std::optional<std::string> reply_;
  net::Timer deadline_timer_;
  std::shared_ptr<Unary> self_;  // until it is over
};

// --- one request

Upstream::Request::Request(Upstream* upstream, RequestStart start, bool repeatable,
                           AnswerHandler* handler)
    : upstream_(upstream),
      start_(std::move(start)),
      repeatable_(repeatable),
      handler_(handler),
      timer_([this] { OnTimer(); }),
      tell_timer_([this] { OnTellTimer(); }) {
  for (const auto& [name, value] : start_.metadata) bytes_ += name.size() + value.size();
}

Upstream::Request::~Request() {
  LeaveQueue();
  if (state_ == State::kSent) link_->Cancel(id_);
}

void Upstream::Request::Send(std::string message) {
  if (state_ == State::kSent) link_->Send(id_, message);
  if (!has_all_messages_) return;
  const size_t bytes = sizeof(std::string) + message.size();
  bytes_ += bytes;
  messages_.push_back(std::move(message));
  if (state_ == State::kWaiting) {
    upstream_->waiting_bytes_ += bytes;
    RejectIfQueueIsFull();
  } else if (bytes_ > upstream_->options_.waiting_bytes_max) {
    DropMessages();
  }
}

void Upstream::Request::CloseSend() {
  send_closed_ = true;
  if (state_ == State::kSent) link_->CloseSend(id_);
}

void Upstream::Request::Hold(bool hold) {
  held_ = hold;
  if (state_ == State::kSent) link_->Hold(id_, hold);
}

void Upstream::Request::IfWaitingAfter(absl::Duration delay, absl::AnyInvocable<void()> tell) {
  tell_ = std::move(tell);
  tell_at_ = upstream_->loop().now() + delay;
  ScheduleTell();
}

void Upstream::Request::ScheduleTell() {
  if (state_ != State::kWaiting || tell_ == nullptr) return;
  tell_timer_.Schedule(&upstream_->loop().timers(), tell_at_);
}

void Upstream::Request::OnTellTimer() {
  std::exchange(tell_, nullptr)();  // may destroy this
}

void Upstream::Request::SendOrWait() {
  const Member* member = upstream_->NextUntried(tried_);
  if (member == nullptr && !timer_.scheduled()) member = upstream_->FirstConnected(tried_);
  if (member != nullptr) return SendTo(*member);
  if (state_ == State::kWaiting) return;
  state_ = State::kWaiting;
  place_ = upstream_->waiting_.insert(upstream_->waiting_.end(), this);
  upstream_->waiting_bytes_ += bytes_;
  ScheduleTell();
  RejectIfQueueIsFull();
}

void Upstream::Request::SendTo(const Member& member) {
  LeaveQueue();
  timer_.Cancel();
  may_be_held_ = std::erase(tried_, member.number()) > 0;
  tried_.push_back(member.number());
  state_ = State::kSent;
  link_ = member.link();
  RequestStart start = start_;
  if (!may_be_held_ && !IsOfGoClient(start)) {
    start.metadata.emplace_back(base::kClientVersionKey, rpc::kProxyClientVersion);
  }
  id_ = link_->Open(start, this);
  if (held_) link_->Hold(id_, true);
  for (const std::string& message : messages_) link_->Send(id_, message);
  if (send_closed_) link_->CloseSend(id_);
}

void Upstream::Request::LeaveQueue() {
  if (state_ != State::kWaiting) return;
  state_ = State::kOutside;
  tell_timer_.Cancel();
  upstream_->waiting_.erase(place_);
  upstream_->waiting_bytes_ -= bytes_;
}

void Upstream::Request::RejectIfQueueIsFull() {
  if (upstream_->waiting_bytes_ <= upstream_->options_.waiting_bytes_max) return;
  if (!std::exchange(upstream_->reported_full_, true)) {
    ETCDD_LOG(kWarn, "too many requests wait for an endpoint, so further ones are refused",
              {{"requests", upstream_->waiting_.size()}});
  }
  LeaveQueue();
  DropMessages();
  state_ = State::kRejected;
  timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now());
}

void Upstream::Request::DropMessages() {
  has_all_messages_ = false;
  std::vector<std::string>().swap(messages_);
}

void Upstream::Request::OnTimer() {
  if (state_ == State::kWaiting) return SendOrWait();
  state_ = State::kOutside;
  handler_->OnEnd({base::RetryElsewhere()});  // may destroy this
}

void Upstream::Request::OnMessage(std::string_view message) {
  DropMessages();
  handler_->OnMessage(message);  // may destroy this
}

bool Upstream::Request::HasUntriedMember() const {
  return std::ranges::any_of(upstream_->members_, [this](const auto& member) {
    return member->IsConnectedAndNotIn(tried_);
  });
}

bool Upstream::Request::MaySendAgain(RequestEnd* end) {
  if (!has_all_messages_) return false;
  const absl::Status& status = end->status;
  const uint64_t sender = tried_.back();
  learners_.erase(sender);
  if (end->untouched || base::IsRetryElsewhere(status)) {
    // The member has not looked at it.
  } else if (IsFromLearner(status)) {
    learners_.insert(sender);
    const auto is_learner = [this](const auto& each) { return learners_.contains(each->number()); };
    if (std::ranges::all_of(upstream_->members_, is_learner)) return false;
  } else if (end->lost || base::IsApiError(status, base::ErrorId::kStopped)) {
    // The request itself may be what ends the members, so these tries are counted.
    if (!repeatable_ || ++losses_ >= std::max<size_t>(upstream_->endpoints(), 2)) return false;
  } else if (repeatable_ ? absl::IsUnavailable(status)
                         : IsRefusedForNoLeader(start_.method, status)) {
    // The others may have recovered while this member held the request.
    if (std::exchange(member_error_, status).ok()) tried_ = {sender};
  } else {
    return false;
  }
  if (HasUntriedMember()) return true;
  if (!end->lost) upstream_->WarnOfRefusals(status);
  if (member_error_.ok()) return true;
  *end = {member_error_};
  return false;
}

void Upstream::Request::OnEnd(RequestEnd end) {
  state_ = State::kOutside;
  if (!MaySendAgain(&end)) {
    DropMessages();
    return handler_->OnEnd(std::move(end));  // may destroy this
  }
  timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now() + resend_delay_);
  resend_delay_ = std::min(resend_delay_ * 2, kResendDelayMax);
  SendOrWait();
}

// --- all members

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

absl::Status Upstream::reachability() const {
  const bool reachable = std::ranges::any_of(members_, [](const auto& member) {
    return member->connecting() || member->link() != nullptr;
  });
  return reachable ? absl::OkStatus() : last_error_;
}

const Upstream::Member* Upstream::NextUntried(const std::vector<uint64_t>& tried) {
  for (size_t i = 0; i < members_.size(); ++i) {
    const Member* const member = members_[turn_++ % members_.size()].get();
    if (member->IsConnectedAndNotIn(tried)) return member;
  }
  return nullptr;
}

const Upstream::Member* Upstream::FirstConnected(const std::vector<uint64_t>& tried) const {
  for (const uint64_t number : tried) {
    for (const auto& member : members_) {
      if (member->number() == number && member->link() != nullptr) return member.get();
    }
  }
  return nullptr;
}

std::unique_ptr<Upstream::Request> Upstream::Start(RequestStart start, bool repeatable,
                                                   AnswerHandler* handler,
                                                   std::vector<uint64_t> tried) {
  std::unique_ptr<Request> request(new Request(this, std::move(start), repeatable, handler));
  request->tried_ = std::move(tried);
  request->SendOrWait();
  return request;
}

Upstream::Cancel Upstream::Ask(RequestStart start, std::string message, bool repeatable,
                               Answer answer) {
  auto asked = std::make_shared<Unary>(IsOfGoClient(start), std::move(answer));
  asked->Begin(asked, this, std::move(start), std::move(message), repeatable);
  return [asked] { asked->Cancel(); };
}

void Upstream::WarnOfRefusals(const absl::Status& last) {
  if (loop().now() - warned_of_refusals_at_ < kRefusalWarningInterval) return;
  warned_of_refusals_at_ = loop().now();
  ETCDD_LOG(kWarn, "no connected endpoint can serve a request; run etcddutl doctor on the members",
            {base::LogField(last)});
}

void Upstream::OnReady() {
  reported_full_ = false;
  // A request that is sent leaves the list, and changes no other.
  for (auto next = waiting_.begin(); next != waiting_.end();) (*next++)->SendOrWait();
}

}  // namespace etcdd::proxy
