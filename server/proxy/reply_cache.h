#pragma once

// Replies to reads, for serializable reads that ask for the same again soon after: a client that
// asks in a tight loop troubles no member. A write that went through this proxy is seen at once,
// all others once the reply is kCachedReplyAgeMax old.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <list>
#include <string>
#include <string_view>
#include <unordered_map>

#include "absl/time/time.h"

namespace etcdd::proxy {

inline constexpr absl::Duration kCachedReplyAgeMax = absl::Seconds(1);
inline constexpr size_t kCachedRepliesMax = 1024;
inline constexpr size_t kCachedReplyBytesMax = 1 << 20;
inline constexpr size_t kCachedBytesMax = 64 << 20;

struct KeyRange {
  std::string key;
  std::string range_end;  // as in requests: empty is the key alone, a zero byte all from it on
};

bool Overlap(const KeyRange& a, const KeyRange& b);

class ReplyCache {
 public:
  // `question` is who asks, and what. Null when there is no reply; valid until the next change.
  const std::string* Find(std::string_view question, absl::Duration now);
  // `revision` is the one that the reply tells. One that a write has overtaken is not kept.
  void Add(std::string question, KeyRange range, std::string reply, int64_t revision,
           absl::Duration now);
  // A write of this range has been answered, with `revision`, or may have been done: 0.
  void OnWrite(const KeyRange& range, int64_t revision);
  // Forgets all replies and writes.
  void Clear();

  // A reply of an earlier revision may lack a write that went through this proxy.
  int64_t written_revision() const { return written_revision_; }
  size_t size() const { return entries_.size(); }

 private:
  struct Entry {
    std::string question;
    KeyRange range;
    std::string reply;
    absl::Duration added;
  };
  using Entries = std::list<Entry>;
  void Erase(Entries::iterator entry);

  Entries entries_;  // oldest first
  std::unordered_map<std::string_view, Entries::iterator> by_question_;
  size_t bytes_ = 0;
  int64_t written_revision_ = 0;  // of the last write
};

}  // namespace etcdd::proxy
