#include "mvcc/store/hash_kv.h"

#include <algorithm>
#include <memory>
#include <vector>

#include "mvcc/backend/buckets.h"
#include "mvcc/index/inventory.h"
#include "mvcc/store/store.h"
#include "mvcc/store/store_state.h"
#include "server/base/api_error.h"
#include "server/base/crc32c.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {

RevisionHasher::RevisionHasher(int64_t revision, int64_t compact_revision)
    : revision_(revision),
      compact_revision_(compact_revision),
      hash_(base::Crc32c(0, BucketName(Bucket::kKey))) {}

void RevisionHasher::Add(const DecodedRevision& decoded, bool kept, std::string_view key,
                         std::string_view value) {
  const int64_t main = decoded.revision.main;
  if (main > revision_) return;
  if (main <= compact_revision_ && skip_ && !kept) return;
  // Such a deletion may or may not have been removed (backend-schema.md section 4).
  if (main == compact_revision_ && decoded.tombstone) return;
  hash_ = base::Crc32c(base::Crc32c(hash_, key), value);
}

// A CRC is linear: as many zeros carry the hash so far to the end of the run.
void RevisionHasher::Add(const RemovedRun& run) {
  const std::string zeros(run.bytes, '\0');
  hash_ = base::Crc32c(hash_, zeros) ^ base::Crc32c(0, zeros) ^ run.crc;
}

absl::StatusOr<uint32_t> HashBackend(const View& view) {
  uint32_t hash = 0;
  ETCDD_ASSIGN_OR_RETURN(const std::vector<Bucket> buckets, ReplicatedBucketsByName(view));
  for (const Bucket bucket : buckets) {
    hash = base::Crc32c(hash, BucketName(bucket));
    ETCDD_RETURN_IF_ERROR(
        view.Scan(bucket, {}, {}, [&](std::string_view key, std::string_view value) {
          const bool ignored =
              bucket == Bucket::kMeta && (key == "consistent_index" || key == "term" ||
                                          key == "storageVersion" || key == kProgressKey);
          // It says who raised the alarm, which other releases do not note.
          if (bucket == Bucket::kAlarm) value = {};
          if (!ignored) hash = base::Crc32c(base::Crc32c(hash, key), value);
          return true;
        }));
  }
  return hash;
}

namespace {

// The newest revisions at `revision` of all keys alive there, as far as they are <= `compact`, in
// order. Holds a part of them at a time and walks the index anew for the next, so its memory does
// not grow with the store.
class KeptRevisions {
 public:
  KeptRevisions(const StoreState& state, int64_t revision, int64_t compact)
      : state_(state),
        revision_(revision),
        compact_(compact),
        together_max_(size_t{1000} * state.options_.read_slice_keys_max) {}

  // Requires: once, before the rest. kCompacted.
  absl::Status Fill() {
    kept_.clear();
    next_ = 0;
    more_ = false;
    std::string next;
    for (bool valid = true; valid;) {
      absl::ReaderMutexLock lock(&state_.mu_);
      // Up to here the index cannot have lost what is kept at the revision.
      if (state_.visible_compact_ > revision_) return base::ApiError(base::ErrorId::kCompacted);
      TreeIndex::Path path;
      valid = state_.index_->Seek(next, &path);
      for (uint32_t keys = 0; valid; ++keys, valid = state_.index_->Next(&path)) {
        if (keys == state_.options_.read_slice_keys_max) {
          next = path.slot().key();
          break;
        }
        Look(path.slot());
      }
    }
    std::sort(kept_.begin(), kept_.end());
    return absl::OkStatus();
  }

  // Selects the records that the compaction leaves instead. Requires: !any(). kCompacted.
  absl::Status FillAtCompactRevision() {
    revision_ = compact_;
    return Fill();
  }

  // Some key is alive at the revision.
  bool any() const { return any_; }

  // Requires: revisions ascend. kCompacted.
  absl::StatusOr<bool> Contains(const Revision& revision) {
    if (next_ == kept_.size() && more_) {
      behind_ = last_;
      ETCDD_RETURN_IF_ERROR(Fill());
    }
    if (next_ == kept_.size() || kept_[next_] != revision) return false;
    ++next_;
    return true;
  }

 private:
  void Look(const KeySlot& slot) {
    const size_t known = slot.CountUpTo(revision_);
    if (known == 0) return;
    const KeyRevision newest = slot.revision_at(known - 1);
    if (newest.tombstone) return;
    // MAINT-027: a key that this very revision deleted and put again does not count as alive.
    for (size_t i = known - 1; i > 0 && slot.revision_at(i - 1).revision.main == revision_; --i) {
      if (slot.revision_at(i - 1).tombstone && revision_ > compact_) return;
    }
    any_ = true;
    if (newest.revision.main > compact_ || newest.revision <= behind_) return;
    if (more_ && newest.revision > last_) return;
    kept_.push_back(newest.revision);
    if (kept_.size() < 2 * together_max_) return;
    // The first ones are enough for now.
    const auto last = kept_.begin() + static_cast<std::ptrdiff_t>(together_max_ - 1);
    std::nth_element(kept_.begin(), last, kept_.end());
    last_ = *last;
    kept_.erase(last + 1, kept_.end());
    more_ = true;
  }

  const StoreState& state_;
  int64_t revision_;
  const int64_t compact_;
  const size_t together_max_;
  std::vector<Revision> kept_;
  size_t next_ = 0;
  Revision behind_{-1, 0};  // all up to here were asked for
  bool more_ = false;       // behind last_ there are others
  Revision last_;
  bool any_ = false;
};

}  // namespace

absl::StatusOr<HashKvResult> Store::HashKv(int64_t rev) const {
  HashKvResult result;
  std::unique_ptr<View> view;
  std::shared_ptr<const DeferredHash> deferred;
  bool is_compacting = false;
  {
    absl::ReaderMutexLock lock(&state_->mu_);
    result.revision = state_->StoredRevision();
    result.compact_revision = state_->visible_compact_;
    result.hash_revision = rev == 0 ? result.revision : rev;
    // Also those below the compact revision.
    for (const HashKvResult& stored : state_->compaction_hashes_) {
      if (rev == 0 || stored.hash_revision != rev) continue;  // 0 is not a compaction at 0
      result.hash = stored.hash;
      result.compact_revision = stored.compact_revision;
      return result;
    }
    if (state_->deferred_hash_ != nullptr && state_->deferred_hash_->result.hash_revision == rev) {
      deferred = state_->deferred_hash_;
      result.compact_revision = deferred->result.compact_revision;
    }
    rev = result.hash_revision;
    if (rev > 0 && rev < result.compact_revision) return base::ApiError(base::ErrorId::kCompacted);
    if (rev > result.revision) return base::ApiError(base::ErrorId::kFutureRev);
    view = state_->backend_->NewView();
    is_compacting = state_->finished_compact_ < state_->visible_compact_;
  }
  RevisionHasher hasher(rev, result.compact_revision);
  KeptRevisions kept(*state_, rev, result.compact_revision);
  // All that a compaction has left counts for its hash.
  const bool selects = !deferred && rev >= 0 && result.compact_revision > 0;
  if (selects) ETCDD_RETURN_IF_ERROR(kept.Fill());
  // With no key alive, every stored record counts. Members remove compacted records at different
  // times, so those must not count: the hashes would differ, and raise the alarm CORRUPT.
  const bool skips_only_garbage = selects && !kept.any() && is_compacting;
  absl::Status status = skips_only_garbage ? kept.FillAtCompactRevision() : absl::OkStatus();
  hasher.set_skip(kept.any() || skips_only_garbage);
  size_t run = 0;
  const auto add_removed = [&](const Revision& before) {
    while (deferred && run < deferred->removed.size() && deferred->removed[run].first < before) {
      hasher.Add(deferred->removed[run++]);
    }
  };
  const std::string end = rev < 0 ? std::string(1, '\0') : EncodeRevision({rev + 1, 0});
  const auto add = [&](const DecodedRevision& decoded, std::string_view key,
                       std::string_view value) -> absl::StatusOr<bool> {
    ETCDD_ASSIGN_OR_RETURN(const bool is_kept, kept.Contains(decoded.revision));
    add_removed(decoded.revision);
    hasher.Add(decoded, is_kept, key, value);
    return true;
  };
  if (status.ok()) status = ScanRevisions(*view, {}, end, add);
  // A newer compaction has pruned the index, but `rev` may still exist.
  if (!status.ok() && skips_only_garbage && compact_revision() != result.compact_revision) {
    return HashKv(rev);
  }
  ETCDD_RETURN_IF_ERROR(status);
  add_removed({rev + 1, 0});
  result.hash = hasher.hash();
  absl::MutexLock lock(&state_->mu_);
  if (deferred != nullptr && deferred == state_->deferred_hash_) {
    state_->compaction_hashes_.push_back(result);
    state_->deferred_hash_ = nullptr;
  }
  return result;
}

}  // namespace etcdd::mvcc
