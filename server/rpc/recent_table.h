#pragma once

// A map that keeps only the keys that were used last, because clients choose them.
//
// Not thread-safe.

#include <cstddef>
#include <list>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace etcdd::rpc {

template <typename Value, size_t kRowsMax>
class RecentTable {
 public:
  using Rows = std::list<std::pair<const std::string, Value>>;

  RecentTable() = default;
  RecentTable(const RecentTable&) = delete;
  RecentTable& operator=(const RecentTable&) = delete;

  // Makes this the newest row. A new one has a default value, and may replace the oldest.
  Value& Use(std::string_view key) {
    if (const auto found = index_.find(key); found != index_.end()) {
      rows_.splice(rows_.begin(), rows_, found->second);
      return rows_.front().second;
    }
    if (rows_.size() == kRowsMax) {
      index_.erase(rows_.back().first);
      rows_.pop_back();
    }
    rows_.emplace_front(key, Value());
    index_.emplace(rows_.front().first, rows_.begin());
    return rows_.front().second;
  }

  // Null if there is no such row.
  const Value* Find(std::string_view key) const {
    const auto found = index_.find(key);
    return found == index_.end() ? nullptr : &found->second->second;
  }

  // The newest first.
  const Rows& rows() const { return rows_; }

 private:
  Rows rows_;
  std::unordered_map<std::string_view, typename Rows::iterator> index_;  // views the keys of rows_
};

}  // namespace etcdd::rpc
