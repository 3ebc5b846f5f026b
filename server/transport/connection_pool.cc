#include "server/transport/connection_pool.h"

#include <algorithm>
#include <utility>

#include "server/base/check.h"

namespace etcdd::transport {

ConnectionPool::ConnectionPool(net::Dialer* dialer, net::DialTarget target)
    : dialer_(dialer), target_(std::move(target)), timer_([this] { Serve(); }) {}

void ConnectionPool::Borrow(std::weak_ptr<Borrower> borrower, Wanted wanted) {
  waiters_.push_back({std::move(borrower), wanted});
  Serve();
}

void ConnectionPool::GiveBack(const std::shared_ptr<net::Http1Client>& client) {
  const auto found = std::ranges::find(connections_, client, &Connection::client);
  ETCDD_CHECK(found != connections_.end());
  // etcd does not say which member it is. So its name is resolved again from time to time.
  const bool may_be_stale = found->peer.cluster_id != 0 && found->peer.member_id == 0 &&
                            now() - found->made >= kPoolIdleMax;
  if (!client->idle() || may_be_stale) client->Close();
  found->idle_since = now();
  Serve();
}

membership::PeerIdentity& ConnectionPool::PeerOf(const std::shared_ptr<net::Http1Client>& client) {
  const auto found = std::ranges::find(connections_, client, &Connection::client);
  ETCDD_CHECK(found != connections_.end());
  return found->peer;
}

void ConnectionPool::CloseIdle() {
  std::erase_if(connections_, [](const Connection& each) { return !each.is_lent(); });
}

std::shared_ptr<net::Http1Client> ConnectionPool::Take(Wanted wanted) {
  // The oldest one, so that those of a burst expire.
  const auto idle = std::ranges::find_if_not(connections_, &Connection::is_lent);
  if (idle != connections_.end() && wanted == Wanted::kAny) {
    idle->idle_since = absl::InfiniteDuration();
    return idle->client;
  }
  if (idle != connections_.end()) {
    connections_.erase(idle);  // a new one takes its place
  } else {
    const auto young = std::ranges::count_if(connections_, [this](const Connection& each) {
      return now() - each.made < kPoolConnectionNewFor;
    });
    if (connections_.size() >= kPoolConnectionsMax) return nullptr;
    if (static_cast<size_t>(young) >= kPoolNewConnectionsMax) return nullptr;
  }
  net::Http1Client::Options options;
  options.dialer = dialer_;
  options.target = target_;
  options.idle_wait_max = absl::InfiniteDuration();  // borrowers have deadlines of their own
  auto client = net::Http1Client::New(std::move(options));
  connections_.push_back({client, now(), absl::InfiniteDuration()});
  return client;
}

void ConnectionPool::Serve() {
  std::erase_if(connections_, [this](const Connection& each) {
    return !each.is_lent() &&
           (!each.client->connected() || now() - each.idle_since >= kPoolIdleMax);
  });
  while (!waiters_.empty()) {
    const std::shared_ptr<Borrower> borrower = waiters_.front().borrower.lock();
    std::shared_ptr<net::Http1Client> client;
    if (borrower != nullptr) {
      client = Take(waiters_.front().wanted);
      if (client == nullptr) break;
    }
    waiters_.pop_front();
    if (borrower != nullptr) borrower->OnConnection(std::move(client));
  }
  absl::Duration next = absl::InfiniteDuration();
  for (const Connection& each : connections_) {
    next = std::min(next, each.idle_since + kPoolIdleMax);
    const absl::Duration grown_up = each.made + kPoolConnectionNewFor;
    if (!waiters_.empty() && grown_up > now()) next = std::min(next, grown_up);
  }
  if (next != absl::InfiniteDuration()) timer_.Schedule(&dialer_->loop().timers(), next);
}

}  // namespace etcdd::transport
