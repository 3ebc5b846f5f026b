#include "cmd/etcddutl/undo/recent_deletions.h"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/terminal.h"
#include "cmd/etcddutl/undo/report.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

class DeletionList {
 public:
  void Add(const mvccpb::Event& event) {
    if (event.kv().mod_revision() != current_.first) EndRevision();
    if (event.type() != mvccpb::Event::DELETE) {
      is_in_series_ = false;
    } else if (current_.keys++ == 0) {
      current_.first = current_.last = event.kv().mod_revision();
      current_.first_key = event.kv().key();
    }
  }

  // Oldest first. Call it once, after the last event.
  std::string Lines() {
    EndRevision();
    if (!latest_.empty() && largest_.first < latest_.front().first) latest_.push_front(largest_);
    std::string text;
    for (const Deleted& one : latest_) {
      absl::StrAppend(&text, "\n  --revision ", one.first - 1, " is before the deletion of ",
                      KeyCount(one.keys), one.last > one.first ? " one by one" : "",
                      one.keys > 1 ? ", such as " : ", ", utl::ForTerminal(one.first_key));
    }
    return text;
  }

 private:
  static constexpr size_t kLatestMax = 5;

  struct Deleted {
    int64_t first = 0;  // revisions
    int64_t last = 0;
    uint64_t keys = 0;
    std::string first_key;
  };

  // A loop that deletes one key at a time is one mistake, so such a series gets one line.
  void EndRevision() {
    const Deleted ended = std::exchange(current_, {});
    if (ended.keys == 0) return;
    if (is_in_series_ && ended.keys == 1) {
      latest_.back().last = ended.last;
      ++latest_.back().keys;
    } else {
      latest_.push_back(ended);
    }
    is_in_series_ = ended.keys == 1;
    if (latest_.back().keys >= largest_.keys) largest_ = latest_.back();
    if (latest_.size() > kLatestMax) latest_.pop_front();
  }

  Deleted current_;
  Deleted largest_;
  std::deque<Deleted> latest_;
  bool is_in_series_ = false;
};

}  // namespace

absl::StatusOr<std::string> RecentDeletionsText(const std::string& prefix, Cluster& cluster) {
  const KeyRange range = RangeOfPrefix(prefix);
  ETCDD_ASSIGN_OR_RETURN(const int64_t oldest, cluster.OldestRevision(range.key));
  etcdserverpb::WatchCreateRequest watch;
  watch.set_key(range.key);
  watch.set_range_end(range.end);
  watch.set_start_revision(oldest);
  DeletionList list;
  ETCDD_RETURN_IF_ERROR(cluster.ReadEvents(watch, [&list](const mvccpb::Event& event) {
    list.Add(event);
    return true;
  }));
  const std::string lines = list.Lines();
  return absl::StrCat(
      lines.empty() ? "The history has no deletion under this prefix."
                    : "The largest and the latest deletions under this prefix, oldest first:",
      lines,
      oldest > 1 ? "\nOlder history is compacted. To reach it, give --time and --env-file." : "");
}

}  // namespace etcdd::undo
