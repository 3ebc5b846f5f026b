#pragma once

// The keys as a tree of names, like files in directories: what one level of it holds, and a search
// for names. Both take bounded steps, between which the index may change. They read no value.
//
// Both see only the keys inside `spans`, which ascend and do not overlap. Nothing in an answer
// depends on other keys.
//
// The caller keeps writers away from the index during a call.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/types/span.h"
#include "mvcc/index/tree_index.h"
#include "mvcc/usage.h"

namespace etcdd::mvcc {

// The names of one page have at most this many bytes, unless it has only one.
inline constexpr size_t kPageNameBytesMax = 1 << 20;

struct LevelEntry {
  std::string name;  // a whole key, or a prefix that ends with the separator
  bool is_key = false;
  Usage usage = {};
  friend bool operator==(const LevelEntry&, const LevelEntry&) = default;
};

// Of those keys in `spans` that begin with `prefix`.
Usage UsageOfPrefix(const TreeIndex& index, absl::Span<const KeySpan> spans,
                    std::string_view prefix);

struct LevelQuery {
  std::string prefix;
  std::string separator = "/";      // not empty
  std::vector<KeySpan> spans = {};  // inside the prefix
  bool with_keys = false;           // else only prefixes
  bool largest_first = false;       // by Usage::all_bytes, then by name; else by name
  size_t limit = 1;                 // at least 1
  std::optional<LevelEntry> after = std::nullopt;  // the last entry of the page before
};

// Finds one page of a level. It spends O(log n) on a prefix, however many keys that has. With the
// separator "/" it passes over subtrees whose keys cannot be on the page.
class LevelWalk {
 public:
  explicit LevelWalk(LevelQuery query);

  // Takes about a quarter of a millisecond. True: call again.
  bool Step(const TreeIndex& index);

  const LevelQuery& query() const { return query_; }
  // These two require that Step has said false.
  std::vector<LevelEntry> page() const { return {page_.begin(), page_.end()}; }
  bool more() const { return first_left_out_.has_value(); }

 private:
  struct Order {
    bool largest_first;
    bool operator()(const LevelEntry& a, const LevelEntry& b) const;
  };

  // Goes on from `next_` until `*work_left` is spent, or a prefix or the span ends.
  void Walk(const TreeIndex& index, int64_t* work_left);
  bool MayHoldEntry(const Summary& subtree) const;
  bool WantsKeyOf(uint64_t bytes) const;
  void Offer(LevelEntry entry);
  // The length of the prefix of this level that `key` is in; 0: it is in none.
  size_t PrefixLength(std::string_view key) const;
  void GoBehind(std::string_view prefix);
  bool done() const { return span_ == query_.spans.size() || (more() && !query_.largest_first); }

  const LevelQuery query_;
  const Order order_;
  size_t span_ = 0;
  std::string next_;  // the keys before it are done
  std::set<LevelEntry, Order> page_;
  size_t page_bytes_ = 0;
  std::optional<LevelEntry> first_left_out_;
};

struct FoundNames {
  std::vector<LevelEntry> keys;  // by name
  std::string next;              // the first key that was not looked at; empty: there is none
};
// Looks at a bounded number of keys from `from` on, and returns at most `limit` that contain
// `text` behind their first `skip` bytes. Deleted keys count while they have a history.
FoundNames SearchNames(const TreeIndex& index, absl::Span<const KeySpan> spans,
                       std::string_view from, size_t skip, std::string_view text, size_t limit);

}  // namespace etcdd::mvcc
