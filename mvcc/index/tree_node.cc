#include "mvcc/index/tree_node.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "server/base/check.h"

namespace etcdd::mvcc {
namespace {

// std::partition_point without a branch on the heads, which the processor would guess wrong every
// second time.
template <typename Head, typename Predicate>
uint32_t CountLeading(const Head* heads, uint32_t size, Predicate is_before) {
  if (size == 0) return 0;
  uint32_t low = 0;
  while (size > 1) {
    const uint32_t half = size / 2;
    low += half * static_cast<uint32_t>(is_before(heads[low + half - 1]));
    size -= half;
  }
  return low + static_cast<uint32_t>(is_before(heads[low]));
}

}  // namespace

std::pair<uint32_t, uint32_t> LeafNode::HeadRange(uint16_t head) const {
  const uint32_t low = CountLeading(heads, count, [head](uint16_t other) { return other < head; });
  uint32_t high = low;
  while (high < count && heads[high] == head) ++high;
  return {low, high};
}

uint32_t LeafNode::LowerBound(std::string_view key, bool* found) const {
  *found = false;
  if (count == 0) return 0;
  auto [first, last] = HeadRange(HeadOf(key));
  const std::string_view probe = slots[std::min<uint32_t>(first, count - 1u)].key();
  if (CommonPrefix(key, probe) < prefix) return key < probe ? 0 : count;
  while (first < last) {
    const uint32_t middle = first + (last - first) / 2;
    const int order = slots[middle].key().compare(key);
    if (order == 0) {
      *found = true;
      return middle;
    }
    if (order < 0) {
      first = middle + 1;
    } else {
      last = middle;
    }
  }
  return first;
}

uint32_t LeafNode::Find(std::string_view key) const {
  // Were the key here, it would share the prefix: no need to look at it before.
  auto [first, last] = HeadRange(HeadOf(key));
  for (; first < last; ++first) {
    if (slots[first].key() == key) return first;
  }
  return count;
}

absl::Span<const KeySlot> LeafNode::Guess(std::string_view key) const {
  auto [first, last] = HeadRange(HeadOf(key));
  return {slots + first, last - first};
}

void LeafNode::Insert(uint32_t position, KeySlot slot) {
  ETCDD_CHECK(count < kCapacity && position <= count);
  std::memmove(heads + position + 1, heads + position, (count - position) * sizeof heads[0]);
  std::memmove(static_cast<void*>(slots + position + 1), slots + position,
               (count - position) * sizeof slots[0]);
  slots[position] = slot;
  inserted = static_cast<uint16_t>(position);
  ++count;
  const bool at_edge = position == 0 || position + 1 == count;
  if (at_edge && (count == 1 || CommonPrefix(slots[0].key(), slots[count - 1].key()) < prefix ||
                  !InScale(slot.key()))) {
    Reindex();
    inserted = static_cast<uint16_t>(position);
  } else {
    heads[position] = HeadOf(slot.key());
  }
}

void LeafNode::Remove(uint32_t position) {
  ETCDD_CHECK(position < count);
  const uint32_t behind = count - position - 1u;
  std::memmove(heads + position, heads + position + 1, behind * sizeof heads[0]);
  std::memmove(static_cast<void*>(slots + position), slots + position + 1,
               behind * sizeof slots[0]);
  --count;
}

void LeafNode::MoveTail(uint32_t from, LeafNode* to) {
  const uint32_t moved = count - from;
  ETCDD_CHECK(to->count + moved <= kCapacity);
  std::memcpy(static_cast<void*>(to->slots + to->count), slots + from, moved * sizeof slots[0]);
  to->count = static_cast<uint16_t>(to->count + moved);
  count = static_cast<uint16_t>(from);
  Reindex();
  to->Reindex();
  summary = Summarize();
  to->summary = to->Summarize();
}

void LeafNode::MoveAllToFrontOf(LeafNode* to) {
  ETCDD_CHECK(to->count + count <= kCapacity);
  std::memmove(static_cast<void*>(to->slots + count), to->slots, to->count * sizeof slots[0]);
  std::memcpy(static_cast<void*>(to->slots), slots, count * sizeof slots[0]);
  to->count = static_cast<uint16_t>(to->count + count);
  count = 0;
  summary = {};
  to->Reindex();
  to->summary = to->Summarize();
}

void LeafNode::Reindex() {
  inserted = kCapacity;
  if (count == 0) {
    prefix = 0;
    return;
  }
  const std::string_view first_key = slots[0].key();
  const std::string_view last_key = slots[count - 1].key();
  prefix = static_cast<uint32_t>(CommonPrefix(first_key, last_key));
  const uint32_t low = KeyHead<uint32_t>(first_key, prefix);
  const uint32_t span = KeyHead<uint32_t>(last_key, prefix) - low;
  // Room at both ends, more where ascending keys go on: each key outside of the scale costs a call.
  head_base = low - std::min(low, span / 4);
  const uint64_t top = uint64_t{low - head_base} + span + span / 2;
  head_shift = 0;
  while (top >> head_shift >= kHeadMax) ++head_shift;
  for (uint32_t i = 0; i < count; ++i) heads[i] = HeadOf(slots[i].key());
}

uint32_t LeafNode::CountLive(uint32_t begin, uint32_t end) const {
  uint32_t result = 0;
  for (uint32_t i = begin; i < end; ++i) result += slots[i].dead() ? 0 : 1;
  return result;
}

Summary LeafNode::Summarize() const {
  Summary sum;
  for (uint32_t i = 0; i < count; ++i) sum.Add(Summary::Of(slots[i]));
  return sum;
}

Usage LeafNode::UsageBefore(uint32_t position) const {
  const bool from_front = position <= count / 2u;
  const uint32_t begin = from_front ? 0 : position;
  const uint32_t end = from_front ? position : count;
  for (uint32_t i = begin; i < end; ++i) slots[i].PrefetchHistory();
  Usage sum;
  for (uint32_t i = begin; i < end; ++i) sum += slots[i].usage();
  return from_front ? sum : summary.usage - sum;
}

uint32_t InnerNode::ChildFor(std::string_view key) const {
  if (count <= 1) return 0;
  if (prefix > 0) {
    const std::string_view shared = std::string_view(separators[0]).substr(0, prefix);
    const int order = key.substr(0, prefix).compare(shared);  // a shorter key is below
    if (order < 0) return 0;
    if (order > 0) return count - 1;
  }
  const uint64_t head = KeyHead<uint64_t>(key, prefix);
  uint32_t position =
      CountLeading(heads, count - 1, [head](uint64_t other) { return other <= head; });
  while (position > 0 && heads[position - 1] == head && key < separators[position - 1]) --position;
  return position;
}

void InnerNode::InsertAfter(uint32_t position, std::string separator, void* child,
                            const Summary& summary) {
  ETCDD_CHECK(count < kCapacity && position < count);
  std::shift_right(separators + position, separators + count, 1);
  std::shift_right(children + position + 1, children + count + 1, 1);
  std::shift_right(below + position + 1, below + count + 1, 1);
  separators[position] = std::move(separator);
  children[position + 1] = child;
  below[position + 1] = summary;
  ++count;
  Reindex();
}

void InnerNode::Remove(uint32_t position) {
  ETCDD_CHECK(position < count);
  std::shift_left(children + position, children + count, 1);
  std::shift_left(below + position, below + count, 1);
  if (count > 1) {
    std::shift_left(separators + (position == 0 ? 0 : position - 1), separators + (count - 1), 1);
    separators[count - 2].clear();
  }
  --count;
  Reindex();
}

std::string InnerNode::Split(uint32_t from, InnerNode* to) {
  ETCDD_CHECK(from >= 1 && from < count && to->count == 0);
  std::string middle = std::move(separators[from - 1]);
  separators[from - 1].clear();
  std::copy(children + from, children + count, to->children);
  std::copy(below + from, below + count, to->below);
  std::swap_ranges(separators + from, separators + (count - 1), to->separators);
  to->count = count - from;
  count = from;
  Reindex();
  to->Reindex();
  return middle;
}

void InnerNode::Reindex() {
  if (count <= 1) {
    prefix = 0;
    return;
  }
  prefix = static_cast<uint32_t>(CommonPrefix(separators[0], separators[count - 2]));
  for (uint32_t i = 0; i + 1 < count; ++i) heads[i] = KeyHead<uint64_t>(separators[i], prefix);
}

Summary InnerNode::Summarize() const {
  Summary sum;
  for (uint32_t i = 0; i < count; ++i) sum.Add(below[i]);
  return sum;
}

Usage InnerNode::UsageBefore(uint32_t position) const {
  Usage sum;
  for (uint32_t i = 0; i < position; ++i) sum += below[i].usage;
  return sum;
}

}  // namespace etcdd::mvcc
