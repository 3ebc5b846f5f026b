#include "mvcc/store/compaction.h"

#include <algorithm>
#include <utility>

#include "mvcc/store/store_state.h"
#include "server/base/check.h"
#include "server/base/crc32c.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// Passing a key without history costs this small part of pruning one with history.
constexpr uint32_t kPlainKeysPerPruned = 16;
// To tighten the bounds of a leaf reads all its records.
constexpr uint32_t kPlainKeysPerTightened = 256;
// A step hashes about so much. The caller's pauses are short, and would not slow longer steps down.
constexpr size_t kHashStepBytes = 1 << 20;
constexpr uint64_t kRecordOverheadBytes = 32;  // beside key and value, about

std::shared_ptr<Backend> BackendOf(const StoreState& state) {
  absl::ReaderMutexLock lock(&state.mu_);
  return state.backend_;
}

}  // namespace

Compaction::Compaction(StoreState* state, int64_t revision, int64_t previous_revision,
                       bool keep_hash)
    : state_(state),
      revision_(revision),
      previous_revision_(previous_revision),
      keep_hash_(keep_hash),
      hasher_(revision, previous_revision) {}

Compaction::~Compaction() {
  if (phase_ == Phase::kFinished) return;
  // The index has forgotten these already; whoever compacts next has to know them.
  absl::MutexLock lock(&state_->mu_);
  state_->removed_early_.Add(not_taken_off_);
  state_->orphans_.insert(state_->orphans_.end(),
                          garbage_.begin() + static_cast<ptrdiff_t>(garbage_next_), garbage_.end());
}

absl::StatusOr<bool> Compaction::Step(Batch* batch) {
  ETCDD_CHECK(phase_ < Phase::kWritten);
  if (phase_ == Phase::kHash) {
    ETCDD_ASSIGN_OR_RETURN(const bool more, HashStep());
    if (!more) phase_ = Phase::kRemove;
    return true;
  }
  if (phase_ == Phase::kRemove) return RemoveStep(batch);
  std::vector<KeyRevision> found;
  const bool more = PruneSlice(&found);
  // Without the lock: to grow, this may copy millions.
  garbage_.insert(garbage_.end(), found.begin(), found.end());
  if (more) return true;
  std::sort(garbage_.begin(), garbage_.end());
  hasher_.set_skip(keep_any_);
  if (deferred_ != nullptr) {  // older garbage does not count (MAINT-027)
    const auto is_old = [&](const KeyRevision& r) { return r.revision.main <= previous_revision_; };
    garbage_seen_ = static_cast<size_t>(std::ranges::count_if(garbage_, is_old));
  }
  phase_ = keep_hash_ ? Phase::kHash : Phase::kRemove;
  return true;
}

bool Compaction::PruneSlice(std::vector<KeyRevision>* found) {
  std::vector<std::string> emptied;
  absl::MutexLock lock(&state_->mu_);
  if (prune_from_.empty()) {
    auto& orphans = state_->orphans_;
    const auto due = std::partition(orphans.begin(), orphans.end(), [this](const KeyRevision& r) {
      return r.revision.main > revision_;
    });
    found->assign(due, orphans.end());
    orphans.erase(due, orphans.end());
  }
  TreeIndex& index = *state_->index_;
  const uint64_t bytes_before = index.UsageOf({}, {}).all_bytes();
  uint32_t left = state_->options_.compaction_step_keys_max * kPlainKeysPerPruned;
  TreeIndex::Path path;
  bool valid = index.Seek(prune_from_, &path);
  bool leaf_has_shrunk = false;
  for (; valid && left > 0; valid = index.Next(&path)) {
    const uint32_t cost = path.slot().has_history() ? kPlainKeysPerPruned : 1;
    left -= std::min(left, cost);
    if (path.slot().has_history()) {
      const size_t found_before = found->size();
      index.Update(&path, [&](KeySlot& slot) {
        if (slot.Compact(revision_, found, &keep_any_)) emptied.emplace_back(slot.key());
      });
      leaf_has_shrunk = leaf_has_shrunk || found->size() > found_before;
    } else {
      keep_any_ = keep_any_ || path.slot().CountUpTo(revision_) > 0;
    }
    if (leaf_has_shrunk && (path.ends_leaf() || left == 0)) {
      index.Tighten(&path);
      left -= std::min(left, kPlainKeysPerTightened);
      leaf_has_shrunk = false;
    }
  }
  prune_from_ = valid ? std::string(path.slot().key()) : std::string();
  if (!valid) state_->pruned_compact_ = std::max(state_->pruned_compact_, revision_);
  for (const std::string& key : emptied) {
    ETCDD_CHECK(index.Locate(key, &path));
    state_->stub_bytes_ -= StubHeapBytes(path.slot().record());
    index.Erase(&path);
  }
  const uint64_t bytes = index.UsageOf({}, {}).all_bytes();
  removed_bytes_ += bytes_before - bytes + found->size() * kRecordOverheadBytes;
  if (!valid && keep_hash_ && keep_any_ && bytes > state_->options_.whole_hash_bytes_max) {
    deferred_ = std::make_shared<DeferredHash>();
  }
  return valid;
}

absl::StatusOr<bool> Compaction::HashStep() {
  const std::shared_ptr<Backend> backend = BackendOf(*state_);
  uint32_t seen = 0;
  size_t bytes = 0;
  int kept_in_a_row = 1;
  bool stopped = false;
  const auto visit = [&](const auto& decoded, std::string_view key, std::string_view value) {
    if (seen++ == state_->options_.compaction_step_scan_max || bytes >= kHashStepBytes) {
      hash_from_ = key;
      stopped = true;
      return false;
    }
    const bool garbage =
        garbage_seen_ < garbage_.size() && garbage_[garbage_seen_].revision == decoded.revision;
    if (garbage) ++garbage_seen_;
    bytes += value.size();
    if (deferred_ == nullptr) {
      hasher_.Add(decoded, !garbage, key, value);
      return true;
    }
    if (!garbage) return ++kept_in_a_row < 2;  // to pass one costs about as much as to seek
    if (std::exchange(kept_in_a_row, 0) > 0) deferred_->removed.push_back({decoded.revision});
    RemovedRun& run = deferred_->removed.back();
    run.crc = base::Crc32c(base::Crc32c(run.crc, key), value);
    run.bytes += static_cast<uint32_t>(key.size() + value.size());
    return true;
  };
  do {
    const size_t seen_min = deferred_ == nullptr ? garbage_.size() : garbage_seen_ + 1;
    if (seen_min > garbage_.size()) return false;
    if (deferred_ != nullptr) hash_from_ = EncodeRevision(garbage_[garbage_seen_].revision);
    ETCDD_RETURN_IF_ERROR(
        ScanRevisions(*backend, hash_from_, EncodeRevision({revision_ + 1, 0}), visit));
    ETCDD_CHECK(stopped || garbage_seen_ >= seen_min);
  } while (deferred_ != nullptr && !stopped);
  return stopped;
}

bool Compaction::RemoveStep(Batch* batch) {
  for (uint32_t n = 0; garbage_next_ < garbage_.size(); ++n) {
    if (n == state_->options_.compaction_step_revisions_max) return true;
    const KeyRevision& r = garbage_[garbage_next_++];
    batch->Delete(Bucket::kKey, EncodeRevision(r.revision, r.tombstone));
    not_taken_off_.Add(r);
  }
  batch->Put(Bucket::kMeta, kFinishedCompactKey, EncodeRevision({revision_, 0}));
  phase_ = Phase::kWritten;
  return false;
}

void Compaction::Finish() {
  ETCDD_CHECK(phase_ == Phase::kWritten);
  phase_ = Phase::kFinished;
  {
    absl::MutexLock lock(&state_->mu_);
    state_->finished_compact_ = std::max(state_->finished_compact_, revision_);
    auto& hashes = state_->compaction_hashes_;
    if (keep_hash_ && hashes.size() == kCompactionHashesMax) hashes.pop_front();
    const HashKvResult result{hasher_.hash(), previous_revision_, revision_};
    if (deferred_ != nullptr) {
      deferred_->result = result;
      state_->deferred_hash_ = std::move(deferred_);
    } else if (keep_hash_) {
      hashes.push_back(result);
    }
  }
  BackendOf(*state_)->CompactHint(removed_bytes_);
}

}  // namespace etcdd::mvcc
