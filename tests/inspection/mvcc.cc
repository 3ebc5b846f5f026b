// What must hold in the store and its index.

#include "mvcc/index/tree_index.h"
#include "mvcc/store/store.h"
#include "mvcc/store/store_state.h"
#include "server/base/check.h"

namespace etcdd::mvcc {

void KeySlot::Check() const {
  const size_t count = revision_count();
  ETCDD_CHECK(count >= 1 && !key().empty());
  uint64_t replaced = 0;
  for (size_t i = 1; i < count; ++i) {
    const KeyRevision before = revision_at(i - 1);
    if (!before.tombstone) replaced += key().size() + before.value_bytes;
    ETCDD_CHECK(before.revision < revision_at(i).revision);
  }
  ETCDD_CHECK(replaced == usage().history_bytes);
  const KeyRevision last = current();
  ETCDD_CHECK(last.tombstone == dead());
  ETCDD_CHECK(RecordModRevision(record()) == last.revision.main);
  ETCDD_CHECK(resident() || !dead());
}

Summary TreeIndex::CheckNode(const void* node, int height, std::string_view low,
                             const std::string* high, uint64_t* keys) const {
  if (height == 0) {
    const auto& leaf = *static_cast<const LeafNode*>(node);
    ETCDD_CHECK(leaf.count > 0 || height_ == 0);
    for (uint32_t i = 0; i < leaf.count; ++i) {
      const std::string_view key = leaf.slots[i].key();
      leaf.slots[i].Check();
      ETCDD_CHECK(key >= low && (high == nullptr || key < *high));
      ETCDD_CHECK(i == 0 || leaf.slots[i - 1].key() < key);
      ETCDD_CHECK(CommonPrefix(key, leaf.slots[0].key()) >= leaf.prefix);
      ETCDD_CHECK(leaf.heads[i] == leaf.HeadOf(key));
    }
    const Summary exact = leaf.Summarize();
    ETCDD_CHECK(leaf.summary.Describes(exact));
    *keys += leaf.count;
    return exact;
  }
  const auto& inner = *static_cast<const InnerNode*>(node);
  ETCDD_CHECK(inner.count >= 1);
  Summary sum;
  for (uint32_t i = 0; i < inner.count; ++i) {
    const std::string_view child_low = i == 0 ? low : std::string_view(inner.separators[i - 1]);
    const std::string* child_high = i + 1 == inner.count ? high : &inner.separators[i];
    const Summary exact = CheckNode(inner.children[i], height - 1, child_low, child_high, keys);
    ETCDD_CHECK(inner.below[i].Describes(exact));
    sum.Add(exact);
  }
  return sum;
}

void TreeIndex::CheckInvariants() const {
  uint64_t keys = 0;
  const Summary all = CheckNode(root_, height_, std::string_view(), nullptr, &keys);
  ETCDD_CHECK(keys == size_);
  ETCDD_CHECK(all.usage == usage());
}

void StoreState::CheckInvariants() const {
  absl::ReaderMutexLock lock(&mu_);
  index_->CheckInvariants();
  ETCDD_CHECK(visible_ <= latest_ && latest_ <= index_revision_);
  ETCDD_CHECK(visible_compact_ <= latest_compact_ && latest_compact_ <= latest_);
  ETCDD_CHECK(finished_compact_ <= visible_compact_);
  auto live = static_cast<int64_t>(visible_keys_);
  for (const auto& [record, delta] : live_changes_) live += delta;
  ETCDD_CHECK(live == static_cast<int64_t>(LiveKeys()));
  ETCDD_CHECK(holds_writes() || (deferred_deletes_.empty() && unwritten_.empty()));
  uint64_t alive = 0;
  ResidentBytes resident;
  uint64_t evicted = 0;
  uint64_t stubs = 0;
  TreeIndex::Path path;
  for (bool valid = index_->Seek({}, &path); valid; valid = index_->Next(&path)) {
    const KeySlot& slot = path.slot();
    ETCDD_CHECK(slot.current().revision.main <= index_revision_);
    stubs += StubHeapBytes(slot.record());
    if (slot.dead()) continue;
    if (IsAlive(slot)) ++alive;
    if (slot.resident()) resident.Add(slot.record());
    if (!slot.resident()) ++evicted;
  }
  ETCDD_CHECK(resident.all == resident_.all && resident.large == resident_.large);
  ETCDD_CHECK(evicted == evicted_ && stubs == stub_bytes_);
  ETCDD_CHECK(alive == LiveKeys());
}

void Store::CheckInvariants() const { state_->CheckInvariants(); }

}  // namespace etcdd::mvcc
