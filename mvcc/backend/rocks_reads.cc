#include "mvcc/backend/rocks_reads.h"

#include <algorithm>
#include <array>

#include "mvcc/backend/rocks_read_places.h"
#include "mvcc/backend/rocks_status.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// Read together: enough to share the search in files, and few enough to hold them in memory
// however large each is.
constexpr size_t kRecordsTogether = 16;

std::string_view ToView(const rocksdb::Slice& slice) { return {slice.data(), slice.size()}; }

std::string PrefixedKey(Bucket bucket, std::string_view key) {
  std::string result;
  result.reserve(key.size() + 1);
  result.push_back(static_cast<char>(bucket));
  result.append(key);
  return result;
}

}  // namespace

class OpenViews::RocksView : public View {
 public:
  RocksView(rocksdb::DB* db, const Families& families, OpenViews* all)
      : db_(db), families_(families), all_(all) {
    const absl::MutexLock lock(&all_->mu_);
    options_.snapshot = db->GetSnapshot();
    entry_ = all_->sequences_.insert(options_.snapshot->GetSequenceNumber());
  }
  ~RocksView() override {
    db_->ReleaseSnapshot(options_.snapshot);
    const absl::MutexLock lock(&all_->mu_);
    all_->sequences_.erase(entry_);
  }
  RocksView(const RocksView&) = delete;
  RocksView& operator=(const RocksView&) = delete;

  absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const override {
    return ReadRecord(db_, families_, options_, bucket, key);
  }

  absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    return ScanRecords(db_, families_, options_, bucket, begin, end, visit);
  }

 private:
  rocksdb::DB* const db_;
  const Families families_;
  OpenViews* const all_;
  rocksdb::ReadOptions options_;
  std::multiset<uint64_t>::iterator entry_;
};

absl::StatusOr<std::string> ReadRecord(rocksdb::DB* db, const Families& families,
                                       const rocksdb::ReadOptions& options, Bucket bucket,
                                       std::string_view key) {
  std::string value;
  const rocksdb::Status status =
      bucket == Bucket::kKey ? db->Get(options, families.key, ToSlice(key), &value)
                             : db->Get(options, families.other, PrefixedKey(bucket, key), &value);
  ETCDD_RETURN_IF_ERROR(ReadStatus("backend read failed", status));
  return value;
}

void ReadRecords(
    rocksdb::DB* db, const Families& families, Bucket bucket, absl::Span<const std::string> keys,
    absl::FunctionRef<void(size_t place, const absl::StatusOr<std::string_view>& value)> take) {
  const bool is_key = bucket == Bucket::kKey;
  const rocksdb::ReadOptions options;
  const bool sorted = std::is_sorted(keys.begin(), keys.end());
  std::array<std::string, kRecordsTogether> prefixed;
  std::array<rocksdb::Slice, kRecordsTogether> slices;
  std::array<rocksdb::PinnableSlice, kRecordsTogether> values;
  std::array<rocksdb::Status, kRecordsTogether> statuses;
  for (size_t begin = 0; begin < keys.size(); begin += kRecordsTogether) {
    const size_t count = std::min(kRecordsTogether, keys.size() - begin);
    for (size_t i = 0; i < count; ++i) {
      if (!is_key) prefixed[i] = PrefixedKey(bucket, keys[begin + i]);
      slices[i] = is_key ? keys[begin + i] : prefixed[i];
    }
    db->MultiGet(options, is_key ? families.key : families.other, count, slices.data(),
                 values.data(), statuses.data(), sorted);
    for (size_t i = 0; i < count; ++i) {
      absl::Status status = ToStatus("backend read failed", statuses[i]);
      // Alone, it tells in which file it is.
      if (absl::IsDataLoss(status)) {
        const auto again = ReadRecord(db, families, options, bucket, keys[begin + i]);
        if (!again.ok()) status = again.status();
      }
      take(begin + i,
           status.ok() ? absl::StatusOr<std::string_view>(ToView(values[i])) : std::move(status));
      values[i].Reset();
    }
  }
}

absl::Status ScanRecords(
    rocksdb::DB* db, const Families& families, rocksdb::ReadOptions options, Bucket bucket,
    std::string_view begin, std::string_view end,
    absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) {
  const bool is_key = bucket == Bucket::kKey;
  const std::string from = is_key ? std::string(begin) : PrefixedKey(bucket, begin);
  std::string to(end);
  if (!is_key) {
    to = end.empty() ? std::string(1, static_cast<char>(static_cast<int>(bucket) + 1))
                     : PrefixedKey(bucket, end);
  }
  const rocksdb::Slice upper_bound(to);
  options.fill_cache = false;  // a scan must not push out what point reads need
  if (!to.empty()) options.iterate_upper_bound = &upper_bound;
  std::unique_ptr<rocksdb::Iterator> it(
      db->NewIterator(options, is_key ? families.key : families.other));
  for (it->Seek(from); it->Valid(); it->Next()) {
    std::string_view key = ToView(it->key());
    if (!is_key) key.remove_prefix(1);
    if (!visit(key, ToView(it->value()))) break;
  }
  return ReadStatus("backend scan failed", it->status());
}

std::unique_ptr<View> OpenViews::NewView(rocksdb::DB* db, const Families& families) {
  return std::make_unique<RocksView>(db, families, this);
}

std::multiset<uint64_t> OpenViews::Sequences() const {
  const absl::MutexLock lock(&mu_);
  return sequences_;
}

}  // namespace etcdd::mvcc
