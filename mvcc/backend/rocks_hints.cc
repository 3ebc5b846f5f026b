#include "mvcc/backend/rocks_hints.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/time/time.h"

namespace etcdd::mvcc {
namespace {

// Most views end within this time, so most hints need one compaction only.
constexpr absl::Duration kViewsAwaited = absl::Milliseconds(100);
constexpr absl::Duration kDiskSpaceAwaited = absl::Seconds(5);

// The sequence number of the oldest view; the highest number when there is none.
uint64_t OldestView(rocksdb::DB* db) {
  uint64_t views = 0;
  uint64_t oldest = 0;
  (void)db->GetIntProperty(rocksdb::DB::Properties::kNumSnapshots, &views);
  if (views == 0) return std::numeric_limits<uint64_t>::max();
  (void)db->GetIntProperty(rocksdb::DB::Properties::kOldestSnapshotSequence, &oldest);
  return oldest;
}

}  // namespace

RocksHints::RocksHints(rocksdb::DB* db, Compact compact)
    : db_(db),
      compact_(std::move(compact)),
      owned_strand_(base::NewThreadStrand("etcdd-compact")),
      strand_(owned_strand_.get()) {}

void RocksHints::Add(std::string_view end, uint64_t size_goal_bytes) {
  strand_->Post([=, this, hint = Hint{std::string(end), db_->GetLatestSequenceNumber()}] {
    if (!hint.end.empty()) size_goal_bytes_ = size_goal_bytes;
    // Hints would add up while the disk is full.
    std::erase_if(hints_, [&](const Hint& older) {
      return waiters_.empty() && !older.compacted && older.end.empty() == hint.end.empty() &&
             older.end <= hint.end;
    });
    hints_.push_back(hint);
    RunSoon();
  });
}

// The strand runs in order, so it has the hints that came before, and no later ones.
void RocksHints::WhenCompacted(Backend::Compacted done) {
  strand_->Post([this, done = std::move(done)]() mutable {
    uint64_t sequence = 0;
    for (const Hint& hint : hints_) sequence = std::max(sequence, hint.sequence);
    waiters_.push_back({sequence, std::move(done)});
    Run();
  });
}

void RocksHints::RunSoon() {
  if (std::exchange(runs_soon_, true)) return;
  strand_->PostAfter(kViewsAwaited, [this] {
    runs_soon_ = false;
    Run();
  });
}

void RocksHints::Run() {
  strand_->Cancel(std::exchange(retry_, 0));
  const uint64_t oldest = OldestView(db_);
  const auto is_due = [oldest](const auto& one) { return one.sequence <= oldest; };
  Cleanup cleanup;
  cleanup.size_goal_bytes = size_goal_bytes_;
  cleanup.other_buckets = cleanup.thorough = std::ranges::any_of(waiters_, is_due);
  for (const Hint& hint : hints_) {
    if (hint.compacted && !is_due(hint)) continue;
    cleanup.key_bucket_end = std::max(cleanup.key_bucket_end, hint.end);
    if (hint.end.empty()) cleanup.other_buckets = true;
    if (is_due(hint)) cleanup.unseen_up_to = std::max(cleanup.unseen_up_to, hint.sequence);
  }
  const bool has_work = cleanup.other_buckets || !cleanup.key_bucket_end.empty();
  const absl::Status status = has_work ? compact_(cleanup) : absl::OkStatus();
  for (Waiter& waiter : waiters_) {
    if (is_due(waiter)) waiter.done(status);
  }
  std::erase_if(waiters_, is_due);
  if (absl::IsResourceExhausted(status)) {
    if (hints_.empty()) hints_.emplace_back();  // a later attempt finds out that there is room
    retry_ = strand_->PostAfter(kDiskSpaceAwaited, [this] { Run(); });
    return;
  }
  std::erase_if(hints_, is_due);
  for (Hint& hint : hints_) hint.compacted = true;
  // Each waiter has a hint that it waits for.
  if (!hints_.empty()) RunSoon();
}

}  // namespace etcdd::mvcc
