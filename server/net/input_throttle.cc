#include "server/net/input_throttle.h"

#include <algorithm>
#include <utility>

#include "server/net/limits.h"

namespace etcdd::net {
namespace {

// More at a time would not make requests whole faster.
constexpr int64_t kTurnsMax = 64;

}  // namespace

InputThrottle::InputThrottle(EventLoop* loop, const base::ClientMemory* memory)
    : loop_(loop), memory_(memory), timer_([this] { Look(); }) {}

void InputThrottle::Wait(Client* client) {
  if (std::exchange(client->waits_, true)) return;
  waiting_.push_back(client);
  client->waits_since_ = std::min(client->waits_since_, loop_->now());
  if (!timer_.scheduled()) timer_.Schedule(&loop_->timers(), loop_->now() + kInputThrottleInterval);
}

void InputThrottle::Remove(Client* client) {
  if (client->has_turn_) EndTurn(client);
  if (!std::exchange(client->waits_, false)) return;
  waiting_.erase(std::find(waiting_.begin(), waiting_.end(), client));
}

bool InputThrottle::HasTurn(Requests requests, Client* client) {
  if (memory_->unanswered.bytes() >= memory_->requests_bytes_max / 4) return false;
  if (!client->has_turn_ && !BeginTurn(requests, client)) return false;
  client->turn_ends_ = loop_->now() + kInputThrottleIdleMax;
  client->arrivals_ = memory_->arrivals;
  return true;
}

bool InputThrottle::BeginTurn(Requests requests, Client* client) {
  const absl::Duration now = loop_->now();
  // The others come when those with half a request do not use their turns: their clients may have
  // stopped sending.
  if (requests != Requests::kArriving && now < last_turn_ + kInputThrottleIdleMax) return false;
  const int64_t room = memory_->requests_bytes_max / 16 / int64_t{kReceiveBufferBytes};
  if (turns_.size() >= static_cast<size_t>(std::clamp<int64_t>(room, 1, kTurnsMax))) {
    const auto over = std::find_if(turns_.begin(), turns_.end(), [now](const Client* other) {
      return now >= std::min(other->turn_ends_, other->turn_began_ + kInputThrottleSlice);
    });
    if (over == turns_.end()) return false;
    EndTurn(*over);
  }
  if (requests == Requests::kArriving) last_turn_ = now;
  client->has_turn_ = true;
  client->turn_began_ = now;
  turns_.push_back(client);
  return true;
}

void InputThrottle::EndTurn(Client* client) {
  client->has_turn_ = false;
  turns_.erase(std::find(turns_.begin(), turns_.end(), client));
  if (!waiting_.empty()) timer_.Schedule(&loop_->timers(), loop_->now());
}

// Those who are not let in this time line up again, in the same order.
void InputThrottle::Look() {
  for (Client* client : std::exchange(waiting_, {})) {
    client->waits_ = false;
    client->may_read_ = loop_->now() - client->waits_since_ >= kInputThrottleWaitMax;
    client->OnInputThrottle();
  }
}

}  // namespace etcdd::net
