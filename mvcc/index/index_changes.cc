#include "mvcc/index/index_changes.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/index/tree_node.h"

namespace etcdd::mvcc {

absl::Status DamagedIndex(std::string_view what) {
  return absl::DataLossError(
      absl::StrCat("mvcc: the stored index is damaged: ", std::string(what)));
}

absl::Status IndexChanges::Add(std::string record, size_t begin) {
  const auto number = static_cast<uint32_t>(records_.size());
  records_.push_back(std::move(record));
  const std::string_view all = records_.back();
  std::string_view left = all.substr(begin);
  while (!left.empty()) {
    const auto offset = static_cast<uint32_t>(all.size() - left.size());
    const auto change = TakeChange(&left);
    if (!change) return DamagedIndex("a change is malformed");
    const std::string_view key = RecordKey(change->stub);
    shared_prefix_ =
        sorted_.empty() ? key.size() : std::min(shared_prefix_, CommonPrefix(key, last_key_));
    last_key_ = key;
    sorted_.push_back({0, number, offset});
  }
  return absl::OkStatus();
}

void IndexChanges::Sort() {
  for (Place& place : sorted_) place.head = KeyHead<uint64_t>(KeyOf(place), shared_prefix_);
  std::sort(sorted_.begin(), sorted_.end(), [this](const Place& a, const Place& b) {
    if (a.head != b.head) return a.head < b.head;
    const int keys = KeyOf(a).compare(KeyOf(b));
    if (keys != 0) return keys < 0;
    return a.record != b.record ? a.record < b.record : a.offset < b.offset;
  });
}

size_t IndexChanges::From(std::string_view key) const {
  const auto found =
      std::lower_bound(sorted_.begin(), sorted_.end(), key,
                       [this](const Place& place, std::string_view k) { return KeyOf(place) < k; });
  return static_cast<size_t>(found - sorted_.begin());
}

}  // namespace etcdd::mvcc
