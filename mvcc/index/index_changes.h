#pragma once

// Sorts by key the changes that are newer than the stored index's base. Internal to index_load.
//
// Const methods may run concurrently.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "mvcc/index/index_records.h"
#include "mvcc/record.h"

namespace etcdd::mvcc {

absl::Status DamagedIndex(std::string_view what);

class IndexChanges {
 public:
  // Adds the changes encoded in `record` from offset `begin` on. Add the oldest record first.
  absl::Status Add(std::string record, size_t begin);
  void Sort();

  // The methods below require Sort, which orders the changes by key, then oldest first.
  size_t size() const { return sorted_.size(); }
  IndexedChange At(size_t i) const { return At(sorted_[i]); }
  // The position of the first change whose key is at least `key`.
  size_t From(std::string_view key) const;

 private:
  struct Place {
    uint64_t head;  // the key's first bytes after the prefix that all keys share
    uint32_t record;
    uint32_t offset;
  };
  IndexedChange At(const Place& place) const {
    return ReadChangeAgain(std::string_view(records_[place.record]).substr(place.offset));
  }
  std::string_view KeyOf(const Place& place) const { return RecordKey(At(place).stub); }

  std::deque<std::string> records_;  // the views into them stay valid
  std::vector<Place> sorted_;
  size_t shared_prefix_ = 0;
  std::string_view last_key_;
};

}  // namespace etcdd::mvcc
