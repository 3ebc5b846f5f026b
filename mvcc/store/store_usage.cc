// What keys take of the store, and the scan that measures them when the stored index of an earlier
// release has not told their sizes.

#include <algorithm>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "mvcc/store/store.h"
#include "mvcc/store/store_state.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

constexpr size_t kMeasuredBytesPerStep = 4 << 20;
constexpr size_t kMeasuredRecordsPerStep = 4000;
constexpr size_t kMeasuredRecordsPerLock = 32;

struct MeasuredPair {
  std::string key;
  KeyRevision revision;
};

struct MeasuredPart {
  std::vector<MeasuredPair> pairs;
  std::optional<Revision> next;  // nullopt: there are no more records
};

absl::StatusOr<MeasuredPart> MeasureFrom(const View& view, Revision from) {
  MeasuredPart part;
  size_t bytes = 0;
  size_t records = 0;
  const auto measure = [&](const auto& decoded, auto /*name*/, auto value) -> absl::StatusOr<bool> {
    const auto fields = DecodeRecord(value);
    if (!fields) return absl::DataLossError("mvcc: a record is no key-value pair of a revision");
    if (bytes >= kMeasuredBytesPerStep || records++ == kMeasuredRecordsPerStep) {
      part.next = decoded.revision;
      return false;
    }
    bytes += value.size();
    if (fields->value.empty()) return true;
    part.pairs.push_back({std::string(fields->key),
                          {decoded.revision, false, static_cast<uint32_t>(fields->value.size())}});
    return true;
  };
  ETCDD_RETURN_IF_ERROR(ScanRevisions(view, EncodeRevision(from), {}, measure));
  return part;
}

// A compaction may have removed the revision, or the key.
void NoteSize(const MeasuredPair& pair, StoreState* state)
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(state->mu_) {
  TreeIndex::Path path;
  if (!state->index_->Locate(pair.key, &path)) return;
  state->stub_bytes_ -= StubHeapBytes(path.slot().record());
  state->index_->Update(&path, [&pair](KeySlot& slot) { slot.SetValueBytes(pair.revision); });
  state->stub_bytes_ += StubHeapBytes(path.slot().record());
}

}  // namespace

Usage Store::UsageOf(const KeySpan& span) const {
  absl::ReaderMutexLock lock(&state_->mu_);
  return state_->UsageOf(span);
}

Usage Store::UsageOfKey(std::string_view key) const {
  absl::ReaderMutexLock lock(&state_->mu_);
  const KeySlot* slot = state_->index_->Find(key);
  if (slot == nullptr) return {};
  const Usage usage = slot->usage();
  return state_->IsAlive(*slot) ? usage : Usage{0, 0, usage.all_bytes()};
}

void Store::ReadIndex(absl::FunctionRef<void(const TreeIndex&)> read) const {
  absl::ReaderMutexLock lock(&state_->mu_);
  read(*state_->index_);
}

bool Store::has_compacted_history() const {
  absl::ReaderMutexLock lock(&state_->mu_);
  return state_->pruned_compact_ < state_->visible_compact_;
}

void Store::OnReplaced(ReplacedListener listener) { state_->on_replaced_ = std::move(listener); }

void Store::OnSwept(SweptListener listener) { state_->on_swept_ = std::move(listener); }

bool Store::knows_sizes() const { return state_->knows_sizes_.load(std::memory_order_acquire); }

// Two threads may measure the same records: the second one changes nothing.
absl::StatusOr<bool> Store::MeasureStep() {
  StoreState& s = *state_;
  if (s.reads_ended_.load(std::memory_order_relaxed)) {
    return absl::CancelledError("mvcc: the store is closed");
  }
  std::shared_ptr<Backend> backend;
  Revision from;
  uint64_t load = 0;
  {
    absl::ReaderMutexLock lock(&s.mu_);
    if (knows_sizes()) return false;
    backend = s.backend_;
    from = s.measured_below_;
    load = s.loads_;
  }
  ETCDD_ASSIGN_OR_RETURN(const MeasuredPart part, MeasureFrom(*backend->NewView(), from));
  const auto pairs = absl::MakeConstSpan(part.pairs);
  for (size_t at = 0; at < pairs.size(); at += kMeasuredRecordsPerLock) {
    absl::MutexLock lock(&s.mu_);
    if (s.loads_ != load) return true;
    for (const MeasuredPair& pair : pairs.subspan(at, kMeasuredRecordsPerLock)) NoteSize(pair, &s);
  }
  absl::MutexLock lock(&s.mu_);
  if (s.loads_ != load) return true;
  if (part.next && part.next->main <= s.loaded_revision_) {
    s.measured_below_ = std::max(s.measured_below_, *part.next);
    return true;
  }
  s.knows_sizes_.store(true, std::memory_order_release);
  return false;
}

}  // namespace etcdd::mvcc
