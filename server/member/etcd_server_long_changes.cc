// Entries that change many keys. Made at once, some hundred thousand deletions would hold up all
// other requests for seconds, and cost a leader its leadership. So such an entry has a batch of its
// own, which takes turns with everything else on the strand and is written on another thread.
// Consensus and reads go on meanwhile, and see the state before it; what is committed behind it
// waits.

#include <utility>

#include "server/apply/applier.h"
#include "server/base/check.h"
#include "server/base/failpoint.h"
#include "server/base/pausable_work.h"
#include "server/member/etcd_server.h"

namespace etcdd::server {

struct EtcdServer::LongChange {
  raft::Entry entry;
  uint64_t request_id = 0;
  bool awaited = false;
  absl::Duration began;
  absl::Duration applied;  // when it was made
  bool written = false;
  apply::ApplyResult result;
  std::unique_ptr<base::PausableWork> work;  // last: it uses the above
};

void EtcdServer::BeginLongChange(const raft::Entry& entry) {
  deciding_since_ = parts_.clock->Monotonic();
  ETCDD_FAILPOINT(beforeStartDBTxn);
  batch_->Clear();
  store_->BeginBatch(batch_.get());
  lessor_->HideChanges();
  ETCDD_FAILPOINT(afterStartDBTxn);
  results_.clear();
  room_for_results_ = RoomForResults();
  long_change_ = std::make_shared<LongChange>();
  LongChange& change = *long_change_;
  change.entry = entry;
  change.began = *deciding_since_;
  change.work = std::make_unique<base::PausableWork>([this, &change](base::PausableWork& work) {
    const auto request = apply::ParseInternalRequest(change.entry.data.view());
    change.request_id = request->id;
    change.awaited = waiter_.Contains(request->id);
    apply::LogPosition position = PositionOf(change.entry, change.awaited);
    position.work = &work;
    change.result = applier_->Apply(*request, position, *batch_);
  });
  ContinueLongChange();
}

void EtcdServer::ContinueLongChange() {
  if (long_change_->work->Continue()) return WriteLongChange();
  parts_.strand->Post([this, alive = alive_] {
    if (*alive && !stopped_) ContinueLongChange();
  });
}

void EtcdServer::WriteLongChange() {
  LongChange& change = *long_change_;
  TakeResult(change.request_id, change.awaited, std::move(change.result));
  if (stopped_) return;  // a member failure
  ETCDD_FAILPOINT(commitBeforePreCommitHook);
  PutProgress(change.entry.index, change.entry.term);
  ETCDD_FAILPOINT(commitAfterPreCommitHook);
  change.applied = parts_.clock->Monotonic();
  ETCDD_FAILPOINT(beforeCommit);
  store_->HideWrites();
  parts_.decider->Post([this, alive = alive_, backend = backend_] {
    absl::Status written = backend->Write(*batch_);
    parts_.strand->Post([this, alive, written = std::move(written)] {
      if (!*alive || stopped_) return;
      if (!written.ok()) return Fail(written);
      ETCDD_FAILPOINT(afterCommit);
      long_change_->written = true;
      raft_->ContinueApply();
    });
  });
}

void EtcdServer::FinishLongChange(const raft::Entry& entry) {
  const std::shared_ptr<LongChange> change = std::exchange(long_change_, nullptr);
  ETCDD_CHECK(change->written && change->entry.index == entry.index);
  deciding_since_.reset();
  ETCDD_FAILPOINT(beforeWritebackBuf);
  lessor_->ShowChanges(parts_.decider);
  store_->FinishBatch(parts_.decider);
  ETCDD_FAILPOINT(afterWritebackBuf);
  applied_ = entry.index;
  const absl::Duration now = parts_.clock->Monotonic();
  MeasureApply({&change->entry, 1}, change->began, change->applied, now);
  FinishApply(now);
}

}  // namespace etcdd::server
