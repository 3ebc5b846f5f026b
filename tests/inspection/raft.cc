// What must hold in a raft node between two calls, whatever happened (LogCabin's idea: a check of
// everything after every step finds most mistakes where they are made).

#include "raft/raft.h"
#include "raft/raw_node.h"
#include "server/base/check.h"

namespace etcdd::raft {

void Unstable::CheckInvariants() const {
  ETCDD_CHECK(head_ <= entries_.size());
  ETCDD_CHECK(offset_ <= offset_in_progress_);
  ETCDD_CHECK(offset_in_progress_ <= offset_ + size());
  ETCDD_CHECK(snapshot_ != nullptr || !snapshot_in_progress_);
  if (snapshot_ != nullptr) ETCDD_CHECK(offset_ > snapshot_->index);
  uint64_t term = 0;
  for (size_t i = 0; i < size(); ++i) {
    const Entry& entry = entries_[head_ + i];
    ETCDD_CHECK(entry.index == offset_ + i);
    ETCDD_CHECK(entry.term >= term);
    term = entry.term;
  }
}

void Log::CheckInvariants() const {
  unstable_.CheckInvariants();
  ETCDD_CHECK(applied_ <= applying_);
  ETCDD_CHECK(applying_ <= committed_);
  ETCDD_CHECK(committed_ <= LastIndex());
  ETCDD_CHECK(FirstIndex() <= LastIndex() + 1);
  // No hole between the stable and the unstable part.
  if (!HasUnstableSnapshot()) ETCDD_CHECK(unstable_.offset() <= storage_->LastIndex() + 1);
}

void Progress::CheckInvariants() const {
  ETCDD_CHECK(match_ < next_);
  if (state_ != ProgressState::kSnapshot) ETCDD_CHECK(pending_snapshot_ == 0);
  if (state_ != ProgressState::kReplicate) ETCDD_CHECK(inflights_.count() == 0);
  if (inflights_.count() == 0) ETCDD_CHECK(inflights_.bytes() == 0);
}

void Tracker::CheckInvariants() const {
  const Configuration& c = configuration_;
  for (NodeId id : c.voters.All()) {
    ETCDD_CHECK(Find(id) != nullptr);
    ETCDD_CHECK(!c.learners.Contains(id));
    ETCDD_CHECK(!Find(id)->learner());
  }
  for (NodeId id : c.learners) {
    ETCDD_CHECK(Find(id) != nullptr);
    ETCDD_CHECK(Find(id)->learner());
  }
  for (NodeId id : c.learners_next) {
    ETCDD_CHECK(Find(id) != nullptr);
    ETCDD_CHECK(c.voters.outgoing.Contains(id));
  }
  if (!c.joint()) {
    ETCDD_CHECK(c.learners_next.empty());
    ETCDD_CHECK(!c.auto_leave);
  }
  for (const auto& [id, progress] : progress_) {
    ETCDD_CHECK(c.voters.Contains(id) || c.learners.Contains(id));
    progress.CheckInvariants();
  }
}

void ReadOnly::CheckInvariants() const {
  ETCDD_CHECK(waiting_.size() <= pending_max_);
  ETCDD_CHECK(postponed_.size() <= pending_max_);
  ETCDD_CHECK(waiting_.empty() == context_.empty());
  uint64_t index = 0;
  for (const Request& request : waiting_) {
    ETCDD_CHECK(request.index >= index);
    index = request.index;
  }
  for (const auto& [id, echoed] : echoes_) ETCDD_CHECK(echoed <= confirmed_ + waiting_.size());
}

void Raft::CheckInvariants() const {
  log_.CheckInvariants();
  tracker_.CheckInvariants();
  read_only_.CheckInvariants();

  // Nothing in the log is of a later term than ours; a bootstrap snapshot may be.
  const EntryId last = log_.LastEntry();
  if (last.index >= log_.FirstIndex()) ETCDD_CHECK(last.term <= term_);
  ETCDD_CHECK(randomized_election_timeout_ > 0);

  const Progress* own = tracker_.Find(config_.id);
  ETCDD_CHECK(learner_ == (own != nullptr && own->learner()));

  switch (state_) {
    case StateType::kLeader:
      ETCDD_CHECK(leader_ == config_.id);
      ETCDD_CHECK(vote_ == config_.id);
      ETCDD_CHECK(!log_.HasUnstableSnapshot());
      // A leader's log always ends in its own term.
      ETCDD_CHECK(log_.LastEntry().term == term_);
      for (const auto& [id, progress] : tracker_.progress()) {
        ETCDD_CHECK(progress.match() <= log_.LastIndex());
        ETCDD_CHECK(progress.state() == ProgressState::kSnapshot ||
                    progress.next() <= log_.LastIndex() + 1);
      }
      break;
    case StateType::kCandidate:
      ETCDD_CHECK(vote_ == config_.id);
      ETCDD_CHECK(leader_ == kNoNode);
      break;
    case StateType::kPreCandidate:
      ETCDD_CHECK(leader_ == kNoNode);
      break;
    case StateType::kFollower:
      ETCDD_CHECK(leader_ != config_.id);
      break;
  }
  if (state_ != StateType::kLeader) {
    ETCDD_CHECK(transfer_target_ == kNoNode);
    ETCDD_CHECK(!read_only_.HasWaiting());
  }
}

void RawNode::CheckInvariants() const { raft_->CheckInvariants(); }

}  // namespace etcdd::raft
