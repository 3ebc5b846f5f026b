#include "server/lifecycle/peer_history.h"

#include <algorithm>

namespace etcdd::server {

bool HasSameHistory(const OwnData& own, const SurveyedPeer& peer) {
  return peer.kind == SurveyedPeer::Kind::kOwnCluster &&
         (own.copy.history == 0 || peer.bootstrap_id == 0 || peer.bootstrap_id == own.copy.history);
}

bool GoesOnWithout(const OwnData& own, const SurveyedPeer& peer) {
  if (peer.kind != SurveyedPeer::Kind::kOwnCluster || HasSameHistory(own, peer)) return false;
  // So says only the single member of a cluster, at its start.
  if (peer.identity.activity == membership::Activity::kWaitsWithData) {
    return peer.identity.raft_term != 0 && peer.identity.data != membership::DataStatus::kYields;
  }
  // Without a quorum, its list may be from before this member was added.
  return peer.has_quorum && !peer.members.empty() && peer.FindMember(own.member_id) == nullptr;
}

membership::DataOrder CompareWithOwn(const SurveyedPeer& peer, const OwnData& own) {
  membership::DataCopy ours = own.copy;
  membership::DataCopy theirs{.history = HasSameHistory(own, peer) ? ours.history : ~ours.history,
                              .term = peer.identity.log_term,
                              .index = peer.identity.log_index,
                              .has_writes = peer.identity.data != membership::DataStatus::kUnused};
  if (peer.kind == SurveyedPeer::Kind::kOwnCluster) {
    // A failover removes all other members, so a log names those of each history before its own.
    const bool is_replaced = std::ranges::any_of(own.removed_ids, [&peer](uint64_t id) {
      return id == peer.identity.member_id || peer.FindMember(id) != nullptr;
    });
    if (is_replaced) ours.replaced = {theirs.history};
    if (!is_replaced || GoesOnWithout(own, peer)) theirs.replaced = {ours.history};
  }
  return CompareData(theirs, ours);
}

}  // namespace etcdd::server
