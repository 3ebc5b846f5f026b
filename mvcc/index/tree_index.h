#pragma once

// All keys in byte order: a B+tree of our own with KeySlots (8 bytes a key) in its leaves and, in
// its inner nodes, the keys and bytes below each child. So the count and the size of a range cost
// two descents. Filling in ascending order, also in several ascending runs, leaves full leaves
// behind.
//
// Const methods may race with each other; changing ones need exclusion. Owns its slots.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "mvcc/index/key_slot.h"
#include "mvcc/index/tree_node.h"

namespace etcdd::mvcc {

class TreeIndex {
 public:
  // A place in the tree: a slot, or where a key would go. Invalid after Insert and Erase (except as
  // they say) and after the next change by another Path.
  class Path {
   public:
    const KeySlot& slot() const { return leaf_->slots[slot_]; }
    // A walk goes leaf by leaf: whether this is its first slot, or its last, and the last key.
    bool begins_leaf() const { return slot_ == 0; }
    bool ends_leaf() const { return slot_ + 1 == leaf_->count; }
    std::string_view leaf_end() const { return leaf_->slots[leaf_->count - 1].key(); }
    // For walks that look at every record: fetches the one a few slots on.
    void PrefetchAhead() const {
      const uint32_t ahead = slot_ + kPrefetchSlots;
      if (ahead < leaf_->count) leaf_->slots[ahead].Prefetch();
    }

   private:
    friend class TreeIndex;
    struct Step {
      InnerNode* node;
      uint32_t child;
    };
    static constexpr int kDepthMax = 16;
    static constexpr uint32_t kPrefetchSlots = 6;

    Step steps_[kDepthMax];
    int depth_ = 0;
    LeafNode* leaf_ = nullptr;
    uint32_t slot_ = 0;
  };

  TreeIndex();
  ~TreeIndex();
  TreeIndex(const TreeIndex&) = delete;
  TreeIndex& operator=(const TreeIndex&) = delete;

  // Null when absent.
  const KeySlot* Find(std::string_view key) const;

  // Asks the processor for what finding these keys will read, and for their records (how they
  // begin, or `whole`): the waits for memory overlap instead of following each other. Requires: at
  // most kPrefetchKeysMax keys.
  static constexpr size_t kPrefetchKeysMax = 32;
  void Prefetch(absl::Span<const std::string_view> keys, bool whole) const;

  // True when the key is there. Else `path` is where it would go, good for Insert.
  bool Locate(std::string_view key, Path* path);

  // First key >= `key`; false when there is none.
  bool Seek(std::string_view key, Path* path) const;
  // The following key; false when there is none.
  bool Next(Path* path) const;
  // The same, but it passes over the following leaves and subtrees that are not `wanted`.
  bool NextWhere(absl::FunctionRef<bool(const Summary&)> wanted, Path* path) const;

  // Requires: Locate said false for the slot's key and nothing changed since.
  void Insert(Path* path, KeySlot slot);
  // Changes the slot by `change(KeySlot&)` and keeps the sums right; `change` must not change the
  // key. The path stays valid.
  template <typename Change>
  void Update(Path* path, Change&& change) {
    KeySlot& slot = path->leaf_->slots[path->slot_];
    const Usage before = slot.usage();
    history_.Remove(slot);
    change(slot);
    history_.Add(slot);
    const Usage after = slot.usage();
    if (after != before) AddAlong(path, {after - before, after.all_bytes()});
  }
  // Makes the bounds of the path's leaf exact, after its keys have shrunk.
  void Tighten(Path* path);
  // Removes the slot and frees it.
  void Erase(Path* path);

  // Replaces the content by these slots, ascending by key without duplicates. Takes them over.
  void BuildSorted(const std::vector<KeySlot>& slots);

  // Live keys in [key, range_end); empty range_end: to the end.
  uint64_t CountLive(std::string_view key, std::string_view range_end) const;
  uint64_t live_keys() const { return usage().keys; }
  // The same range; it also reads up to 64 records.
  Usage UsageOf(std::string_view key, std::string_view range_end) const;
  Usage usage() const;
  // Keys, the dead ones included.
  uint64_t size() const { return size_; }
  // Heap bytes of nodes and histories, without the records.
  uint64_t bytes() const;
  // The sum of KeySlot::compactable_bytes.
  uint64_t compactable_bytes() const { return history_.compactable_bytes; }
  // The part of it in keys that `revision` has deleted. Requires: no later revision deleted any.
  uint64_t BytesDeletedAt(int64_t revision) const {
    return revision == history_.deletion_revision ? history_.deletion_bytes : 0;
  }

  void CheckInvariants() const;

 private:
  struct Subtree {
    void* node;
    Summary summary;
  };

  // Sums over all slots.
  struct HistoryMemory {
    uint64_t bytes = 0;
    uint64_t compactable_bytes = 0;
    int64_t deletion_revision = 0;  // the newest one that has deleted a key
    uint64_t deletion_bytes = 0;

    void Add(const KeySlot& slot);
    void Remove(const KeySlot& slot);
    friend bool operator==(const HistoryMemory&, const HistoryMemory&) = default;
  };

  uint64_t LiveBefore(std::string_view key) const;
  Usage UsageBefore(std::string_view key) const;
  // To the summaries of the leaf and of all nodes above it.
  void AddAlong(Path* path, const Summary& change);
  void SplitLeaf(Path* path, std::string_view key);
  void InsertChild(Path* path, int level, std::string separator, Subtree left, Subtree right);
  void RemoveLeaf(Path* path);
  void MergeLeaf(Path* path);
  void FreeNode(void* node, int height);
  void Clear();
  Summary CheckNode(const void* node, int height, std::string_view low, const std::string* high,
                    uint64_t* keys) const;

  void* root_;      // a LeafNode when height_ is 0, else an InnerNode
  int height_ = 0;  // inner levels
  uint64_t size_ = 0;
  uint64_t leaves_ = 1;
  uint64_t inners_ = 0;
  HistoryMemory history_;
};

}  // namespace etcdd::mvcc
