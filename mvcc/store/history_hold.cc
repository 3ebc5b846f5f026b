#include "mvcc/store/history_hold.h"

#include "mvcc/store/store_state.h"

namespace etcdd::mvcc {

HistoryHold::HistoryHold(StoreState* state, int64_t revision) : state_(state), revision_(revision) {
  absl::MutexLock lock(&state_->mu_);
  load_ = state_->loads_;
  state_->held_.insert(revision_);
}

HistoryHold::~HistoryHold() {
  absl::MutexLock lock(&state_->mu_);
  if (load_ == state_->loads_) state_->held_.erase(state_->held_.find(revision_));
}

bool HistoryHold::holds() const {
  state_->mu_.AssertReaderHeld();
  return load_ == state_->loads_;
}

}  // namespace etcdd::mvcc
