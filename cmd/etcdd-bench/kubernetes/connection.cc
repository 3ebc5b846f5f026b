#include "cmd/etcdd-bench/kubernetes/connection.h"

#include <algorithm>
#include <utility>

#include "server/net/tls/tls_stream.h"

namespace etcdd::bench::kubernetes {
namespace {

constexpr uint64_t kTick_ns = 5'000'000;
// The pause of a request doubles with each refusal, or repetitions would bury a slow store.
constexpr uint32_t kPauseDoublingsMax = 5;
constexpr absl::Duration kDialWaitMax = absl::Seconds(2);

// etcd reports a dropped proposal and some timeouts as Unknown.
bool IsWorthRepeating(const absl::Status& status) {
  return absl::IsUnavailable(status) || absl::IsResourceExhausted(status) ||
         absl::IsDeadlineExceeded(status) || absl::IsCancelled(status) || absl::IsUnknown(status);
}

}  // namespace

void Network::RunTick() {
  uint64_t now_ns = MonotonicNow();
  const uint64_t end_ns = now_ns - now_ns % kTick_ns + kTick_ns;
  for (; now_ns < end_ns; now_ns = MonotonicNow()) loop.RunTurn(absl::Nanoseconds(end_ns - now_ns));
}

Connection::Connection(Network* network, size_t first_member)
    : network_(network), member_(first_member % network->members.size()) {}

void Connection::Tick(uint64_t now_ns) {
  if (now_ns >= dial_ns_) Dial();
  while (link() != nullptr && !waiting_calls_.empty() && waiting_calls_.begin()->first <= now_ns) {
    Send(waiting_calls_.extract(waiting_calls_.begin()).mapped());
  }
}

net::GrpcLink* Connection::link() const {
  return link_ != nullptr && link_->ready() ? link_ : nullptr;
}

void Connection::Ask(Method method, std::string request, Done done) {
  if (idle_calls_.empty()) idle_calls_.push_back(&calls_.emplace_back());
  Call* const call = idle_calls_.back();
  idle_calls_.pop_back();
  call->connection = this;
  call->method = method;
  call->request = std::move(request);
  call->done = std::move(done);
  call->repetitions = 0;
  if (link() != nullptr) return Send(call);
  waiting_calls_.emplace(0, call);
}

void Connection::Call::OnMessage(std::string_view message) {
  connection->network_->failure.Update(
      done == nullptr ? absl::DataLossError("a request has two replies")
                      : std::exchange(done, nullptr)({absl::OkStatus(), message, repetitions > 0}));
}

void Connection::Call::OnEnd(net::RequestEnd end) {
  Network& network = *connection->network_;
  if (done != nullptr && IsWorthRepeating(end.status)) {
    ++network.repeated_requests;
    network.last_refusal = std::move(end.status);
    const uint64_t pause_ns = kRetryPause_ns << std::min(repetitions++, kPauseDoublingsMax);
    connection->waiting_calls_.emplace(MonotonicNow() + pause_ns, this);
    return;
  }
  if (done != nullptr) {
    network.failure.Update(end.status.ok()
                               ? absl::DataLossError("a request has no reply")
                               : std::exchange(done, nullptr)({end.status, {}, repetitions > 0}));
  }
  connection->idle_calls_.push_back(this);
}

void Connection::Dial() {
  dial_ns_ = UINT64_MAX;
  const net::DialTarget& target = network_->members[member_];
  attempt_ = network_->dialer.Dial(target, kDialWaitMax, [this, &target](auto stream) {
    if (!stream.ok()) return MoveOn(stream.status());
    net::GrpcLink::Options options;
    options.authority = target.authority;
    options.tls = target.tls;
    options.reply_window_bytes = INT32_MAX;
    options.replies_window_bytes = INT32_MAX;
    net::GrpcLink::Owner* const owner = this;
    links_.push_back(std::make_unique<net::GrpcLink>(
        &network_->loop, &network_->dialer.receive_buffer(), owner, *std::move(stream), options));
    link_ = links_.back().get();
  });
}

void Connection::MoveOn(const absl::Status& why) {
  network_->last_refusal = why;
  link_ = nullptr;
  member_ = (member_ + 1) % network_->members.size();
  dial_ns_ = MonotonicNow() + kRetryPause_ns;
}

void Connection::Send(Call* call) {
  net::GrpcLink* const link = link_;
  const int32_t id = link->Open(network_->starts[call->method], call);
  link->Send(id, {}, call->request);
  link->CloseSend(id);
}

void Connection::OnLinkClosing(net::GrpcLink* link, const absl::Status& why, bool /*over*/) {
  if (link == link_) MoveOn(why);
}

}  // namespace etcdd::bench::kubernetes
