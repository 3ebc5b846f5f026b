#pragma once

// May this user read, or write, this key or range? All permissions of all roles of a user count
// together: their ranges are merged once into two sorted lists without overlaps, so that a question
// costs one binary search, and ranges that touch each other cover a request together (AUTH-026,
// AUTH-027).
//
// Confined to the loop.

#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "mvcc/read_options.h"
#include "mvcc/usage.h"

namespace authpb {
class Permission;
}

namespace etcdd::auth {

using mvcc::kToTheEnd;

// A key, or a range of keys, named as in RangeRequest: `range_end` empty = that key, kToTheEnd =
// from `key` on. Views of the caller's bytes.
struct KeyRange {
  std::string_view key = {};
  std::string_view range_end = {};
};

// Disjoint ranges of keys. Add all, then Merge, then ask.
class RangeSet {
 public:
  void Add(const KeyRange& range);
  // Joins ranges that overlap or touch.
  void Merge();
  // Whether every key of `range` is inside. A range that ends before it begins holds no key; it
  // counts as its first key, so that nobody learns of ranges that are not his.
  // Requires: Merge was called after the last Add.
  bool Covers(const KeyRange& range) const;
  // The parts of `span` that are inside, ascending. Requires the same.
  std::vector<mvcc::KeySpan> PartsOf(const mvcc::KeySpan& span) const;
  size_t size() const { return ranges_.size(); }

 private:
  std::vector<mvcc::KeySpan> ranges_;  // by begin
};

// What a user's roles add up to.
struct MergedPermissions {
  RangeSet reads;
  RangeSet writes;

  // An undefined type is stored like any other and gives nothing (AUTH-016).
  void Add(const authpb::Permission& permission);
  void Merge() {
    reads.Merge();
    writes.Merge();
  }
};

// The merged permissions of the users that were asked about since the last change.
using PermissionCache = absl::flat_hash_map<std::string, MergedPermissions>;

}  // namespace etcdd::auth
