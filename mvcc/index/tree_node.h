#pragma once

// The nodes of TreeIndex. Both kinds keep, per entry, a *head*: the first bytes of the entry's key
// after the prefix which all keys of the node share, as a big-endian number. A search compares
// heads, which lie side by side, and touches a key only where heads are equal. A leaf has 16 bits a
// head and spends them on what lies between its first and its last key.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>

#include "absl/types/span.h"
#include "mvcc/index/key_slot.h"
#include "server/base/coding.h"

namespace etcdd::mvcc {

inline size_t CommonPrefix(std::string_view a, std::string_view b) {
  const size_t end = a.size() < b.size() ? a.size() : b.size();
  size_t i = 0;
  while (i < end && a[i] == b[i]) ++i;
  return i;
}

// The first bytes of `key` from `skip` on, zero padded.
template <typename Head>
Head KeyHead(std::string_view key, size_t skip) {
  if constexpr (sizeof(Head) == 8) {
    if (skip + 8 <= key.size()) return base::ReadBigEndian64(key.data() + skip);
  } else if constexpr (sizeof(Head) == 4) {
    if (skip + 4 <= key.size()) {
      uint32_t head;
      std::memcpy(&head, key.data() + skip, sizeof head);
      return __builtin_bswap32(head);
    }
  }
  Head head = 0;
  for (size_t i = 0; i < sizeof(Head); ++i) {
    const size_t at = skip + i;
    const Head byte = at < key.size() ? static_cast<uint8_t>(key[at]) : Head{0};
    head = static_cast<Head>(head << 8 | byte);
  }
  return head;
}

// What the keys of a subtree add up to. The two bounds may be higher than the keys need.
struct Summary {
  Usage usage;
  uint64_t key_bytes_max = 0;        // Usage::all_bytes of one key
  uint32_t directory_bytes_max = 0;  // of one key, up to and with its last '/'

  static Summary Of(const KeySlot& slot) {
    const Usage usage = slot.usage();
    return {usage, usage.all_bytes(), static_cast<uint32_t>(slot.key().rfind('/') + 1)};
  }
  void Add(const Summary& other) {
    usage += other.usage;
    key_bytes_max = std::max(key_bytes_max, other.key_bytes_max);
    directory_bytes_max = std::max(directory_bytes_max, other.directory_bytes_max);
  }
  // Whether it is true of keys whose exact summary is `exact`.
  bool Describes(const Summary& exact) const {
    return usage == exact.usage && key_bytes_max >= exact.key_bytes_max &&
           directory_bytes_max >= exact.directory_bytes_max;
  }
};

struct LeafNode {
  static constexpr uint32_t kCapacity = 64;

  uint32_t prefix = 0;  // bytes shared by all keys
  uint16_t count = 0;
  uint16_t inserted = kCapacity;  // position of the last Insert; kCapacity: unknown
  // The scale of the heads: the four bytes after the prefix, less `head_base`, without the lowest
  // `head_shift` bits.
  uint16_t head_shift = 0;
  uint32_t head_base = 0;
  Summary summary;
  uint16_t heads[kCapacity];
  KeySlot slots[kCapacity];

  // First slot whose key is >= `key`; count when none. `*found`: it is equal.
  uint32_t LowerBound(std::string_view key, bool* found) const;
  // The slot with this key, or count. Touches fewer keys than LowerBound.
  uint32_t Find(std::string_view key) const;
  // The slots that may hold this key, told by heads alone.
  absl::Span<const KeySlot> Guess(std::string_view key) const;

  // Requires: room, and `position` is the place of the key. Neither changes `summary`.
  void Insert(uint32_t position, KeySlot slot);
  void Remove(uint32_t position);
  // Moves the slots from `from` on to the end of `to`, which comes right after or before it.
  void MoveTail(uint32_t from, LeafNode* to);
  void MoveAllToFrontOf(LeafNode* to);
  // Recomputes prefix and heads.
  void Reindex();
  // Never falls from one key to the next; outside of the scale it stays at the end.
  uint16_t HeadOf(std::string_view key) const {
    const uint32_t head = KeyHead<uint32_t>(key, prefix);
    if (head <= head_base) return 0;
    const uint32_t scaled = (head - head_base) >> head_shift;
    return scaled < kHeadMax ? static_cast<uint16_t>(scaled) : kHeadMax;
  }
  uint32_t CountLive(uint32_t begin, uint32_t end) const;
  // These two read records: of all slots, and of at most half of them.
  Summary Summarize() const;
  Usage UsageBefore(uint32_t position) const;

 private:
  static constexpr uint16_t kHeadMax = 0xffff;

  bool InScale(std::string_view key) const {
    return KeyHead<uint32_t>(key, prefix) >= head_base && HeadOf(key) < kHeadMax;
  }
  // Positions with this head: [first, last).
  std::pair<uint32_t, uint32_t> HeadRange(uint16_t head) const;
};

struct InnerNode {
  static constexpr uint32_t kCapacity = 64;

  uint32_t count = 0;   // children
  uint32_t prefix = 0;  // bytes shared by all separators
  uint64_t heads[kCapacity - 1];
  void* children[kCapacity];
  Summary below[kCapacity];  // each child
  // Keys below child i < separators[i] <= keys below child i + 1.
  std::string separators[kCapacity - 1];

  uint32_t ChildFor(std::string_view key) const;
  // Requires: room. Puts `child` behind `position`, divided by `separator`.
  void InsertAfter(uint32_t position, std::string separator, void* child, const Summary& summary);
  // Removes the child and one separator next to it.
  void Remove(uint32_t position);
  // Moves the children from `from` >= 1 on to the empty `to`; returns the separator between.
  std::string Split(uint32_t from, InnerNode* to);
  void Reindex();
  Summary Summarize() const;
  Usage UsageBefore(uint32_t position) const;
};

}  // namespace etcdd::mvcc
