#include "mvcc/index/key_levels.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace etcdd::mvcc {
namespace {

// A unit of work is a look at one short key.
constexpr int64_t kWorkPerStep = 4096;
constexpr int64_t kWorkPerSeek = 8;
constexpr int64_t kWorkPerPrefix = 16;
constexpr size_t kNameBytesPerWork = 128;

int64_t WorkFor(std::string_view key) {
  return 1 + static_cast<int64_t>(key.size() / kNameBytesPerWork);
}

// memmem takes linear time, whatever the text.
size_t FindText(std::string_view key, size_t skip, std::string_view text) {
  if (skip > key.size()) return std::string_view::npos;
  if (text.empty()) return skip;
  const void* found = memmem(key.data() + skip, key.size() - skip, text.data(), text.size());
  if (found == nullptr) return std::string_view::npos;
  return static_cast<size_t>(static_cast<const char*>(found) - key.data());
}

absl::Span<const KeySpan> SpansFrom(absl::Span<const KeySpan> spans, std::string_view key) {
  const KeySpan* first = std::partition_point(
      spans.begin(), spans.end(), [key](const KeySpan& span) { return span.EndsBefore(key); });
  return spans.subspan(static_cast<size_t>(first - spans.begin()));
}

}  // namespace

Usage UsageOfPrefix(const TreeIndex& index, absl::Span<const KeySpan> spans,
                    std::string_view prefix) {
  const KeySpan wanted = KeySpan::OfPrefix(prefix);
  Usage usage;
  for (const KeySpan& span : SpansFrom(spans, prefix)) {
    if (wanted.EndsBefore(span.begin)) break;
    const KeySpan part = span.Within(wanted);
    usage += index.UsageOf(part.begin, part.end);
  }
  return usage;
}

bool LevelWalk::Order::operator()(const LevelEntry& a, const LevelEntry& b) const {
  if (largest_first && a.usage.all_bytes() != b.usage.all_bytes()) {
    return a.usage.all_bytes() > b.usage.all_bytes();
  }
  return a.name < b.name;
}

LevelWalk::LevelWalk(LevelQuery query)
    : query_(std::move(query)), order_{query_.largest_first}, page_(order_) {
  if (!query_.after || query_.largest_first) return;
  const std::string& name = query_.after->name;
  if (const size_t length = PrefixLength(name); length > 0) {
    GoBehind(std::string_view(name).substr(0, length));
  } else {
    next_ = name;
  }
}

bool LevelWalk::Step(const TreeIndex& index) {
  for (int64_t work_left = kWorkPerStep; work_left > 0 && !done();) Walk(index, &work_left);
  return !done();
}

void LevelWalk::Walk(const TreeIndex& index, int64_t* work_left) {
  const KeySpan& span = query_.spans[span_];
  const auto may_hold_entry = [this](const Summary& subtree) { return MayHoldEntry(subtree); };
  *work_left -= kWorkPerSeek;
  TreeIndex::Path path;
  bool valid = index.Seek(std::max(next_, span.begin), &path);
  for (; valid && !done(); valid = index.NextWhere(may_hold_entry, &path)) {
    path.PrefetchAhead();
    const std::string_view key = path.slot().key();
    if (span.EndsBefore(key)) break;
    if (*work_left <= 0) {
      next_ = key;
      return;
    }
    *work_left -= WorkFor(key);
    if (const size_t length = PrefixLength(key); length > 0) {
      const std::string_view prefix = key.substr(0, length);
      *work_left -= kWorkPerPrefix;
      Offer({std::string(prefix), false, UsageOfPrefix(index, query_.spans, prefix)});
      return GoBehind(prefix);
    }
    const Usage usage = path.slot().usage();
    if (WantsKeyOf(usage.all_bytes())) Offer({std::string(key), true, usage});
  }
  ++span_;
}

bool LevelWalk::MayHoldEntry(const Summary& subtree) const {
  if (subtree.usage.all_bytes() == 0) return false;
  return query_.separator != "/" || subtree.directory_bytes_max > query_.prefix.size() ||
         WantsKeyOf(subtree.key_bytes_max);
}

// Names ascend, so a key loses against an earlier entry of its size.
bool LevelWalk::WantsKeyOf(uint64_t bytes) const {
  return query_.with_keys && (!more() || bytes > first_left_out_->usage.all_bytes());
}

void LevelWalk::Offer(LevelEntry entry) {
  if (entry.usage.all_bytes() == 0) return;
  if (query_.after && !order_(*query_.after, entry)) return;
  if (more() && !order_(entry, *first_left_out_)) return;
  page_bytes_ += entry.name.size();
  page_.insert(std::move(entry));
  while (page_.size() > query_.limit || (page_bytes_ > kPageNameBytesMax && page_.size() > 1)) {
    first_left_out_ = std::move(page_.extract(std::prev(page_.end())).value());
    page_bytes_ -= first_left_out_->name.size();
  }
}

size_t LevelWalk::PrefixLength(std::string_view key) const {
  const size_t found = FindText(key, query_.prefix.size(), query_.separator);
  return found == std::string_view::npos ? 0 : found + query_.separator.size();
}

void LevelWalk::GoBehind(std::string_view prefix) {
  next_ = KeySpan::OfPrefix(prefix).end;
  if (next_.empty()) span_ = query_.spans.size();
}

FoundNames SearchNames(const TreeIndex& index, absl::Span<const KeySpan> spans,
                       std::string_view from, size_t skip, std::string_view text, size_t limit) {
  FoundNames found;
  int64_t work_left = kWorkPerStep;
  for (const KeySpan& span : SpansFrom(spans, from)) {
    TreeIndex::Path path;
    bool valid = index.Seek(std::max<std::string_view>(from, span.begin), &path);
    for (; valid && !span.EndsBefore(path.slot().key()); valid = index.Next(&path)) {
      path.PrefetchAhead();
      const std::string_view key = path.slot().key();
      if (work_left <= 0 || found.keys.size() == limit) {
        found.next = key;
        return found;
      }
      work_left -= WorkFor(key);
      if (FindText(key, skip, text) == std::string_view::npos) continue;
      const Usage usage = path.slot().usage();
      if (usage.all_bytes() > 0) found.keys.push_back({std::string(key), true, usage});
    }
  }
  return found;
}

}  // namespace etcdd::mvcc
