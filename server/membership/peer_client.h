#pragma once

// Questions to another member over its peer URLs, outside of raft: its members, its version, a
// lease renewal that only the leader can do (peer-protocol.md section 1). The daemon's goes over
// HTTP; the simulator's over its own network.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/membership/member.h"
#include "server/membership/peer_identity.h"

namespace etcdd::server {

// A member that has data and may not serve it answers with status 503, this text and the reason.
inline constexpr char kWaitsWithData[] = "this member does not serve its data: ";

struct PeerRequest {
  std::string method = "GET";
  std::string path;  // "/members"
  std::string content_type;
  std::string body;
  std::vector<std::pair<std::string, std::string>> headers;
  // It does no harm if the peer gets it twice. A GET never does.
  bool repeatable = false;
  // Who must answer; an answer from anything else is a network error. Without `member_id` any
  // member of the cluster may. Without `cluster_id` nothing is verified: the question finds out who
  // is there.
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
};

struct PeerReply {
  int status = 0;
  std::string body;
  std::string cluster_id;  // header X-Etcd-Cluster-ID, if there
  membership::PeerIdentity sender = {};
};

class PeerClient {
 public:
  virtual ~PeerClient() = default;
  // Asks at the first of `urls` that answers with any status. Unavailable: none did in time.
  // The errors of VerifyPeer: somebody else did. A member that starts may not know who it is, so an
  // answer with status 503 that names nobody is passed on.
  // `done` is not called from within Ask.
  using Done = absl::AnyInvocable<void(absl::StatusOr<PeerReply>)>;
  virtual void Ask(std::vector<std::string> urls, PeerRequest request, absl::Duration timeout,
                   Done done) = 0;
  // Asks a member of this member's cluster.
  void AskMember(const membership::Member& member, PeerRequest request, absl::Duration timeout,
                 Done done) {
    request.cluster_id = IdentityFor(member.id).cluster_id;
    request.member_id = member.id;
    Ask(member.peer_urls, std::move(request), timeout, std::move(done));
  }

  // What this member says about itself on all peer connections, to the member `to`.
  using IdentitySource = std::function<membership::PeerIdentity(uint64_t to)>;
  void Identify(IdentitySource source) { identity_ = std::move(source); }
  void Identify(const membership::PeerIdentity& fixed) {
    identity_ = [fixed](uint64_t) { return fixed; };
  }
  membership::PeerIdentity IdentityFor(uint64_t to) const {
    membership::PeerIdentity own = identity_ ? identity_(to) : membership::PeerIdentity();
    own.to = to;
    return own;
  }
  // The same with the request's cluster: a member that joins has no identity yet.
  membership::PeerIdentity IdentityFor(const PeerRequest& request) const {
    membership::PeerIdentity own = IdentityFor(request.member_id);
    own.cluster_id = request.cluster_id;
    return own;
  }

  // Who hears of connections with members of another history. It may not use the connection.
  using MeetingSink = std::function<void(const membership::PeerIdentity& other)>;
  void OnOtherHistory(MeetingSink sink) { meetings_ = std::move(sink); }
  // The transport calls this with the two identities of a request or an answer that it refuses.
  void NoteRefused(const membership::PeerIdentity& own,
                   const membership::PeerIdentity& other) const {
    if (meetings_ && membership::IsOfOtherHistory(own, other)) meetings_(other);
  }
  // The transport calls this with the identity of a request that it accepts.
  void NoteAccepted(const membership::PeerIdentity& other) const {
    if (other.bootstrap.known()) histories_[other.member_id] = other.bootstrap.value;
  }
  bool HasToldHistory(uint64_t member_id, const membership::BootstrapId& history) const {
    const auto told = histories_.find(member_id);
    return history.known() && told != histories_.end() && told->second == history.value;
  }

 private:
  mutable std::map<uint64_t, uint64_t> histories_;  // bootstrap ids by member id
  IdentitySource identity_;
  MeetingSink meetings_;
};

}  // namespace etcdd::server
