#pragma once

// The network between the simulated members: messages that are late, lost, doubled and overtaken;
// members that are far apart; links that are cut in one or both directions; names that hang or lead
// to somebody else; images that travel in pieces and break off; and questions over peer URLs.
// Messages are encoded and decoded on the way, as on a wire.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/random.h"
#include "server/consensus/transport.h"
#include "server/http/peer_pages.h"
#include "server/membership/peer_client.h"
#include "tests/sim/scheduler.h"
#include "tests/sim/trace.h"

namespace etcdd::sim {

class SimMember;

// How bad the network is; the same for all links that are not cut.
struct Weather {
  absl::Duration delay_min = absl::Microseconds(50);
  absl::Duration delay_max = absl::Milliseconds(2);
  uint32_t lost_per_mille = 0;
  uint32_t doubled_per_mille = 0;
  bool in_order = true;  // per link, as on one TCP connection
  // One piece of an image in so many breaks the transfer off; 0: none.
  uint32_t image_breaks_one_in = 0;
  // One piece in so many is damaged on the way; 0: none.
  uint32_t image_damaged_one_in = 0;

  bool operator==(const Weather&) const = default;
};

class SimNetwork {
 public:
  // Everything outlives the network; members are attached and detached.
  SimNetwork(Scheduler* scheduler, SimStrand* world, Trace* trace, uint64_t seed);
  ~SimNetwork();

  void set_weather(const Weather& weather) {
    if (std::exchange(weather_, weather) != weather) ++changes_;
  }
  bool calm() const { return weather_ == Weather() && routes_.empty(); }
  // Between any two machines, on top of the weather. A new connection takes two more.
  void set_round_trip(absl::Duration round_trip) { round_trip_ = round_trip; }
  // Look-ups of the machine's name get no answer. Processes that ran before still have its address.
  void SetNameHangs(const SimMember& member, bool hangs);
  bool NameHangs(const SimMember& member) const;
  // The URLs of `member` lead to the machine `to`; null: to a server outside of the cluster, which
  // gives the most harmful answer that it can. Raft's messages to the member still arrive on the
  // streams that it has dialled itself.
  void Misroute(const SimMember& member, const SimMember* to);
  void RestoreRoutes();
  // Counts the changes of weather, cuts and names.
  uint64_t changes() const { return changes_; }
  // Doubles many of the forwarded proposals. A transport on TCP that never sends anything twice
  // does not, and neither raft nor etcd is safe from it: for tests that want a promise broken.
  void set_doubles_proposals(bool doubles) { doubles_proposals_ = doubles; }
  // Cuts or restores one direction between two machines.
  void Cut(int from, int to, bool cut);
  bool IsCut(int from, int to) const { return cuts_.contains({from, to}); }
  void RestoreAll();
  // The connections of machine `from` to machine `to` are reset, and a new one is refused.
  void Reset(int from, int to);

  // One process on the network.
  class Endpoint;
  // `member` listens. What arrives runs on `loop`; images are pulled and written on `blocking`.
  // Both live until Detach.
  std::unique_ptr<Endpoint> Attach(SimMember* member, SimStrand* loop, SimStrand* blocking);
  void Detach(Endpoint* endpoint);
  // The cluster of a server that lists the URLs of `endpoint` and reaches them; 0: there is none.
  uint64_t CallingCluster(const Endpoint& endpoint) const;
  // Whether a process listens at `urls`; nullopt: `from` does not reach that machine.
  std::optional<bool> Listens(const Endpoint& from, const std::vector<std::string>& urls) const;

 private:
  friend class Endpoint;
  struct Transfer;
  using Link = std::pair<int, int>;

  void Dial(Endpoint* endpoint);
  void ShowIdentities(Endpoint* from, raft::NodeId id, Endpoint* to);
  Endpoint* Find(const std::vector<std::string>& urls) const;
  // Where a new connection leads; null: to no member.
  Endpoint* Route(const std::vector<std::string>& urls) const;
  bool IsMisrouted(const std::vector<std::string>& urls) const;
  // Whether `to` takes what `from` sends to the member `id`.
  static bool Verifies(const Endpoint& from, const Endpoint& to, raft::NodeId id);
  // Whether `to` tells `from` that it was removed.
  static bool SaysRemoved(const membership::PeerIdentity& from, const Endpoint& to);
  server::PeerReply ForeignAnswer(const membership::PeerIdentity& asker);
  // Whether `from` has an address for these URLs.
  bool Resolves(const Endpoint& from, const std::vector<std::string>& urls) const;
  // What the weather adds to each way.
  absl::Duration Jitter();
  absl::Duration Delay() { return round_trip_ / 2 + Jitter(); }
  // TCP and TLS.
  absl::Duration Handshake() const { return 2 * round_trip_; }
  // When something sent now over the link arrives.
  absl::Duration Arrival(const Link& link);
  bool Chance(uint32_t per_mille) { return random_->Uniform(1000) < per_mille; }
  bool OneIn(uint32_t count) { return count > 0 && random_->Uniform(count) == 0; }
  bool Connected(const Endpoint& a, const Endpoint& b) const;
  std::optional<absl::Duration> ConnectedSince(const Endpoint& a, const Endpoint& b) const;

  void Send(Endpoint* from, const std::vector<std::string>& urls, raft::Message message);
  void Deliver(int from, const membership::PeerIdentity& identity, Endpoint* to,
               const std::string& bytes);
  void TellRemoved(int sender, raft::NodeId id);

  void StartTransfer(Endpoint* from, const std::vector<std::string>& urls, raft::Message message,
                     std::unique_ptr<consensus::ImageSource> image);
  void BeginImage(const std::shared_ptr<Transfer>& transfer);
  void PullPiece(const std::shared_ptr<Transfer>& transfer);
  void TakePiece(const std::shared_ptr<Transfer>& transfer, const std::string& piece);
  void CommitImage(const std::shared_ptr<Transfer>& transfer);
  // The end, good or bad; the sender hears of it.
  void EndTransfer(const std::shared_ptr<Transfer>& transfer, bool ok);

  void Ask(Endpoint* from, const std::vector<std::string>& urls, server::PeerRequest request,
           absl::Duration timeout, server::PeerClient::Done done);

  Scheduler* const scheduler_;
  SimStrand* const world_;
  Trace* const trace_;
  const std::unique_ptr<base::Random> random_;
  Weather weather_;
  absl::Duration round_trip_;
  std::map<std::string, absl::Duration> name_hangs_since_;  // by peer URL
  std::map<std::string, const SimMember*> routes_;          // by peer URL, the wrong ones
  uint64_t changes_ = 0;
  bool doubles_proposals_ = false;
  std::set<Link> cuts_;
  std::map<Link, absl::Duration> restored_at_;
  std::map<Link, absl::Duration> last_arrival_;
  std::map<int, Endpoint*> endpoints_;  // by member index
  uint64_t attached_ = 0;               // counts
  std::list<std::shared_ptr<Transfer>> transfers_;
};

class SimNetwork::Endpoint final : public consensus::Transport, public server::PeerClient {
 public:
  Endpoint(SimNetwork* network, SimMember* member, SimStrand* loop, SimStrand* blocking);

  // Until Serve, questions get status 503 with this text.
  void RefuseWith(membership::Activity activity, std::string_view text) {
    activity_ = activity;
    refusal_ = text;
  }
  // Messages and images for member `id` go to `events` from now on.
  void Receive(raft::NodeId id, consensus::TransportEvents* events);
  void Serve(const http::PeerPages* pages);

  // consensus::Transport
  void Send(raft::Message message) override;
  void SendSnapshot(raft::Message message, std::unique_ptr<consensus::ImageSource> image) override;
  void AddPeer(raft::NodeId id, std::vector<std::string> urls) override;
  void UpdatePeer(raft::NodeId id, std::vector<std::string> urls) override;
  void RemovePeer(raft::NodeId id) override;
  void AddRemote(raft::NodeId id, std::vector<std::string> urls) override;
  std::optional<absl::Duration> ActiveSince(raft::NodeId id) const override;

  // server::PeerClient
  void Ask(std::vector<std::string> urls, server::PeerRequest request, absl::Duration timeout,
           Done done) override;

 private:
  friend class SimNetwork;

  int index() const;
  // Where messages for this member go; nullptr: nowhere.
  const std::vector<std::string>* UrlsOf(raft::NodeId id) const;

  SimNetwork* const network_;
  SimMember* const member_;
  SimStrand* const loop_;
  SimStrand* const blocking_;
  const uint64_t number_;  // tells the endpoints of one machine apart
  const absl::Duration started_;
  std::set<uint64_t> answered_by_;  // numbers of the endpoints to which a connection is kept
  std::map<raft::NodeId, membership::PeerIdentity> dialled_as_;  // at its last dial of each peer
  membership::Activity activity_ = membership::Activity::kUntold;
  std::string refusal_ = "this member is starting";
  raft::NodeId id_ = raft::kNoNode;
  consensus::TransportEvents* events_ = nullptr;
  const http::PeerPages* pages_ = nullptr;
  absl::Duration serves_since_;
  std::map<raft::NodeId, std::vector<std::string>> peers_;
  std::map<raft::NodeId, std::vector<std::string>> remotes_;
};

}  // namespace etcdd::sim
