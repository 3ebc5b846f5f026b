#include "server/net/tls/handshake_threads.h"

#include <iterator>
#include <utility>

#include "server/os/detached.h"

namespace etcdd::net {

class HandshakeThreads::Ticket {
 public:
  Ticket(HandshakeThreads* threads, base::Strand* loop, Place place)
      : threads_(threads), place_(place), inbox_(loop) {}
  ~Ticket() { threads_->Take(place_); }
  Ticket(const Ticket&) = delete;
  Ticket& operator=(const Ticket&) = delete;

  os::Inbox::Sender sender() const { return inbox_.sender(); }

 private:
  HandshakeThreads* const threads_;
  const Place place_;
  os::Inbox inbox_;
};

std::shared_ptr<void> HandshakeThreads::Run(base::Strand* loop, Step step) {
  const absl::MutexLock lock(&mu_);
  const Place place{!step.answered, step.accepted_at, ++steps_};
  auto ticket = std::make_shared<Ticket>(this, loop, place);
  queue_[place] = [step = std::move(step), send = ticket->sender()]() mutable {
    std::exchange(step.work, nullptr)();
    send(std::move(step.done));
  };
  pool_.executor(0)->Post([this] {
    if (base::Task next = TakeNext()) next();
  });
  return ticket;
}

base::Task HandshakeThreads::TakeNext() {
  const absl::MutexLock lock(&mu_);
  if (queue_.empty()) return nullptr;
  const auto first = queue_.begin();
  const auto last = std::prev(queue_.end());
  const absl::Duration span = last->first.accepted_at - first->first.accepted_at;
  const bool overloaded = first->first.unanswered && span > kHandshakeQueueTimeMax;
  return std::move(queue_.extract(overloaded ? last : first).mapped());
}

base::Task HandshakeThreads::Take(const Place& place) {
  const absl::MutexLock lock(&mu_);
  const auto node = queue_.extract(place);
  if (node.empty()) return nullptr;
  return std::move(node.mapped());
}

}  // namespace etcdd::net
