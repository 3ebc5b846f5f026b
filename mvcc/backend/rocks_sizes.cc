#include "mvcc/backend/rocks_sizes.h"

#include <algorithm>
#include <string>

namespace etcdd::mvcc {
namespace {

using Properties = rocksdb::DB::Properties;

uint64_t IntProperty(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* family,
                     const std::string& name) {
  uint64_t value = 0;
  return db->GetIntProperty(family, name, &value) ? value : 0;
}

uint64_t FileBytes(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* family) {
  return IntProperty(db, family, Properties::kLiveSstFilesSize) +
         IntProperty(db, family, Properties::kLiveBlobFileSize);
}

}  // namespace

// With the growth, loaded data counts as if clients had written it here. But the growth never fills
// the quota: what fits in the files is not refused.
uint64_t RocksSizes::in_use_bytes() const {
  const uint64_t bytes = in_use_bytes_ + written_bytes_;
  return std::clamp(grown_bytes_max_, bytes, bytes + growth_bytes_);
}

void RocksSizes::Refresh() {
  const absl::MutexLock lock(&mu_);
  RefreshLocked();
}

void RocksSizes::OnLoaded() {
  const uint64_t garbage = IntProperty(db_, families_.key, Properties::kLiveBlobFileGarbageSize);
  OnMeasured(last_flush(), {TableState{.bytes = FileBytes(db_, families_.key) - garbage}}, {});
}

void RocksSizes::OnFlush(uint64_t table, uint64_t bytes) {
  const absl::MutexLock lock(&mu_);
  if (table > measured_flush_) later_flushes_[table] = bytes;
  RefreshLocked();
}

uint64_t RocksSizes::last_flush() const {
  const absl::MutexLock lock(&mu_);
  return later_flushes_.empty() ? measured_flush_ : later_flushes_.rbegin()->first;
}

uint64_t RocksSizes::BytesAfter(uint64_t flush) const {
  uint64_t sum = IntProperty(db_, families_.key, Properties::kCurSizeAllMemTables);
  const absl::MutexLock lock(&mu_);
  for (const auto& [table, bytes] : later_flushes_) sum += table > flush ? bytes : 0;
  return sum;
}

void RocksSizes::OnMeasured(uint64_t last_flush, const std::vector<TableState>& tables,
                            const GarbagePressure& pressure) {
  const absl::MutexLock lock(&mu_);
  later_flushes_.erase(later_flushes_.begin(), later_flushes_.upper_bound(last_flush));
  measured_flush_ = last_flush;
  live_bytes_ = 0;
  uint64_t growth_bytes = 0;
  for (const TableState& table : tables) {
    live_bytes_ += table.live_bytes();
    growth_bytes += table.growth_bytes;
  }
  growth_bytes_ = growth_bytes;
  pressure_ = pressure;
  RefreshLocked();
}

void RocksSizes::RefreshLocked() {
  uint64_t flushed = 0;
  for (const auto& [table, bytes] : later_flushes_) flushed += bytes;
  const uint64_t written = written_bytes_;
  const uint64_t unflushed = IntProperty(db_, families_.key, Properties::kCurSizeAllMemTables);
  all_bytes_ = FileBytes(db_, families_.key) + unflushed + FileBytes(db_, families_.other) +
               IntProperty(db_, families_.other, Properties::kCurSizeAllMemTables);
  in_use_bytes_ = live_bytes_ + flushed + unflushed;
  written_bytes_ -= written;
  const GarbagePressure pressure{pressure_.limit_bytes, pressure_.used_bytes + flushed};
  paced_share_ = pressure.PacedShare();
  put_bytes_per_second_max_ = pressure.PutBytesPerSecondMax();
}

}  // namespace etcdd::mvcc
