// Electing a leader at once when the old one is known to be gone.
//
// Every member that learns it asks for pre-votes, without a random wait. Each supports only the
// best rival that it knows: the one with the newest log, then the lowest id. The rival that all
// support is the only candidate, so no vote is split. Members that still hear of the leader ignore
// pre-votes, so a false report deposes nobody. Only pre-votes are sent or withheld here: safety
// does not depend on any of it.

#include <algorithm>
#include <tuple>

#include "raft/logging.h"
#include "raft/raft.h"

namespace etcdd::raft {
namespace {

// At least one whole interval passes until the second tick.
constexpr int kTicksForAllPreVotes = 2;

}  // namespace

void Raft::ReportLeaderGone(NodeId leader) {
  if (state_ != StateType::kFollower || leader_ != leader || leader == kNoNode) return;
  if (config_.read_only == ReadOnlyOption::kLeaseBased) return;
  ETCDD_RAFT_LOG(config_.logger, kInfo, "%x found that leader %x is gone at term %d", config_.id,
                 leader_, term_);
  leader_ = kNoNode;
  // A candidate cannot win before its own vote is on its disk.
  if (storage_slow_ || !Promotable() || HasUnappliedConfChanges()) return;
  best_rival_ = {log_.LastEntry(), config_.id};
  gone_leader_ = leader;
  majority_suffices_at_ = election_elapsed_ + kTicksForAllPreVotes;
  Campaign(CampaignType::kPreElection);
}

// It ends when the lease of the old leader would have ended, so that the usual election is never
// later for it.
bool Raft::InFailover() const {
  return best_rival_.id != kNoNode && leader_ == kNoNode &&
         election_elapsed_ < config_.election_ticks;
}

// Two rivals can both have a majority, when the better one asks later. Silent voters are waited for
// only briefly: they may be down as well.
bool Raft::AwaitsMorePreVotes() const {
  if (!InFailover() || election_elapsed_ >= majority_suffices_at_) return false;
  return std::ranges::any_of(tracker_.configuration().voters.All(), [this](NodeId id) {
    return id != gone_leader_ && !tracker_.HasVoted(id);
  });
}

void Raft::TickFailover() {
  if (state_ != StateType::kPreCandidate) return;
  if (tracker_.TallyVotes().result == VoteResult::kWon && !AwaitsMorePreVotes()) {
    return Campaign(CampaignType::kElection);
  }
  // A voter may have ignored the request, and have learned since that the leader is gone.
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
