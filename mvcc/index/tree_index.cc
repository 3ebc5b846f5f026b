#include "mvcc/index/tree_index.h"

#include <algorithm>
#include <utility>

#include "server/base/check.h"

namespace etcdd::mvcc {
namespace {

// A leaf with fewer slots looks for a neighbour to merge with, if both fill at most kMergedMax.
constexpr uint32_t kMergeBelow = LeafNode::kCapacity / 4;
constexpr uint32_t kMergedMax = LeafNode::kCapacity * 3 / 4;
// Bulk building leaves a little room, so that the first inserts do not split every leaf.
constexpr size_t kBuildFill = 60;

LeafNode* AsLeaf(void* node) { return static_cast<LeafNode*>(node); }
InnerNode* AsInner(void* node) { return static_cast<InnerNode*>(node); }

// The shortest key that is above `left` and not above `right`.
std::string Separator(std::string_view left, std::string_view right) {
  ETCDD_CHECK(left < right);
  return std::string(right.substr(0, CommonPrefix(left, right) + 1));
}

}  // namespace

void TreeIndex::HistoryMemory::Add(const KeySlot& slot) {
  bytes += slot.history_bytes();
  compactable_bytes += slot.compactable_bytes();
  if (!slot.dead()) return;
  const int64_t revision = slot.current().revision.main;
  if (revision > deletion_revision) {
    deletion_revision = revision;
    deletion_bytes = 0;
  }
  if (revision == deletion_revision) deletion_bytes += slot.compactable_bytes();
}

void TreeIndex::HistoryMemory::Remove(const KeySlot& slot) {
  bytes -= slot.history_bytes();
  compactable_bytes -= slot.compactable_bytes();
  if (slot.dead() && slot.current().revision.main == deletion_revision) {
    deletion_bytes -= slot.compactable_bytes();
  }
}

TreeIndex::TreeIndex() : root_(new LeafNode) {}

TreeIndex::~TreeIndex() { FreeNode(root_, height_); }

void TreeIndex::FreeNode(void* node, int height) {
  if (height == 0) {
    LeafNode* leaf = AsLeaf(node);
    for (uint32_t i = 0; i < leaf->count; ++i) leaf->slots[i].Free();
    delete leaf;
    return;
  }
  InnerNode* inner = AsInner(node);
  for (uint32_t i = 0; i < inner->count; ++i) FreeNode(inner->children[i], height - 1);
  delete inner;
}

void TreeIndex::Clear() {
  FreeNode(root_, height_);
  root_ = new LeafNode;
  height_ = 0;
  size_ = 0;
  leaves_ = 1;
  inners_ = 0;
  history_ = {};
}

const KeySlot* TreeIndex::Find(std::string_view key) const {
  void* node = root_;
  for (int level = 0; level < height_; ++level) {
    const InnerNode* inner = AsInner(node);
    node = inner->children[inner->ChildFor(key)];
  }
  const LeafNode* leaf = AsLeaf(node);
  const uint32_t position = leaf->Find(key);
  return position == leaf->count ? nullptr : &leaf->slots[position];
}

void TreeIndex::Prefetch(absl::Span<const std::string_view> keys, bool whole) const {
  ETCDD_CHECK(keys.size() <= kPrefetchKeysMax);
  constexpr size_t kLineBytes = 64;
  const LeafNode* leaves[kPrefetchKeysMax];
  constexpr size_t kGuessesMax = 2;  // neighbours often have the same head
  const KeySlot* slots[kPrefetchKeysMax * kGuessesMax];
  size_t guesses = 0;
  // Each step reads what the one before has asked for.
  for (size_t i = 0; i < keys.size(); ++i) {
    const void* node = root_;
    for (int level = 0; level < height_; ++level) {
      const auto* inner = static_cast<const InnerNode*>(node);
      const uint32_t child = inner->ChildFor(keys[i]);
      if (!whole) __builtin_prefetch(&inner->below[child], /*rw=*/1);  // a change adds to it
      node = inner->children[child];
    }
    leaves[i] = static_cast<const LeafNode*>(node);
    for (size_t at = 0; at < offsetof(LeafNode, slots); at += kLineBytes) {
      __builtin_prefetch(static_cast<const char*>(node) + at);
    }
  }
  for (size_t i = 0; i < keys.size(); ++i) {
    for (const KeySlot& slot : leaves[i]->Guess(keys[i]).subspan(0, kGuessesMax)) {
      slots[guesses++] = &slot;
      __builtin_prefetch(&slot);
    }
  }
  for (size_t i = 0; i < guesses; ++i) slots[i]->PrefetchHistory();
  for (size_t i = 0; i < guesses; ++i) slots[i]->PrefetchRecord(whole);
}

bool TreeIndex::Locate(std::string_view key, Path* path) {
  void* node = root_;
  path->depth_ = height_;
  for (int level = 0; level < height_; ++level) {
    InnerNode* inner = AsInner(node);
    const uint32_t child = inner->ChildFor(key);
    path->steps_[level] = {inner, child};
    node = inner->children[child];
  }
  path->leaf_ = AsLeaf(node);
  bool found;
  path->slot_ = path->leaf_->LowerBound(key, &found);
  return found;
}

bool TreeIndex::Seek(std::string_view key, Path* path) const {
  const_cast<TreeIndex*>(this)->Locate(key, path);
  if (path->slot_ < path->leaf_->count) return true;
  if (path->leaf_->count == 0) return false;
  path->slot_ = path->leaf_->count - 1u;
  return Next(path);
}

bool TreeIndex::Next(Path* path) const {
  if (++path->slot_ < path->leaf_->count) return true;
  int level = path->depth_ - 1;
  while (level >= 0 && path->steps_[level].child + 1 == path->steps_[level].node->count) --level;
  if (level < 0) return false;
  void* node = path->steps_[level].node->children[++path->steps_[level].child];
  while (++level < path->depth_) {
    path->steps_[level] = {AsInner(node), 0};
    node = AsInner(node)->children[0];
  }
  path->leaf_ = AsLeaf(node);
  path->slot_ = 0;
  return true;
}

bool TreeIndex::NextWhere(absl::FunctionRef<bool(const Summary&)> wanted, Path* path) const {
  if (++path->slot_ < path->leaf_->count) return true;
  int level = path->depth_ - 1;
  if (level >= 0) ++path->steps_[level].child;
  while (level >= 0) {
    Path::Step& step = path->steps_[level];
    if (step.child == step.node->count) {
      if (--level >= 0) ++path->steps_[level].child;
    } else if (!wanted(step.node->below[step.child])) {
      ++step.child;
    } else if (level + 1 < path->depth_) {
      path->steps_[++level] = {AsInner(step.node->children[step.child]), 0};
    } else {
      path->leaf_ = AsLeaf(step.node->children[step.child]);
      path->slot_ = 0;
      return true;
    }
  }
  return false;
}

void TreeIndex::AddAlong(Path* path, const Summary& change) {
  path->leaf_->summary.Add(change);
  for (int level = 0; level < path->depth_; ++level) {
    path->steps_[level].node->below[path->steps_[level].child].Add(change);
  }
}

void TreeIndex::Tighten(Path* path) {
  Summary summary = path->leaf_->summary = path->leaf_->Summarize();
  for (int level = path->depth_ - 1; level >= 0; --level) {
    const Path::Step& step = path->steps_[level];
    if (summary.Describes(step.node->below[step.child])) return;  // it is as tight already
    step.node->below[step.child] = summary;
    summary = step.node->Summarize();
  }
}

void TreeIndex::Insert(Path* path, KeySlot slot) {
  if (path->leaf_->count == LeafNode::kCapacity) {
    SplitLeaf(path, slot.key());
    ETCDD_CHECK(!Locate(slot.key(), path));
  }
  path->leaf_->Insert(path->slot_, slot);
  ++size_;
  history_.Add(slot);
  AddAlong(path, Summary::Of(slot));
}

void TreeIndex::SplitLeaf(Path* path, std::string_view key) {
  LeafNode* left = path->leaf_;
  auto* right = new LeafNode;
  ++leaves_;
  std::string separator;
  if (path->slot_ == left->count) {
    // An ascending run: leave the full leaf as it is.
    separator = Separator(left->slots[left->count - 1].key(), key);
  } else {
    // In the middle of an ascending run: divide where it goes on.
    const bool ascending = path->slot_ > 0 && path->slot_ == left->inserted + 1u;
    left->MoveTail(ascending ? path->slot_ : left->count / 2, right);
    separator = Separator(left->slots[left->count - 1].key(), right->slots[0].key());
  }
  InsertChild(path, path->depth_ - 1, std::move(separator), {left, left->summary},
              {right, right->summary});
}

void TreeIndex::InsertChild(Path* path, int level, std::string separator, Subtree left,
                            Subtree right) {
  if (level < 0) {
    ETCDD_CHECK(height_ < Path::kDepthMax);
    auto* root = new InnerNode;
    ++inners_;
    root->children[0] = left.node;
    root->below[0] = left.summary;
    root->count = 1;
    root->InsertAfter(0, std::move(separator), right.node, right.summary);
    root_ = root;
    ++height_;
    return;
  }
  InnerNode* node = path->steps_[level].node;
  uint32_t child = path->steps_[level].child;
  if (node->count == InnerNode::kCapacity) {
    const uint32_t from = child + 1 == node->count ? child : node->count / 2;
    auto* sibling = new InnerNode;
    ++inners_;
    std::string middle = node->Split(from, sibling);
    InsertChild(path, level - 1, std::move(middle), {node, node->Summarize()},
                {sibling, sibling->Summarize()});
    if (child >= from) {
      node = sibling;
      child -= from;
    }
  }
  node->below[child] = left.summary;
  node->InsertAfter(child, std::move(separator), right.node, right.summary);
}

void TreeIndex::Erase(Path* path) {
  LeafNode* leaf = path->leaf_;
  KeySlot slot = leaf->slots[path->slot_];
  AddAlong(path, {Usage() - slot.usage()});
  leaf->Remove(path->slot_);
  --size_;
  history_.Remove(slot);
  slot.Free();
  if (leaf->count == 0) {
    RemoveLeaf(path);
  } else if (leaf->count < kMergeBelow) {
    MergeLeaf(path);
  }
}

void TreeIndex::RemoveLeaf(Path* path) {
  if (path->depth_ == 0) return;  // the root may be an empty leaf
  delete path->leaf_;
  --leaves_;
  int level = path->depth_ - 1;
  while (level > 0 && path->steps_[level].node->count == 1) {
    delete path->steps_[level].node;
    --inners_;
    --level;
  }
  path->steps_[level].node->Remove(path->steps_[level].child);
  if (AsInner(root_)->count == 0) {
    delete AsInner(root_);
    --inners_;
    root_ = new LeafNode;
    ++leaves_;
    height_ = 0;
  }
  while (height_ > 0 && AsInner(root_)->count == 1) {
    InnerNode* old = AsInner(root_);
    root_ = old->children[0];
    delete old;
    --inners_;
    --height_;
  }
}

void TreeIndex::MergeLeaf(Path* path) {
  if (path->depth_ == 0) return;
  auto& [parent, child] = path->steps_[path->depth_ - 1];
  LeafNode* leaf = path->leaf_;
  if (child + 1 < parent->count) {
    LeafNode* right = AsLeaf(parent->children[child + 1]);
    if (leaf->count + right->count > kMergedMax) return;
    leaf->MoveAllToFrontOf(right);
    parent->below[child + 1] = right->summary;
    // The separator left of the merged leaf must be the one left of `leaf`.
    parent->separators[child] = child == 0 ? std::string() : parent->separators[child - 1];
    RemoveLeaf(path);
  } else if (child > 0) {
    LeafNode* left = AsLeaf(parent->children[child - 1]);
    if (leaf->count + left->count > kMergedMax) return;
    leaf->MoveTail(0, left);
    parent->below[child - 1] = left->summary;
    RemoveLeaf(path);
  }
}

void TreeIndex::BuildSorted(const std::vector<KeySlot>& slots) {
  Clear();
  if (slots.empty()) return;
  delete AsLeaf(root_);
  leaves_ = 0;
  size_ = slots.size();
  // One level: its nodes with their sums, and the separator in front of each but the first.
  std::vector<Subtree> level;
  std::vector<std::string> separators;
  for (size_t at = 0; at < slots.size();) {
    auto* leaf = new LeafNode;
    ++leaves_;
    const size_t end = std::min(slots.size(), at + kBuildFill);
    if (at > 0) separators.push_back(Separator(slots[at - 1].key(), slots[at].key()));
    for (; at < end; ++at) {
      // The keys are read below, and lie anywhere.
      if (at + kBuildFill < slots.size()) slots[at + kBuildFill].PrefetchHistory();
      leaf->slots[leaf->count++] = slots[at];
      history_.Add(slots[at]);
    }
    leaf->Reindex();
    leaf->summary = leaf->Summarize();
    level.push_back({leaf, leaf->summary});
  }
  while (level.size() > 1) {
    std::vector<Subtree> above;
    std::vector<std::string> separators_above;
    for (size_t at = 0; at < level.size();) {
      auto* inner = new InnerNode;
      ++inners_;
      if (at > 0) separators_above.push_back(std::move(separators[at - 1]));
      const size_t end = std::min(level.size(), at + kBuildFill);
      for (const size_t begin = at; at < end; ++at) {
        if (at > begin) inner->separators[inner->count - 1] = std::move(separators[at - 1]);
        inner->children[inner->count] = level[at].node;
        inner->below[inner->count++] = level[at].summary;
      }
      inner->Reindex();
      above.push_back({inner, inner->Summarize()});
    }
    level = std::move(above);
    separators = std::move(separators_above);
    ++height_;
  }
  root_ = level[0].node;
}

uint64_t TreeIndex::LiveBefore(std::string_view key) const {
  uint64_t result = 0;
  void* node = root_;
  for (int level = 0; level < height_; ++level) {
    const InnerNode* inner = AsInner(node);
    const uint32_t child = inner->ChildFor(key);
    result += inner->UsageBefore(child).keys;
    node = inner->children[child];
  }
  const LeafNode* leaf = AsLeaf(node);
  bool found;
  return result + leaf->CountLive(0, leaf->LowerBound(key, &found));
}

uint64_t TreeIndex::CountLive(std::string_view key, std::string_view range_end) const {
  const uint64_t end = range_end.empty() ? live_keys() : LiveBefore(range_end);
  const uint64_t begin = LiveBefore(key);
  return end > begin ? end - begin : 0;
}

Usage TreeIndex::UsageBefore(std::string_view key) const {
  Path path;
  const_cast<TreeIndex*>(this)->Locate(key, &path);
  Usage sum = path.leaf_->UsageBefore(path.slot_);
  for (int level = 0; level < path.depth_; ++level) {
    sum += path.steps_[level].node->UsageBefore(path.steps_[level].child);
  }
  return sum;
}

Usage TreeIndex::UsageOf(std::string_view key, std::string_view range_end) const {
  if (range_end.empty()) return usage() - UsageBefore(key);
  return key < range_end ? UsageBefore(range_end) - UsageBefore(key) : Usage();
}

Usage TreeIndex::usage() const {
  if (height_ == 0) return AsLeaf(root_)->summary.usage;
  return AsInner(root_)->UsageBefore(AsInner(root_)->count);
}

uint64_t TreeIndex::bytes() const {
  return leaves_ * sizeof(LeafNode) + inners_ * sizeof(InnerNode) + history_.bytes;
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
  HistoryMemory exact;
  exact.deletion_revision = history_.deletion_revision;
  Path path;
  for (bool valid = Seek({}, &path); valid; valid = Next(&path)) exact.Add(path.slot());
  ETCDD_CHECK(exact == history_);
}

}  // namespace etcdd::mvcc
