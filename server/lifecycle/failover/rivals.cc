#include "server/lifecycle/failover/rivals.h"

#include "server/base/status_macros.h"
#include "server/lifecycle/failover/sources.h"

namespace etcdd::server {
namespace {

using membership::Activity;
using membership::DataOrder;

// The newer data wins, and of equal data the higher id. A rival tells the end of its former log.
bool HasPrecedence(const FailoverRecord& own, const SurveyedPeer& rival) {
  const DataOrder order =
      membership::CompareData({.term = rival.identity.log_term, .index = rival.identity.log_index},
                              {.term = own.log_term, .index = own.log_index});
  return order == DataOrder::kSame ? rival.identity.member_id > own.member_id
                                   : order == DataOrder::kNewer;
}

absl::Status CheckOtherHistory(const FailoverRecord& record, const SurveyedPeer& peer) {
  const OwnData own = FormerData(record);
  const bool yields =
      peer.identity.activity == Activity::kWaitsWithData && !GoesOnWithout(own, peer);
  if (record.bootstrap_id == 0 || HasSameHistory(own, peer) || yields) return absl::OkStatus();
  const DataOrder order = CompareWithOwn(peer, own);
  if (order == DataOrder::kOlder) return absl::OkStatus();
  if (order == DataOrder::kUnordered) {
    return absl::FailedPreconditionError(
        peer.Label() +
        " belongs to another cluster with the same past, and nothing orders the two");
  }
  return absl::FailedPreconditionError(peer.Label() +
                                       " belongs to a newer cluster, which a failover has made");
}

absl::Status RivalComesFirst(const SurveyedPeer& peer) {
  return absl::FailedPreconditionError(peer.Label() + " fails over too, and only one member may");
}

absl::Status QuorumRuns() { return absl::FailedPreconditionError("a quorum of its cluster runs"); }

}  // namespace

absl::Status CheckMayFailOver(const FailoverRecord& own, const std::set<uint64_t>& voters,
                              const Survey& peers) {
  // This member counts too: the others may lack only its vote.
  std::set<uint64_t> running = {own.member_id};
  absl::Status verdict;
  for (const SurveyedPeer& peer : peers) {
    if (!IsRelated(own, peer)) continue;
    if (peer.identity.activity == Activity::kClaimsFailover) return RivalComesFirst(peer);
    ETCDD_RETURN_IF_ERROR(CheckOtherHistory(own, peer));
    if (peer.has_quorum) return QuorumRuns();
    if (peer.identity.activity == Activity::kPlansFailover && HasPrecedence(own, peer))
      verdict = RivalComesFirst(peer);
    const bool has_same_log = HasSameHistory(FormerData(own), peer) && !HasBegunAnew(own, peer);
    if (has_same_log && peer.identity.activity != Activity::kWaitsWithData &&
        peer.identity.activity != Activity::kSeeksCluster) {
      running.insert(peer.MemberId());
    }
  }
  std::erase_if(running, [&voters](uint64_t id) { return !voters.contains(id); });
  // A member that is alone removes nobody. It only bumps its revision.
  return !own.others.empty() && 2 * running.size() > voters.size() ? QuorumRuns() : verdict;
}

absl::Status CheckMayServe(const FailoverRecord& own, const Survey& peers) {
  absl::Status verdict;
  for (const SurveyedPeer& peer : peers) {
    // An old address in the list may lead to this member itself.
    if (!IsRelated(own, peer) || (peer.identity.member_id == own.member_id && !peer.has_quorum))
      continue;
    if (peer.identity.activity == Activity::kClaimsFailover) {
      if (HasPrecedence(own, peer)) return RivalComesFirst(peer);
      verdict = absl::UnavailableError("it waits for " + peer.Label() + " to give up its failover");
      continue;
    }
    ETCDD_RETURN_IF_ERROR(CheckOtherHistory(own, peer));
    if (peer.has_quorum) return QuorumRuns();
  }
  return verdict;
}

}  // namespace etcdd::server
