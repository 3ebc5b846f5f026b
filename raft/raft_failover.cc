// Electing a leader at once when the old one is known to be gone.
//
// Every member that learns it asks for pre-votes, without a random wait. They split no vote, since
// each supports only the best rival that it knows: the one with the newest log, then the lowest id.
// Members that still hear of the leader ignore pre-votes, so a false report deposes nobody. Only
// pre-votes are sent or withheld here: safety does not depend on any of it.

#include <tuple>

#include "raft/logging.h"
#include "raft/raft.h"

namespace etcdd::raft {

void Raft::ReportLeaderGone(NodeId leader) {
  if (state_ != StateType::kFollower || leader_ != leader || leader == kNoNode) return;
  if (config_.read_only == ReadOnlyOption::kLeaseBased) return;
  ETCDD_RAFT_LOG(config_.logger, kInfo, "%x found that leader %x is gone at term %d", config_.id,
                 leader_, term_);
  leader_ = kNoNode;
  if (!Promotable() || HasUnappliedConfChanges()) return;
  best_rival_ = {log_.LastEntry(), config_.id};
  Campaign(CampaignType::kPreElection);
}

// It ends when the lease of the old leader would have ended, so that the usual election is never
// later for it.
bool Raft::InFailover() const {
  return best_rival_.id != kNoNode && leader_ == kNoNode &&
         election_elapsed_ < config_.election_ticks;
}

// A voter may have ignored the request, and have learned since that the leader is gone.
void Raft::RepeatPreVotes() {
  if (state_ != StateType::kPreCandidate) return;
  for (const NodeId id : tracker_.configuration().voters.All()) {
    if (id != config_.id && !tracker_.HasVoted(id)) RequestVote(id, CampaignType::kPreElection);
  }
}

bool Raft::SupportRival(const Message& pre_vote) {
  const EntryId best = best_rival_.last;
  if (std::tie(pre_vote.log_term, pre_vote.index, best_rival_.id) <
      std::tie(best.term, best.index, pre_vote.from)) {
    if (state_ == StateType::kPreCandidate) RequestVote(pre_vote.from, CampaignType::kPreElection);
    return false;
  }
  best_rival_ = {{pre_vote.log_term, pre_vote.index}, pre_vote.from};
  if (state_ == StateType::kPreCandidate) {
    ETCDD_RAFT_LOG(config_.logger, kInfo, "%x leaves the election to %x at term %d", config_.id,
                   pre_vote.from, term_);
    tracker_.ResetVotes();
    state_ = StateType::kFollower;
  }
  return true;
}

}  // namespace etcdd::raft
