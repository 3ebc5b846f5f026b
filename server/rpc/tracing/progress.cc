#include "server/rpc/tracing/progress.h"

#include <algorithm>
#include <utility>

#include "server/apply/wire.h"

namespace etcdd::tracing {
namespace {

// Of one call. A lock proposes and reads several times, and a stream any number of times.
constexpr size_t kHeldProgressMax = 16;

}  // namespace

std::vector<Wait> WaitsOf(const Progress& progress, absl::Duration now) {
  std::vector<Wait> waits;
  absl::Duration begin = progress.queued;
  const auto add = [&](const char* name, Progress::Timestamp end) {
    waits.push_back({name, begin, std::max(begin, end.value_or(now)), end.has_value()});
    begin = waits.back().end;
    return end.has_value();
  };
  // The other members may commit an entry that this one's disk does not have yet.
  const bool waits_for_sync = progress.is_write && (progress.saved || !progress.confirmed);
  if (add("queue", progress.began) && (!waits_for_sync || add("sync", progress.saved)) &&
      add("quorum", progress.confirmed)) {
    add("apply", progress.applied);
  }
  return waits;
}

ProgressTracker::Held* ProgressTracker::Attribute(Held* call) { return std::exchange(call_, call); }

std::shared_ptr<Progress> ProgressTracker::Begin() {
  if (call_ == nullptr || call_->size() >= kHeldProgressMax) return nullptr;
  return call_->emplace_back(std::make_shared<Progress>(Progress{.queued = clock_->Monotonic()}));
}

template <typename Visit>
void ProgressTracker::ForEachWriteIn(Entries entries, Visit visit) {
  if (by_index_.empty() || entries.empty()) return;
  const uint64_t first = entries.front().index;
  for (auto it = by_index_.lower_bound(first);
       it != by_index_.end() && it->first - first < entries.size(); ++it) {
    const std::shared_ptr<Progress> write = it->second.lock();
    // Index and term name an entry.
    if (write != nullptr && write->is_write && write->index == it->first &&
        write->term == entries[it->first - first].term) {
      visit(*write);
    }
  }
}

void ProgressTracker::OnProposed(uint64_t id) {
  const std::shared_ptr<Progress> write = Begin();
  if (write == nullptr) return;
  write->is_write = true;
  // Without a leader nothing is appended, so this is the place to forget calls that gave up.
  while (!proposals_.empty() && proposals_.begin()->second.expired()) {
    proposals_.erase(proposals_.begin());
  }
  proposals_[id] = write;
}

void ProgressTracker::OnAppended(Entries entries) {
  while (!proposals_.empty()) {
    const std::shared_ptr<Progress> oldest = proposals_.begin()->second.lock();
    if (oldest != nullptr && !oldest->confirmed) break;
    proposals_.erase(proposals_.begin());
  }
  if (proposals_.empty()) return;
  for (const raft::Entry& entry : entries) {
    if (entry.type != raft::EntryType::kNormal) continue;
    const auto request = apply::ParseInternalRequest(entry.data.view());
    const auto found = request ? proposals_.find(request->id) : proposals_.end();
    const std::shared_ptr<Progress> write =
        found == proposals_.end() ? nullptr : found->second.lock();
    if (write == nullptr || write->confirmed) continue;
    write->began = clock_->Monotonic();
    write->saved.reset();
    write->index = entry.index;
    write->term = entry.term;
    by_index_.emplace(entry.index, write);
  }
}

void ProgressTracker::OnSaved(Entries entries, absl::Duration took) {
  ForEachWriteIn(entries, [&](Progress& write) {
    if (write.confirmed) return;
    const absl::Duration now = clock_->Monotonic();
    write.began = std::max(write.began.value_or(now), now - took);
    write.saved = now;
  });
}

void ProgressTracker::OnCommitted(Entries entries) {
  ForEachWriteIn(entries, [this](Progress& write) { write.confirmed = clock_->Monotonic(); });
}

void ProgressTracker::OnApplied(uint64_t index) {
  applied_ = index;
  while (!by_index_.empty() && by_index_.begin()->first <= index) {
    const auto node = by_index_.extract(by_index_.begin());
    const std::shared_ptr<Progress> progress = node.mapped().lock();
    if (progress != nullptr && progress->confirmed && progress->index == node.key()) {
      progress->applied = clock_->Monotonic();
    }
  }
}

void ProgressTracker::OnReadQueued() {
  if (const std::shared_ptr<Progress> read = Begin()) queued_reads_.push_back(read);
}

void ProgressTracker::OnReadsAsked() {
  asked_reads_.clear();
  asked_reads_.swap(queued_reads_);
  for (const Tracked& tracked : asked_reads_) {
    if (const std::shared_ptr<Progress> read = tracked.lock()) read->began = clock_->Monotonic();
  }
}

void ProgressTracker::OnReadsConfirmed(uint64_t index) {
  for (const Tracked& tracked : asked_reads_) {
    const std::shared_ptr<Progress> read = tracked.lock();
    if (read == nullptr) continue;
    read->confirmed = clock_->Monotonic();
    read->index = index;
    if (index <= applied_) {
      read->applied = read->confirmed;
    } else {
      by_index_.emplace(index, read);
    }
  }
  asked_reads_.clear();
}

}  // namespace etcdd::tracing
