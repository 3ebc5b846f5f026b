#include "server/proxy/reply_cache.h"

#include <algorithm>
#include <utility>

#include "server/proxy/key_space.h"

namespace etcdd::proxy {
namespace {

bool BeginsBehind(const KeyRange& range, const KeyRange& other) {
  if (other.range_end.empty()) return range.key > other.key;
  return other.range_end != kToTheEnd && range.key >= other.range_end;
}

}  // namespace

bool Overlap(const KeyRange& a, const KeyRange& b) {
  return !BeginsBehind(a, b) && !BeginsBehind(b, a);
}

const std::string* ReplyCache::Find(std::string_view question, absl::Duration now) {
  while (!entries_.empty() && now - entries_.front().added > kCachedReplyAgeMax) {
    Erase(entries_.begin());
  }
  const auto found = by_question_.find(question);
  return found == by_question_.end() ? nullptr : &found->second->reply;
}

void ReplyCache::Add(std::string question, KeyRange range, std::string reply, int64_t revision,
                     absl::Duration now) {
  if (revision < written_revision_ || reply.size() > kCachedReplyBytesMax) return;
  if (const auto found = by_question_.find(question); found != by_question_.end()) {
    Erase(found->second);
  }
  bytes_ += question.size() + reply.size();
  entries_.push_back({std::move(question), std::move(range), std::move(reply), now});
  by_question_.emplace(entries_.back().question, std::prev(entries_.end()));
  while (entries_.size() > kCachedRepliesMax || bytes_ > kCachedBytesMax) Erase(entries_.begin());
}

void ReplyCache::OnWrite(const KeyRange& range, int64_t revision) {
  written_revision_ = std::max(written_revision_, revision);
  for (auto entry = entries_.begin(); entry != entries_.end();) {
    const auto next = std::next(entry);
    if (Overlap(entry->range, range)) Erase(entry);
    entry = next;
  }
}

void ReplyCache::Clear() {
  by_question_.clear();
  entries_.clear();
  bytes_ = 0;
  written_revision_ = 0;
}

void ReplyCache::Erase(Entries::iterator entry) {
  bytes_ -= entry->question.size() + entry->reply.size();
  by_question_.erase(entry->question);
  entries_.erase(entry);
}

}  // namespace etcdd::proxy
