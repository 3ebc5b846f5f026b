#include "mvcc/backend/rocks_hints.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/time/time.h"

namespace etcdd::mvcc {
namespace {

// Most views end within this time, so most hints need one compaction only.
constexpr absl::Duration kViewsAwaited = absl::Milliseconds(100);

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

void RocksHints::Add(std::string_view end) {
  if (end.empty()) return;
  strand_->Post([this, hint = Hint{std::string(end), db_->GetLatestSequenceNumber()}] {
    hints_.push_back(hint);
    RunSoon();
  });
}

// The strand runs in order, so it has the hints that came before, and no later ones.
void RocksHints::WhenCompacted(base::Task done) {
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
  const uint64_t oldest = OldestView(db_);
  std::string end;
  bool again = false;
  for (Hint& hint : hints_) {
    if (hint.compacted && hint.sequence > oldest) continue;
    end = std::max(end, hint.end);
    if (std::exchange(hint.compacted, true)) again = true;
  }
  std::erase_if(hints_, [oldest](const Hint& hint) { return hint.sequence <= oldest; });
  const auto is_due = [oldest](const Waiter& waiter) { return waiter.sequence <= oldest; };
  const bool thorough = std::any_of(waiters_.begin(), waiters_.end(), is_due);
  if (thorough || !end.empty()) compact_(end, thorough, again);
  for (Waiter& waiter : waiters_) {
    if (is_due(waiter)) waiter.done();
  }
  std::erase_if(waiters_, is_due);
  // Each waiter has a hint that it waits for.
  if (!hints_.empty()) RunSoon();
}

}  // namespace etcdd::mvcc
