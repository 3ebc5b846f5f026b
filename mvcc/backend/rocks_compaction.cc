#include "mvcc/backend/rocks_compaction.h"

#include <algorithm>
#include <string>

#include "rocksdb/options.h"
#include "rocksdb/write_batch.h"

namespace etcdd::mvcc {
namespace {

// So many small blob files are joined to larger ones, however little of them is garbage.
constexpr size_t kBlobFilesMax = 1000;
constexpr uint64_t kSmallBlobFileBytes = 32ull << 20;
// What a thorough compaction leaves, of the whole.
constexpr uint64_t kLeftParts = 20;

// Of the default family: under a prefix that no bucket has.
constexpr char kNoKey[] = "\xff";

uint64_t Wanted(const rocksdb::BlobMetaData& file) {
  return file.total_blob_bytes - std::min(file.total_blob_bytes, file.garbage_blob_bytes);
}

std::string LargestKey(const rocksdb::ColumnFamilyMetaData& family) {
  std::string largest;
  for (const rocksdb::LevelMetaData& level : family.levels) {
    for (const rocksdb::SstFileMetaData& file : level.files) {
      largest = std::max(largest, file.largestkey);
    }
  }
  return largest;
}

rocksdb::Status CompactRange(rocksdb::DB* db, const Families& families,
                             const rocksdb::CompactRangeOptions& options, std::string_view end) {
  // CompactRange flushes when memory holds records of its range, and up to RocksDB 8.0 it leaves
  // out a family that was empty when it looked: a batch written in that moment is torn. So all is
  // flushed before, and then each family gets a deletion of nothing.
  rocksdb::Status status = db->Flush(rocksdb::FlushOptions(), {families.other, families.key});
  if (!status.ok()) return status;
  // Behind all files, or the file that gets it would overlap them and have them written anew.
  rocksdb::ColumnFamilyMetaData family;
  db->GetColumnFamilyMetaData(families.key, &family);
  const std::string no_revision = std::max(std::string(end), LargestKey(family)) + '\0';
  rocksdb::WriteBatch batch;
  status = batch.Delete(families.other, kNoKey);
  if (status.ok()) status = batch.Delete(families.key, no_revision);
  rocksdb::WriteOptions write_options;
  write_options.disableWAL = true;
  if (status.ok()) status = db->Write(write_options, &batch);
  if (!status.ok()) return status;
  const rocksdb::Slice from("", 0);
  const rocksdb::Slice to = ToSlice(end);
  return db->CompactRange(options, families.key, &from, &to);
}

size_t FilesToEmptyThoroughly(const std::vector<rocksdb::BlobMetaData>& files) {
  uint64_t garbage = 0;
  uint64_t total = 0;
  size_t last = 0;
  for (size_t i = 0; i < files.size(); ++i) {
    garbage += files[i].garbage_blob_bytes;
    total += files[i].total_blob_bytes;
    if (files[i].garbage_blob_bytes > 0) last = i + 1;
  }
  return garbage > total / kLeftParts ? last : 0;
}

}  // namespace

size_t BlobFilesToEmpty(const std::vector<rocksdb::BlobMetaData>& files, uint64_t table_bytes) {
  uint64_t written = table_bytes;
  uint64_t given_back = 0;
  uint64_t best = 0;
  size_t count = 0;
  for (size_t i = 0; i < files.size(); ++i) {
    written += Wanted(files[i]);
    given_back += files[i].garbage_blob_bytes;
    if (given_back < written || given_back <= best) continue;
    best = given_back;
    count = i + 1;
  }
  if (count > 0 || files.size() <= kBlobFilesMax) return count;
  return written / files.size() < kSmallBlobFileBytes ? files.size() : 0;
}

rocksdb::Status CompactKeys(rocksdb::DB* db, const Families& families, std::string_view end,
                            bool thorough, bool again, std::atomic<bool>* canceled) {
  rocksdb::CompactRangeOptions options;
  options.exclusive_manual_compaction = false;
  // Files of the last level are rewritten only where deletions above them overlap.
  options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kIfHaveCompactionFilter;
  // What a view has kept lies there already, beside its deletion.
  if (again) {
    options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
  }
  options.canceled = canceled;
  if (!end.empty()) {
    rocksdb::Status status = CompactRange(db, families, options, end);
    if (!status.ok()) return status;
  }
  // Only after that it is known what of the blob files is garbage.
  rocksdb::ColumnFamilyMetaData family;
  db->GetColumnFamilyMetaData(families.key, &family);
  const size_t count = thorough ? FilesToEmptyThoroughly(family.blob_files)
                                : BlobFilesToEmpty(family.blob_files, family.size);
  if (count == 0) return rocksdb::Status::OK();
  options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForce;
  options.blob_garbage_collection_policy = rocksdb::BlobGarbageCollectionPolicy::kForce;
  // RocksDB multiplies by the number of files and rounds down.
  options.blob_garbage_collection_age_cutoff = std::min(
      1.0, (static_cast<double>(count) + 0.5) / static_cast<double>(family.blob_files.size()));
  return CompactRange(db, families, options, LargestKey(family));
}

}  // namespace etcdd::mvcc
