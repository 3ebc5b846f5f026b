#pragma once

// Decides whether a user's roles permit a key or range. All permissions of all roles count
// together, so ranges that touch can cover a request that none covers alone (AUTH-026, AUTH-027).
//
// Each role has one index, which its users share. A check searches the indexes of the user's roles,
// so no memory grows with the combinations of roles.
//
// Confined to the loop.

#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/types/span.h"
#include "mvcc/read_options.h"
#include "mvcc/usage.h"

namespace authpb {
class Role;
}

namespace etcdd::auth {

using mvcc::kToTheEnd;

enum class Access { kRead, kWrite };

// A key, or a range of keys, named as in RangeRequest: `range_end` empty = that key, kToTheEnd =
// from `key` on. Views of the caller's bytes.
struct KeyRange {
  std::string_view key = {};
  std::string_view range_end = {};
};

// The keys that one role may read and write.
class RoleIndex {
 public:
  struct Range {
    std::string_view begin;
    std::string_view end;  // exclusive; empty: the range has no end
    bool EndsBefore(std::string_view key) const { return !end.empty() && end <= key; }
  };

  RoleIndex() = default;
  // Refers to the keys in `role`, so it is valid until `role` changes.
  explicit RoleIndex(const authpb::Role& role);
  RoleIndex(RoleIndex&&) = default;
  RoleIndex& operator=(RoleIndex&&) = default;

  // The ranges that hold `key` or later keys, ascending. They neither overlap nor touch.
  absl::Span<const Range> From(Access access, std::string_view key) const;
  uint64_t bytes() const;

 private:
  std::vector<Range> reads_;
  std::vector<Range> writes_;
  std::vector<char> ends_;  // of the permissions for a single key; the record has no end for those
};

using RoleIndexes = absl::Span<const RoleIndex* const>;

// Whether `roles` permit every key of `range`. A range that ends before it begins counts as its
// first key, so that the answer reveals nothing about other users' ranges.
bool Permits(RoleIndexes roles, Access access, const KeyRange& range);
// The parts of `span` that `roles` permit, ascending.
std::vector<mvcc::KeySpan> PermittedParts(RoleIndexes roles, Access access,
                                          const mvcc::KeySpan& span);

}  // namespace etcdd::auth
