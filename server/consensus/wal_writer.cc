#include "server/consensus/wal_writer.h"

#include <algorithm>
#include <utility>

#include "raft/codec.h"
#include "server/base/check.h"
#include "server/base/failpoint.h"
#include "server/base/status_macros.h"

namespace etcdd::consensus {

WalWriter::WalWriter(Parts parts, std::unique_ptr<wal::Wal> wal, const LogStorage* storage,
                     std::function<void(Job&)> on_done)
    : parts_(std::move(parts)),
      storage_(storage),
      on_done_(std::move(on_done)),
      wal_(std::move(wal)),
      preallocation_(wal_->preallocation()) {}

void WalWriter::Add(raft::Message append) {
  waiting_entries_ += append.entries.size();
  waiting_bytes_ += (1 + append.responses.size()) * sizeof(raft::Message);
  // Raft has a copy of each entry, which shares the payload.
  for (const raft::Entry& entry : append.entries) {
    first_waiting_ = std::min(first_waiting_, entry.index);
    waiting_bytes_ += 2 * sizeof(entry) + entry.data.size();
  }
  has_snapshot_ |= append.snapshot != nullptr;
  waiting_.push_back(std::move(append));
}

void WalWriter::RequestSync() {
  sync_requested_ = true;
  Add({});
}

void WalWriter::Start(std::optional<Mark> mark, bool may_be_quick) {
  ETCDD_CHECK(!busy_);
  ETCDD_CHECK(!mark.has_value() || !has_snapshot_);
  if (waiting_.empty() && !mark.has_value()) return;
  // A new commit index alone needs no sync, and costs less to write than to wake a thread for.
  const bool is_short = may_be_quick ? waiting_entries_ <= kQuickJobEntriesMax
                                     : waiting_entries_ == 0 && !sync_requested_;
  const bool quick = is_short && parts_.quick != nullptr && !mark.has_value() && !has_snapshot_ &&
                     last_sync_ <= kQuickSyncMax;
  auto job = std::make_unique<Job>();
  job->appends = std::exchange(waiting_, {});
  job->mark = std::move(mark);
  job->synced = std::exchange(sync_requested_, false);
  waiting_entries_ = 0;
  first_waiting_ = UINT64_MAX;
  waiting_bytes_ = 0;
  has_snapshot_ = false;
  busy_ = true;
  began_ = parts_.clock->Monotonic();
  base::Executor* const executor = quick ? parts_.quick : parts_.thread;
  executor->Post([this, alive = lifetime_.token(), job = std::move(job)]() mutable {
    Run(*job);
    parts_.strand->Post([this, alive = std::move(alive), job = std::move(job)] {
      if (alive) Finish(*job);
    });
  });
}

absl::Duration WalWriter::Wait() const {
  return busy_ ? parts_.clock->Monotonic() - began_ : absl::ZeroDuration();
}

void WalWriter::Finish(Job& job) {
  busy_ = false;
  if (job.synced) last_sync_ = job.took;
  preallocation_ = job.preallocation;
  on_done_(job);
}

void WalWriter::Run(Job& job) {
  const absl::Duration begin = parts_.clock->Monotonic();
  job.status = Write(job);
  job.preallocation = wal_->preallocation();
  job.took = parts_.clock->Monotonic() - begin;
  if (parts_.job_seconds != nullptr) parts_.job_seconds->Observe(absl::ToDoubleSeconds(job.took));
}

// A mark counts only once a commit index at or behind it is durable. For a mark of this member's
// that index is in these appends or in earlier ones.
absl::Status WalWriter::Write(Job& job) {
  if (!job.appends.empty()) ETCDD_FAILPOINT(raftBeforeSave);
  uint64_t marked = 0;
  for (const raft::Message& append : job.appends) {
    if (const auto& snapshot = append.snapshot; snapshot != nullptr) {
      // In this order a crash leaves a file without a mark, never a mark without its file.
      ETCDD_RETURN_IF_ERROR(parts_.save_snapshot(*snapshot));
      ETCDD_RETURN_IF_ERROR(
          SaveMark({snapshot->index, snapshot->term, EncodeConfState(snapshot->conf_state)}));
      marked = snapshot->index;
    }
    ETCDD_RETURN_IF_ERROR(SaveAppend(append, job));
  }
  if (job.mark.has_value()) marked = job.mark->record.index;
  // Next a received image becomes the backend, which must not be ahead of the log.
  job.synced |= marked > 0;
  if (job.synced) {
    ETCDD_RETURN_IF_ERROR(job.mark.has_value() ? SaveMark(job.mark->record) : wal_->Sync());
  }
  if (!job.appends.empty()) ETCDD_FAILPOINT(raftAfterSave);
  return marked > 0 ? ReleaseLog(marked) : absl::OkStatus();
}

absl::Status WalWriter::SaveAppend(const raft::Message& append, Job& job) {
  std::vector<wal::EntryView> views;
  views.reserve(append.entries.size());
  absl::Span<const raft::Entry> left = append.entries;
  do {
    views.clear();
    for (uint64_t bytes = 0; views.size() < left.size() && bytes < kSavedBytesMax;) {
      const raft::Entry& entry = left[views.size()];
      views.push_back(
          {static_cast<int32_t>(entry.type), entry.term, entry.index, entry.data.view()});
      bytes += entry.data.size();
    }
    ETCDD_RETURN_IF_ERROR(wal_->MakeRoom(views));
    if (!views.empty()) {
      const wal::Place place = wal_->end();
      if (tail_ == nullptr || tail_->name != place.segment) tail_ = storage_->Open(place.segment);
      job.saved.push_back({&append, left.subspan(0, views.size()), place, tail_});
    }
    left.remove_prefix(views.size());
    const wal::HardState state{append.term, append.vote, append.commit};
    ETCDD_ASSIGN_OR_RETURN(const bool needs_sync,
                           wal_->Save(left.empty() ? state : wal::HardState(), views));
    job.synced |= needs_sync;
  } while (!left.empty());
  return absl::OkStatus();
}

// It syncs all that was saved before, too.
absl::Status WalWriter::SaveMark(const wal::SnapshotRecord& record) {
  ETCDD_FAILPOINT(raftBeforeWALSaveSnaphot);
  return wal_->SaveSnapshot(record);
}

absl::Status WalWriter::ReleaseLog(uint64_t index) {
  ETCDD_RETURN_IF_ERROR(wal_->ReleaseTo(index));
  ETCDD_FAILPOINT(raftAfterWALRelease);
  return absl::OkStatus();
}

}  // namespace etcdd::consensus
