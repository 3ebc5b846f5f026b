#pragma once

// Implements the backend's point reads, scans and views on RocksDB. Private to this folder.

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/types/span.h"
#include "mvcc/backend/backend.h"
#include "rocksdb/db.h"

namespace etcdd::mvcc {

// The `key` bucket has a column family of its own, without a prefix. All other buckets share the
// default family, where a record's key begins with the bucket's number.
struct Families {
  rocksdb::ColumnFamilyHandle* other = nullptr;  // the default family
  rocksdb::ColumnFamilyHandle* key = nullptr;
};

inline rocksdb::Slice ToSlice(std::string_view bytes) { return {bytes.data(), bytes.size()}; }

// As Backend::Get, GetMany and Scan.
absl::StatusOr<std::string> ReadRecord(rocksdb::DB* db, const Families& families,
                                       const rocksdb::ReadOptions& options, Bucket bucket,
                                       std::string_view key);
void ReadRecords(
    rocksdb::DB* db, const Families& families, Bucket bucket, absl::Span<const std::string> keys,
    absl::FunctionRef<void(size_t place, const absl::StatusOr<std::string_view>& value)> take);
absl::Status ScanRecords(
    rocksdb::DB* db, const Families& families, rocksdb::ReadOptions options, Bucket bucket,
    std::string_view begin, std::string_view end,
    absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit);

// Makes views, and knows which are open: RocksDB tells only the oldest. Thread-safe.
class OpenViews {
 public:
  // `db` and this object outlive the view.
  std::unique_ptr<View> NewView(rocksdb::DB* db, const Families& families);
  // The RocksDB sequence number of each open view.
  std::multiset<uint64_t> Sequences() const;

 private:
  class RocksView;

  mutable absl::Mutex mu_;
  std::multiset<uint64_t> sequences_ ABSL_GUARDED_BY(mu_);
};

}  // namespace etcdd::mvcc
