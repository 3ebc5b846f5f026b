#include "server/lifecycle/failover/rivals.h"

#include <tuple>

namespace etcdd::server {
namespace {

using membership::Activity;

// Whether the peer comes from this member's cluster, with or without a failover in between.
bool IsRelated(const FailoverRecord& own, const SurveyedPeer& peer) {
  if (peer.cluster_id != own.cluster_id) return false;
  return own.bootstrap_id == 0 || peer.kind == SurveyedPeer::Kind::kOwnCluster;
}

// A failover removes all other members, so the log names those of each older history.
bool IsOfNewerHistory(const FailoverRecord& own, const SurveyedPeer& peer) {
  return own.bootstrap_id != 0 && peer.bootstrap_id != 0 && peer.bootstrap_id != own.bootstrap_id &&
         !own.removed_ids.contains(peer.member_id) && peer.activity != Activity::kWaitsWithData;
}

// The more complete log wins, as in a raft election.
bool ComesFirst(const FailoverRecord& own, const SurveyedPeer& peer) {
  return std::tie(peer.log_term, peer.log_index, peer.member_id) >
         std::tie(own.log_term, own.log_index, own.member_id);
}

absl::Status NewerCluster(const SurveyedPeer& peer) {
  return absl::FailedPreconditionError(
      peer.Label() +
      " belongs to a newer cluster, which a failover has made. To join it, start this member with "
      "an empty data directory. Keep the old one: it may hold lost writes");
}

absl::Status RivalComesFirst(const SurveyedPeer& peer) {
  return absl::FailedPreconditionError(peer.Label() +
                                       " fails over too, and only one member may. When it serves, "
                                       "start this member with an empty data directory");
}

absl::Status QuorumRuns() {
  return absl::FailedPreconditionError(
      "a quorum of its cluster runs. To force it anyway, stop the other members first, and run "
      "`etcddutl failover`");
}

}  // namespace

absl::Status CheckMayFailOver(const FailoverRecord& own, const std::set<uint64_t>& voters,
                              const Survey& peers) {
  // This member counts too: the others may lack only its vote.
  std::set<uint64_t> running = {own.member_id};
  absl::Status verdict;
  for (const SurveyedPeer& peer : peers) {
    if (!IsRelated(own, peer)) continue;
    if (peer.activity == Activity::kClaimsFailover) return RivalComesFirst(peer);
    if (IsOfNewerHistory(own, peer)) return NewerCluster(peer);
    if (peer.has_quorum) return QuorumRuns();
    if (peer.activity == Activity::kPlansFailover && ComesFirst(own, peer))
      verdict = RivalComesFirst(peer);
    if (peer.activity != Activity::kWaitsWithData) running.insert(peer.member_id);
  }
  std::erase_if(running, [&voters](uint64_t id) { return !voters.contains(id); });
  // A member that is alone removes nobody. It only bumps its revision.
  return !own.others.empty() && 2 * running.size() > voters.size() ? QuorumRuns() : verdict;
}

absl::Status CheckMayServe(const FailoverRecord& own, const Survey& peers) {
  absl::Status verdict;
  for (const SurveyedPeer& peer : peers) {
    // An old address in the list may lead to this member itself.
    if (!IsRelated(own, peer) || (peer.member_id == own.member_id && !peer.has_quorum)) continue;
    if (peer.activity == Activity::kClaimsFailover) {
      if (ComesFirst(own, peer)) return RivalComesFirst(peer);
      verdict = absl::UnavailableError("it waits for " + peer.Label() + " to give up its failover");
    } else if (IsOfNewerHistory(own, peer)) {
      return NewerCluster(peer);
    } else if (peer.has_quorum) {
      return QuorumRuns();
    }
  }
  return verdict;
}

}  // namespace etcdd::server
