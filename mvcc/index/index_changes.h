#pragma once

// The changes that a start finds behind the index's base, by key. Internal to index_load.
//
// Const methods may race.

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
  // Takes the changes that stand in `record` from `begin` on. They are newer than those before.
  absl::Status Add(std::string record, size_t begin);
  void Sort();

  // The rest requires Sort. By key, then by age.
  size_t size() const { return sorted_.size(); }
  IndexedChange At(size_t i) const { return At(sorted_[i]); }
  // The first one of a key that is not before `key`.
  size_t From(std::string_view key) const;

 private:
  struct Place {
    uint64_t head;  // of the key, behind the prefix that all share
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
