#include "server/net/push_queue.h"

#include <optional>

#include "server/net/limits.h"
#include "server/net/time_slice.h"

namespace etcdd::net {
namespace {

// Between two looks at the clock.
constexpr int kClientsPerLook = 16;
constexpr size_t kBytesPerLook = 256 << 10;

}  // namespace

void PushQueue::Add(Client* client) {
  if (client->waiting_) return;
  if (front_ == nullptr) loop_->Last(this);
  client->waiting_ = true;
  client->previous_ = back_;
  client->next_ = nullptr;
  (back_ != nullptr ? back_->next_ : front_) = client;
  back_ = client;
}

void PushQueue::Remove(Client* client) {
  if (!client->waiting_) return;
  client->waiting_ = false;
  (client->previous_ != nullptr ? client->previous_->next_ : front_) = client->next_;
  (client->next_ != nullptr ? client->next_->previous_ : back_) = client->previous_;
}

void PushQueue::OnTurn() {
  std::optional<TimeSlice> slice;  // a few need no clock
  int clients = 0;
  size_t bytes = 0;
  while (front_ != nullptr) {
    Client* const client = front_;
    Remove(client);
    bytes += client->WritePushes();
    if (++clients < kClientsPerLook && bytes < kBytesPerLook) continue;
    clients = 0;
    bytes = 0;
    if (!slice) slice.emplace(loop_->clock(), kPushesPerTurnMax);
    if (slice->IsOver() && front_ != nullptr) return loop_->Last(this);
  }
}

}  // namespace etcdd::net
