#include "server/net/input_throttle.h"

#include <algorithm>
#include <utility>

#include "server/net/limits.h"

namespace etcdd::net {
namespace {

using Turn = base::MemoryQueue::Turn;

// More at a time would not make requests whole faster.
constexpr int64_t kTurnsMax = 64;

}  // namespace

InputThrottle::LongRequest::LongRequest(InputThrottle* throttle, base::MemoryOwner* owner,
                                        size_t missing, absl::AnyInvocable<void(size_t)> on_fed)
    : throttle_(throttle) {
  auto turn = [this, tell = std::move(on_fed)](auto permit) mutable {
    const auto bytes = static_cast<size_t>(permit_.emplace(*std::move(permit)).reserved.bytes());
    SetMissing(bytes);
    tell(bytes);
  };
  place_ =
      throttle->long_requests_.Add({missing, std::move(turn), base::MemoryOwner::Share(owner)});
  // Other sessions hear of their turn from the timer, and never while this one reads.
  if (throttle->long_requests_.waiting() == 1) throttle->Feed();
}

InputThrottle::LongRequest::~LongRequest() {
  if (!fed()) throttle_->long_requests_.Remove(place_);
  throttle_->LookAfter(absl::ZeroDuration());
}

void InputThrottle::LongRequest::SetMissing(size_t missing) {
  if (!fed()) {
    place_->bytes = missing;
    return;
  }
  permit_->reserved.Set(missing);
  silence_.Schedule(&throttle_->loop_->timers(), throttle_->loop_->now() + kLongRequestSilence);
}

void InputThrottle::Feed() {
  long_requests_.LetIn([this](const base::MemoryQueue::Waiter& next) {
    const int64_t most = memory_->RequestWindow();
    const int64_t unanswered = memory_->unanswered.bytes();
    const auto fed = static_cast<int64_t>(long_requests_.bytes());
    const bool has_many = next.owner != nullptr && next.owner->long_requests >= kLongRequestsMin;
    if (has_many && unanswered + fed >= kBusyRequestBytes) return Turn::kSkipOwner;
    // One that is longer than all may be together has its turn as well.
    const bool fits = std::cmp_less_equal(next.bytes, most - memory_->requests() - fed);
    return fits || (fed == 0 && unanswered < most) ? Turn::kGrant : Turn::kAllWait;
  });
  if (!timer_.scheduled()) LookAfter(kInputThrottleInterval);
}

void InputThrottle::LookAfter(absl::Duration delay) {
  if (waiting() > 0) timer_.Schedule(&loop_->timers(), loop_->now() + delay);
}

void InputThrottle::Wait(Client* client) {
  if (std::exchange(client->waits_, true)) return;
  waiting_.push_back(client);
  client->waits_since_ = std::min(client->waits_since_, loop_->now());
  if (!timer_.scheduled()) LookAfter(kInputThrottleInterval);
}

void InputThrottle::Remove(Client* client) {
  if (client->has_turn_) EndTurn(client);
  if (std::exchange(client->waits_, false)) std::erase(waiting_, client);
}

bool InputThrottle::HasTurn(Requests requests, Client* client) {
  if (memory_->unanswered.bytes() >= memory_->RequestWindow() / 4) return false;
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
  const int64_t room = memory_->RequestWindow() / 16 / int64_t{kReceiveBufferBytes};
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
  LookAfter(absl::ZeroDuration());
}

// Those who are not let in this time line up again, in the same order.
void InputThrottle::Look() {
  Feed();
  for (Client* client : std::exchange(waiting_, {})) {
    client->waits_ = false;
    client->OnInputThrottle();
  }
}

}  // namespace etcdd::net
