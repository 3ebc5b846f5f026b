// What must hold in a member between two tasks of its strand.

#include <algorithm>

#include "server/base/check.h"
#include "server/images/snapshot_installer.h"
#include "server/images/snapshot_policy.h"
#include "server/member/etcd_server.h"
#include "server/member/proposals.h"

namespace etcdd::server {

void ReplicatedState::CheckInvariants() const {
  store_->CheckInvariants();
  lessor_.CheckInvariants();
}

void ApplyLoop::CheckInvariants() const {
  if (stopped()) return;
  const raft::RawNode& node = parts_.raft->node();
  ETCDD_CHECK(node.applied() <= index_);
  ETCDD_CHECK(index_ + (suspended() ? 1 : 0) <= node.committed());
  ETCDD_CHECK(term_ <= node.term());
  ETCDD_CHECK(state_ != State::kApplying && state_ != State::kWritten);
  ETCDD_CHECK((state_ == State::kInstalling) == parts_.installer->installing());
  const mvcc::Store& store = parts_.state->store();
  const bool open = state_ == State::kChanging || state_ == State::kWriting;
  ETCDD_CHECK(store.batch_open() == open);
  ETCDD_CHECK(held_.has_value() == store.holds_writes());
  ETCDD_CHECK(!held_ || state_ == State::kReady);
  ETCDD_CHECK((work_ != nullptr) == (open || state_ == State::kDeciding));
  ETCDD_CHECK((work_ != nullptr) == parts_.state->lessor().hides_changes());
  ETCDD_CHECK(store.latest_revision() <= store.revision() + (open ? 1 : 0));
  ETCDD_CHECK(store.latest_compact_revision() == store.compact_revision());
  ETCDD_CHECK(open || effects_.results.empty());
  // These would show before the commit.
  ETCDD_CHECK(!suspended() || (!effects_.changes_auth && !effects_.sets_version));
}

void LinearizableReader::CheckInvariants(uint64_t applied) const {
  ETCDD_CHECK(applied_ <= applied);
  ETCDD_CHECK(std::ranges::is_sorted(confirmed_, {}, &Confirmed::index));
  ETCDD_CHECK(confirmed_.empty() || confirmed_.front().index > applied_);
  ETCDD_CHECK(next_.size() + round_.size() <= kWaitingReadsMax);
  ETCDD_CHECK(stopped_.ok() || (next_.empty() && round_.empty() && confirmed_.empty()));
}

void RequestWaiter::CheckInvariants() const {
  size_t count = 0;
  uint64_t bytes = 0;
  for (size_t i = 0; i < queue_.size(); ++i) {
    if (queue_[i].waiter.done == nullptr) continue;
    ETCDD_CHECK(Find(queue_[i].id) == i);
    ETCDD_CHECK(queue_.front().deadline <= queue_[i].deadline);
    ++count;
    bytes += queue_[i].bytes;
  }
  ETCDD_CHECK(count == size_);
  ETCDD_CHECK(bytes == waiting_bytes_);
  ETCDD_CHECK(queue_.empty() || queue_.front().waiter.done != nullptr);
}

void EtcdServer::CheckInvariants() const {
  own_.raft->node().CheckInvariants();
  own_.state->CheckInvariants();
  own_.apply->CheckInvariants();
  own_.proposals->waiter().CheckInvariants();
  own_.reader->CheckInvariants(applied_index());
  ETCDD_CHECK(own_.snapshots->last_index() <= applied_index());
  ETCDD_CHECK(!own_.stopped || own_.proposals->waiter().size() == 0);
}

}  // namespace etcdd::server
