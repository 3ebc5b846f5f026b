#include "tests/sim/sim_network.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "raft/codec.h"
#include "server/base/check.h"
#include "tests/sim/peer_exchange.h"
#include "tests/sim/sim_member.h"

namespace etcdd::sim {

namespace {

constexpr absl::Duration kDialInterval = absl::Seconds(1);
constexpr absl::Duration kLate = absl::Milliseconds(100);
constexpr uint64_t kWakingMicrosecondsMax = 20'000;

}  // namespace

SimNetwork::SimNetwork(Scheduler* scheduler, SimStrand* world, Trace* trace, uint64_t seed)
    : scheduler_(scheduler), world_(world), trace_(trace), random_(base::NewSeededRandom(seed)) {}

SimNetwork::~SimNetwork() { ETCDD_CHECK(endpoints_.empty()); }

void SimNetwork::Cut(int from, int to, bool cut) {
  if (cut != IsCut(from, to)) ++changes_;
  if (cut) {
    cuts_.insert({from, to});
  } else if (cuts_.erase({from, to}) > 0) {
    restored_at_[{from, to}] = scheduler_->Now();
  }
}

void SimNetwork::RestoreAll() {
  for (const Link& link : std::set<Link>(cuts_)) Cut(link.first, link.second, false);
}

void SimNetwork::SetNameHangs(const SimMember& member, bool hangs) {
  if (hangs == NameHangs(member)) return;
  ++changes_;
  if (hangs) {
    name_hangs_since_[member.peer_urls().front()] = scheduler_->Now();
  } else {
    name_hangs_since_.erase(member.peer_urls().front());
  }
}

bool SimNetwork::NameHangs(const SimMember& member) const {
  return name_hangs_since_.contains(member.peer_urls().front());
}

bool SimNetwork::Resolves(const Endpoint& from, const std::vector<std::string>& urls) const {
  return std::ranges::none_of(urls, [&](const std::string& url) {
    const auto since = name_hangs_since_.find(url);
    return since != name_hangs_since_.end() && since->second <= from.started_;
  });
}

void SimNetwork::Misroute(const SimMember& member, const SimMember* to) {
  ++changes_;
  routes_[member.peer_urls().front()] = to;
}

void SimNetwork::RestoreRoutes() {
  if (!routes_.empty()) ++changes_;
  routes_.clear();
}

bool SimNetwork::IsMisrouted(const std::vector<std::string>& urls) const {
  return !urls.empty() && routes_.contains(urls.front());
}

SimNetwork::Endpoint* SimNetwork::Route(const std::vector<std::string>& urls) const {
  if (!IsMisrouted(urls)) return Find(urls);
  const SimMember* const to = routes_.at(urls.front());
  return to == nullptr ? nullptr : Find(to->peer_urls());
}

bool SimNetwork::Verifies(const Endpoint& from, const Endpoint& to, raft::NodeId id) {
  return membership::VerifyPeer(to.IdentityFor(from.id_), from.IdentityFor(id)).ok();
}

bool SimNetwork::SaysRemoved(const membership::PeerIdentity& from, const Endpoint& to) {
  return to.events_ != nullptr && to.events_->IsRemoved(from.member_id) &&
         membership::SharesRemovals(to.IdentityFor(from.member_id), from);
}

// From a web server, a member of another cluster, or one with the same ids and another history.
// 404 would end a lease, 410 a member, and 200 would confirm what has not happened.
server::PeerReply SimNetwork::ForeignAnswer(const membership::PeerIdentity& asker) {
  constexpr int kStatuses[] = {200, 404, 410};
  server::PeerReply reply{kStatuses[random_->Uniform(3)], "", ""};
  const uint64_t kind = random_->Uniform(asker.bootstrap.known() ? 3 : 2);
  if (kind == 1) reply.sender = {asker.cluster_id + 1, asker.to};
  if (kind == 2) {
    reply.sender = {asker.cluster_id, asker.to, asker.member_id, asker.bootstrap};
    reply.sender.bootstrap.value = ~asker.bootstrap.value;
  }
  trace_->Count("question answered by a foreign server");
  return reply;
}

void SimNetwork::Reset(int from, int to) {
  if (from == to || !endpoints_.contains(from) || !endpoints_.contains(to)) return;
  Endpoint* const witness = endpoints_[to];
  if (witness->pages_ == nullptr || !Connected(*endpoints_[from], *witness)) return;
  // The reset comes behind the last message; the refusal takes a round trip more.
  const absl::Duration refused_at = Arrival({from, to}) + 2 * Delay();
  witness->loop_->PostAt(refused_at,
                         [witness, id = endpoints_[from]->id_] { witness->events_->OnGone(id); });
}

std::unique_ptr<SimNetwork::Endpoint> SimNetwork::Attach(SimMember* member, SimStrand* loop,
                                                         SimStrand* blocking) {
  auto endpoint = std::make_unique<Endpoint>(this, member, loop, blocking);
  ETCDD_CHECK(endpoints_.emplace(member->index(), endpoint.get()).second);
  return endpoint;
}

// `from` dials the member `id`, and reaches `to`. Each end sees the other's identity header.
void SimNetwork::ShowIdentities(Endpoint* from, raft::NodeId id, Endpoint* to) {
  if (from->pages_ == nullptr) return;
  const membership::PeerIdentity caller = from->IdentityFor(id);
  const membership::PeerIdentity earlier = std::exchange(from->dialled_as_[id], caller);
  if (to == nullptr || to == from || to->pages_ == nullptr || !Connected(*from, *to) ||
      to->member_->paused() || to->member_->ending()) {
    return;
  }
  const membership::PeerIdentity callee = to->IdentityFor(caller.member_id);
  to->NoteRefused(callee, caller);
  from->NoteRefused(caller, callee);
  if (!membership::IsOfOtherHistory(callee, caller)) to->NoteAccepted(caller);
  // The previous request may have been under way until now.
  if (earlier.member_id == 0) return;
  to->NoteRefused(callee, earlier);
  from->NoteRefused(earlier, callee);
}

// A server tries to connect to the others all the time, also when it has nothing to say; one that
// was removed hears of it so.
void SimNetwork::Dial(Endpoint* endpoint) {
  endpoint->loop_->PostAfter(kDialInterval, [this, endpoint] {
    for (const auto& [id, urls] : endpoint->peers_) {
      if (Resolves(*endpoint, urls)) ShowIdentities(endpoint, id, Route(urls));
    }
    for (const auto& [index, other] : endpoints_) {
      if (other == endpoint || other->pages_ == nullptr || !Connected(*endpoint, *other)) continue;
      // Two members that have each failed over do not dial each other.
      if (endpoint->events_->IsRemoved(other->id_) || other->member_->paused()) continue;
      if (!SaysRemoved(endpoint->IdentityFor(other->id_), *other)) continue;
      return endpoint->events_->OnRemovedByOthers();
    }
    Dial(endpoint);
  });
}

uint64_t SimNetwork::CallingCluster(const Endpoint& endpoint) const {
  for (const auto& [index, other] : endpoints_) {
    if (other->pages_ == nullptr || IsCut(index, endpoint.index())) continue;
    for (const auto& [id, urls] : other->peers_) {
      if (!Resolves(*other, urls) || Route(urls) != &endpoint) continue;
      return other->IdentityFor(id).cluster_id;
    }
  }
  return 0;
}

std::optional<bool> SimNetwork::Listens(const Endpoint& from,
                                        const std::vector<std::string>& urls) const {
  const Endpoint* const to = Route(urls);
  if (!Resolves(from, urls) || (to != nullptr && !Connected(from, *to))) return std::nullopt;
  return to != nullptr;
}

SimNetwork::Endpoint* SimNetwork::Find(const std::vector<std::string>& urls) const {
  for (const auto& [index, endpoint] : endpoints_) {
    const auto& own = endpoint->member_->peer_urls();
    for (const std::string& url : urls) {
      if (std::find(own.begin(), own.end(), url) != own.end()) return endpoint;
    }
  }
  return nullptr;
}

absl::Duration SimNetwork::Jitter() {
  const absl::Duration span = weather_.delay_max - weather_.delay_min;
  return weather_.delay_min +
         absl::Nanoseconds(
             random_->Uniform(static_cast<uint64_t>(absl::ToInt64Nanoseconds(span)) + 1));
}

absl::Duration SimNetwork::Arrival(const Link& link) {
  absl::Duration arrival = scheduler_->Now() + Delay();
  if (weather_.in_order) arrival = std::max(arrival, last_arrival_[link]);
  last_arrival_[link] = arrival;
  return arrival;
}

bool SimNetwork::Connected(const Endpoint& a, const Endpoint& b) const {
  return !IsCut(a.index(), b.index()) && !IsCut(b.index(), a.index());
}

std::optional<absl::Duration> SimNetwork::ConnectedSince(const Endpoint& a,
                                                         const Endpoint& b) const {
  if (b.pages_ == nullptr || !Connected(a, b)) return std::nullopt;
  absl::Duration since = std::max(a.serves_since_, b.serves_since_);
  const int from = a.index();
  const int to = b.index();
  for (const Link& link : {Link{from, to}, Link{to, from}}) {
    const auto restored = restored_at_.find(link);
    if (restored != restored_at_.end()) since = std::max(since, restored->second);
  }
  return since;
}

void SimNetwork::Send(Endpoint* from, const std::vector<std::string>& urls,
                      raft::Message message) {
  Endpoint* const to = IsMisrouted(from->member_->peer_urls()) ? Route(urls) : Find(urls);
  const int sender = from->index();
  const membership::PeerIdentity identity = from->IdentityFor(message.to);
  // A message takes the stream that its receiver has dialled, or a connection of its sender.
  if (to == nullptr || to->events_ == nullptr || IsCut(sender, to->index()) ||
      (!Resolves(*from, urls) && !Resolves(*to, from->member_->peer_urls()))) {
    trace_->Count("message into nothing");
    // The sender's connection breaks sooner or later.
    if (Chance(250)) {
      from->loop_->PostAfter(Delay(),
                             [from, id = message.to] { from->events_->OnUnreachable(id); });
    }
    return;
  }
  if (Chance(weather_.lost_per_mille)) {
    trace_->Count("message lost");
    return;
  }
  std::string bytes;
  raft::AppendEncoded(message, &bytes);
  const Link link{sender, to->index()};
  const uint32_t doubled_per_mille = message.type != raft::MessageType::kProp
                                         ? weather_.doubled_per_mille
                                         : (doubles_proposals_ ? 200 : 0);
  const int copies = Chance(doubled_per_mille) ? 2 : 1;
  if (copies == 2) trace_->Count("message doubled");
  for (int i = 0; i < copies; ++i) {
    const absl::Duration arrival = Arrival(link);
    to->loop_->PostAt(arrival, [this, sender, identity, to, bytes, arrival] {
      if (scheduler_->Now() - arrival < kLate) return Deliver(sender, identity, to, bytes);
      // The process slept. Whose socket it reads first when it wakes is open.
      const absl::Duration wait = absl::Microseconds(random_->Uniform(kWakingMicrosecondsMax));
      to->loop_->PostAfter(
          wait, [this, sender, identity, to, bytes] { Deliver(sender, identity, to, bytes); });
    });
  }
}

void SimNetwork::Deliver(int from, const membership::PeerIdentity& identity, Endpoint* to,
                         const std::string& bytes) {
  if (IsCut(from, to->index())) return;
  auto message = raft::DecodeMessage(bytes);
  ETCDD_CHECK_MSG(message.ok(), std::string(message.status().message()));
  if (SaysRemoved(identity, *to)) return TellRemoved(from, identity.member_id);
  if (to->events_->IsRemoved(message->from)) return;
  if (!membership::VerifyPeer(to->IdentityFor(identity.member_id), identity).ok()) {
    return trace_->Count("message refused by the wrong member");
  }
  // A connection tells whose it is (header X-PeerURLs): a member that knows nobody yet can answer.
  const auto sender = endpoints_.find(from);
  if (sender != endpoints_.end()) {
    to->AddRemote(message->from, sender->second->member_->peer_urls());
  }
  to->events_->OnMessage(*std::move(message));
}

// The answer 410 to a message.
void SimNetwork::TellRemoved(int sender, raft::NodeId id) {
  const auto found = endpoints_.find(sender);
  if (found == endpoints_.end()) return;
  Endpoint* const endpoint = found->second;
  // Not one that only passed the message on, or that lives there now.
  if (endpoint->id_ != id) return;
  endpoint->loop_->PostAfter(Delay(), [endpoint] { endpoint->events_->OnRemovedByOthers(); });
}

// --- One end -------------------------------------------------------------------------------------

SimNetwork::Endpoint::Endpoint(SimNetwork* network, SimMember* member, SimStrand* loop,
                               SimStrand* blocking)
    : network_(network),
      member_(member),
      loop_(loop),
      blocking_(blocking),
      number_(++network->attached_),
      started_(network->scheduler_->Now()) {}

int SimNetwork::Endpoint::index() const { return member_->index(); }

void SimNetwork::Endpoint::Receive(raft::NodeId id, consensus::TransportEvents* events) {
  id_ = id;
  events_ = events;
}

void SimNetwork::Endpoint::Serve(const http::PeerPages* pages) {
  pages_ = pages;
  serves_since_ = network_->scheduler_->Now();
  network_->Dial(this);
}

const std::vector<std::string>* SimNetwork::Endpoint::UrlsOf(raft::NodeId id) const {
  for (const auto* known : {&peers_, &remotes_}) {
    const auto found = known->find(id);
    if (found != known->end()) return &found->second;
  }
  return nullptr;
}

void SimNetwork::Endpoint::Send(raft::Message message) {
  if (const auto* urls = UrlsOf(message.to)) network_->Send(this, *urls, std::move(message));
}

void SimNetwork::Endpoint::SendSnapshot(raft::Message message,
                                        std::unique_ptr<consensus::ImageSource> image) {
  static const std::vector<std::string> kNowhere;
  const auto* urls = UrlsOf(message.to);
  network_->StartTransfer(this, urls == nullptr ? kNowhere : *urls, std::move(message),
                          std::move(image));
}

void SimNetwork::Endpoint::AddPeer(raft::NodeId id, std::vector<std::string> urls) {
  peers_.emplace(id, std::move(urls));
  remotes_.erase(id);
}

void SimNetwork::Endpoint::UpdatePeer(raft::NodeId id, std::vector<std::string> urls) {
  peers_[id] = std::move(urls);
}

void SimNetwork::Endpoint::RemovePeer(raft::NodeId id) { peers_.erase(id); }

void SimNetwork::Endpoint::AddRemote(raft::NodeId id, std::vector<std::string> urls) {
  remotes_.emplace(id, std::move(urls));
}

std::optional<absl::Duration> SimNetwork::Endpoint::ActiveSince(raft::NodeId id) const {
  const auto* urls = UrlsOf(id);
  const Endpoint* const other = urls == nullptr ? nullptr : network_->Find(*urls);
  if (other == nullptr || other->id_ != id || !Verifies(*this, *other, id)) return std::nullopt;
  const auto since = network_->ConnectedSince(*this, *other);
  if (!since) return std::nullopt;
  return member_->clock().Monotonic() - (network_->scheduler_->Now() - *since);
}

void SimNetwork::Endpoint::Ask(std::vector<std::string> urls, server::PeerRequest request,
                               absl::Duration timeout, Done done) {
  network_->Ask(this, urls, std::move(request), timeout, std::move(done));
}

// --- Questions -----------------------------------------------------------------------------------

void SimNetwork::Ask(Endpoint* from, const std::vector<std::string>& urls,
                     server::PeerRequest request, absl::Duration timeout,
                     server::PeerClient::Done done) {
  // Answered once: by the other member or by the time.
  auto waiting = std::make_shared<server::PeerClient::Done>(std::move(done));
  const membership::PeerIdentity caller = from->IdentityFor(request);
  auto finish = [waiting, caller](absl::StatusOr<server::PeerReply> reply) {
    if (reply.ok() && caller.cluster_id != 0 &&
        (reply->status != 503 || reply->sender.member_id != 0)) {
      const absl::Status verified = membership::VerifyAnswer(caller, reply->sender, reply->status);
      if (!verified.ok()) reply = verified;
    }
    if (*waiting) std::exchange(*waiting, nullptr)(std::move(reply));
  };
  from->loop_->PostAfter(timeout, [finish] { finish(absl::UnavailableError("no answer")); });
  if (!Resolves(*from, urls)) return trace_->Count("question waits for a name");
  Endpoint* const to = Route(urls);
  if (to == nullptr && IsMisrouted(urls)) {
    from->loop_->PostAfter(Delay(), [finish, reply = ForeignAnswer(caller)] { finish(reply); });
    return;
  }
  if (to == nullptr) {
    from->loop_->PostAfter(Delay(), [finish] { finish(absl::UnavailableError("refused")); });
    return;
  }
  const int here = from->index();
  const int there = to->index();
  to->loop_->PostAt(
      Arrival({here, there}) +
          (from->answered_by_.contains(to->number_) ? absl::ZeroDuration() : Handshake()),
      [this, to, here, there, request = std::move(request), finish, waiting, caller,
       asker = from->number_] {
        if (IsCut(here, there)) return;
        membership::PeerIdentity own = to->IdentityFor(caller.member_id);
        if (to->pages_ == nullptr) own.activity = to->activity_;
        auto answer = [=, this](server::PeerReply reply) {
          reply.sender = own;
          const auto back = endpoints_.find(here);
          if (back == endpoints_.end() || back->second->number_ != asker) return;
          if (IsCut(there, here) || to->member_->ending()) return;
          back->second->loop_->PostAfter(Delay(), [finish, waiting, asking = back->second,
                                                   asked = to->number_, reply = std::move(reply)] {
            if (*waiting) asking->answered_by_.insert(asked);
            finish(reply);
          });
        };
        if (to->pages_ == nullptr) return answer({503, to->refusal_, ""});
        for (const auto& [name, value] : request.headers) {
          if (name != membership::kPeerIdentityHeader) continue;
          const membership::PeerIdentity told = *membership::ParsePeerIdentity(value);
          to->NoteRefused(to->IdentityFor(told.member_id), told);
        }
        if (caller.cluster_id != 0 && !membership::VerifyPeer(own, caller).ok()) {
          trace_->Count("question refused by the wrong member");
          return answer({SaysRemoved(caller, *to) ? membership::kHttpRemoved : 412, "", ""});
        }
        ServePeer(*to->pages_, request, std::move(answer));
      });
}

}  // namespace etcdd::sim
