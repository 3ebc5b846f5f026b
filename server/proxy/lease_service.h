#pragma once

// Proxies lease keepalives. Clients with equal metadata (caller.h) share one stream to a member.
// Each is sent at once, because the TTL restarts on arrival at the leader. Replies keep that order.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string_view>

#include "server/proxy/caller.h"
#include "server/proxy/upstream.h"
#include "server/rpc/call.h"

namespace etcdd::proxy {

// A client's stream fails if it has more unanswered keepalives than this.
inline constexpr size_t kWaitingRenewalsMax = 100'000;
// If more unanswered keepalives than this, and more than half of all, belong to clients that have
// left, the remaining ones are sent again on a new stream.
inline constexpr size_t kAbandonedRenewalsMax = 10'000;

// A client's stream.
class KeepAliveSession;

// One stream at a member.
class JoinedRenewals final : private AnswerHandler {
 public:
  // `upstream` must outlive it.
  JoinedRenewals(Upstream* upstream, RequestStart start)
      : upstream_(upstream), start_(std::move(start)) {}

  void AddClient(KeepAliveSession* client) { clients_.insert(client); }
  void RemoveClient(KeepAliveSession* client);
  bool unused() const { return clients_.empty(); }

  // Leads to one call of OnRenewed, or to OnFailed for all of the client; not from within this one.
  void Renew(KeepAliveSession* client, int64_t lease);

 private:
  void TellIfNoMember();
  void OnMessage(std::string_view message) override;
  void OnEnd(RequestEnd end) override;

  struct PendingRenewal {
    KeepAliveSession* client;  // null: it has gone
    int64_t lease;
  };

  Upstream* const upstream_;
  const RequestStart start_;
  std::unique_ptr<Upstream::Request> request_;  // null while there is nothing to renew
  bool answered_ = false;                       // the member has answered on this stream
  std::deque<PendingRenewal> pending_;          // in the order of the answers to come
  std::set<KeepAliveSession*> clients_;
};

class LeaseService {
 public:
  explicit LeaseService(Upstream* upstream) : upstream_(upstream) {}
  void DispatchKeepAlive(std::shared_ptr<rpc::Stream> stream);

 private:
  friend class KeepAliveSession;

  Upstream* const upstream_;
  std::map<Metadata, std::unique_ptr<JoinedRenewals>> joined_;
};

}  // namespace etcdd::proxy
