#include "server/start/surveyed_peer.h"

#include <algorithm>
#include <optional>

#include "server/membership/peer_members.h"

namespace etcdd::server {
namespace {

using membership::Activity;
using membership::Member;
using Kind = SurveyedPeer::Kind;

Kind KindOf(const membership::PeerIdentity& own, const SurveyedPeer& peer) {
  const membership::PeerIdentity& its = peer.identity;
  const bool is_own = membership::SharesRemovals(own, its);
  // A member that was removed still has its data, and tells of it.
  if (its.activity == Activity::kSeeksCluster && (!is_own || its.raft_term == 0)) {
    return Kind::kWithoutLog;
  }
  if (its.cluster_id == 0) return Kind::kSilent;
  if (is_own) return Kind::kOwnCluster;
  const bool is_starting = peer.members.empty() && its.activity != Activity::kWaitsWithData;
  return is_starting ? Kind::kSilent : Kind::kOtherCluster;
}

}  // namespace

uint64_t SurveyedPeer::MemberId() const {
  if (identity.member_id != 0) return identity.member_id;
  const auto found =
      std::ranges::find_if(members, [this](const Member& one) { return one.HasAnyOf(urls); });
  return found == members.end() ? 0 : found->id;
}

const Member* SurveyedPeer::FindMember(uint64_t id) const {
  const auto found = std::ranges::find(members, id, &Member::id);
  return found == members.end() ? nullptr : &*found;
}

void ReadMembersAnswer(const membership::PeerIdentity& own, const absl::StatusOr<PeerReply>& answer,
                       SurveyedPeer* peer) {
  *peer = {.name = peer->name,
           .urls = peer->urls,
           .error = answer.ok() ? peer->error : std::string(answer.status().message()),
           .is_stranger = absl::IsFailedPrecondition(answer.status()),
           .has_quorum = peer->has_quorum,
           .is_downgrading = peer->is_downgrading};
  if (!answer.ok()) return;
  const membership::PeerIdentity& its = answer->sender;
  peer->identity = its;
  peer->http_status = answer->status;
  if (answer->status == 200) {
    peer->members = membership::MembersFromJson(answer->body).value_or(std::vector<Member>());
  } else {
    peer->text = answer->body;
  }
  if (!peer->members.empty()) peer->cluster_id = its.cluster_id;
  if (its.bootstrap.known()) peer->bootstrap_id = its.bootstrap.value;
  peer->kind = KindOf(own, *peer);
  peer->is_undecided = peer->kind == Kind::kSilent && its.cluster_id != 0 &&
                       answer->status == 503 && its.activity == Activity::kUntold;
}

void ReadQuorumAnswer(const absl::StatusOr<PeerReply>& answer, SurveyedPeer* peer) {
  if (!answer.ok()) peer->error = std::string(answer.status().message());
  const std::optional<bool> is_downgrading = membership::ParseDowngrade(answer);
  peer->has_quorum = is_downgrading.has_value();
  peer->is_downgrading = is_downgrading.value_or(false);
}

}  // namespace etcdd::server
