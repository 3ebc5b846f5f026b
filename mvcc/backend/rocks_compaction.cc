#include "mvcc/backend/rocks_compaction.h"

#include <algorithm>
#include <set>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "rocksdb/options.h"
#include "rocksdb/table_properties.h"
#include "rocksdb/write_batch.h"

namespace etcdd::mvcc {
namespace {

// So many small blob files are joined to larger ones, however little of them is garbage.
constexpr size_t kBlobFilesMax = 256;
constexpr uint64_t kSmallBlobFileBytes = 1 << 20;
// Likewise so many small tables in a row.
constexpr size_t kSmallTablesMax = 16;
constexpr uint64_t kSmallTableBytes = 1 << 20;
// Garbage up to this part of the live data is too expensive to remove, also near a limit.
constexpr uint64_t kLeftParts = 20;
// One step copies at most so many bytes out of blob files, or one file.
constexpr uint64_t kBlobStepBytesMax = 64 << 20;
// RocksDB's own compactions can change the files between our look at them and our step.
constexpr int kStepsInVainMax = 5;

// Of the default family: under a prefix that no bucket has, and after all buckets.
constexpr char kNoKey[] = "\xff";
constexpr char kBucketsEnd[] = {kBucketIdEnd, '\0'};
// No name of a revision ends so.
constexpr std::string_view kNoRevision("\0no revision", 12);

uint64_t Wanted(const rocksdb::BlobMetaData& file) {
  return file.total_blob_bytes - std::min(file.total_blob_bytes, file.garbage_blob_bytes);
}

struct TableRange {
  std::string first;
  std::string last;
  size_t tables = 0;
};

// The key ranges of the chosen tables. Neighbours in a level share one range.
std::vector<TableRange> RangesOf(const rocksdb::ColumnFamilyMetaData& family,
                                 absl::FunctionRef<bool(const rocksdb::SstFileMetaData&)> chosen) {
  std::vector<TableRange> ranges;
  for (const rocksdb::LevelMetaData& level : family.levels) {
    bool follows = false;
    for (const rocksdb::SstFileMetaData& table : level.files) {
      const bool is_chosen = chosen(table);
      if (is_chosen && !follows) ranges.push_back({table.smallestkey, {}});
      if (is_chosen) {
        ranges.back().last = table.largestkey;
        ++ranges.back().tables;
      }
      follows = is_chosen && level.level > 0;
    }
  }
  return ranges;
}

class GarbageRemover {
 public:
  GarbageRemover(rocksdb::DB* db, const Families& families, const RocksSpace& space,
                 const Cleanup& cleanup, std::atomic<bool>* canceled)
      : db_(db), families_(families), space_(space), cleanup_(cleanup) {
    merge_.exclusive_manual_compaction = false;
    merge_.canceled = canceled;
    rewrite_ = merge_;
    rewrite_.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
  }

  rocksdb::Status DropDeleted(rocksdb::ColumnFamilyHandle* family, const std::string& end) {
    rocksdb::Status status = Compact(family, merge_, {{"", end}});
    // Deletions reach the last level if they overlap nothing, or if a view keeps their records.
    rocksdb::TablePropertiesCollection tables;
    const rocksdb::ColumnFamilyMetaData files = FilesOf(family);
    if (status.ok()) status = db_->GetPropertiesOfAllTables(family, &tables);
    if (!status.ok()) return status;
    std::set<std::string> clean;
    for (const auto& [path, table] : tables) {
      if (table->num_deletions == 0) clean.insert(path.substr(path.rfind('/') + 1));
    }
    const auto has_garbage = [&](const rocksdb::SstFileMetaData& table) {
      return table.smallest_seqno <= cleanup_.unseen_up_to && table.smallestkey <= end &&
             !clean.contains(table.relative_filename);
    };
    if (cleanup_.unseen_up_to == 0) return status;
    status = Compact(family, rewrite_, RangesOf(files, has_garbage));
    return status.ok() ? JoinSmallTables(family) : status;
  }

  // Each cleanup can leave a small table that nothing ever overlaps.
  rocksdb::Status JoinSmallTables(rocksdb::ColumnFamilyHandle* family) {
    std::vector<TableRange> small =
        RangesOf(FilesOf(family), [](const auto& table) { return table.size < kSmallTableBytes; });
    std::erase_if(small, [](const TableRange& range) { return range.tables < kSmallTablesMax; });
    return Compact(family, rewrite_, small);
  }

  rocksdb::Status EmptyBlobFiles() {
    rocksdb::ColumnFamilyMetaData files = FilesOf(families_.key);
    const std::vector<rocksdb::BlobMetaData>& blobs = files.blob_files;
    const size_t count = BlobFilesToEmpty(blobs, files.size, GarbageBytesMax(files));
    if (count == 0) return rocksdb::Status::OK();
    const uint64_t last = blobs[count - 1].blob_file_number;
    for (int in_vain = 0; in_vain < kStepsInVainMax;) {
      const uint64_t oldest = blobs.front().blob_file_number;
      rocksdb::Status status = EmptyOldestBlobFiles(files, last);
      files = FilesOf(families_.key);
      if (!status.ok() || blobs.empty() || blobs.front().blob_file_number > last) return status;
      in_vain = blobs.front().blob_file_number == oldest ? in_vain + 1 : 0;
    }
    return rocksdb::Status::TryAgain("the oldest blob file is still in use");
  }

 private:
  rocksdb::ColumnFamilyMetaData FilesOf(rocksdb::ColumnFamilyHandle* family) const {
    rocksdb::ColumnFamilyMetaData files;
    db_->GetColumnFamilyMetaData(family, &files);
    return files;
  }

  uint64_t GarbageBytesMax(const rocksdb::ColumnFamilyMetaData& files) const {
    if (cleanup_.thorough) return 0;
    uint64_t live = files.size;
    for (const rocksdb::BlobMetaData& file : files.blob_files) live += Wanted(file);
    const uint64_t below_goal = cleanup_.size_goal_bytes - std::min(cleanup_.size_goal_bytes, live);
    return std::max(live / kLeftParts, std::min(below_goal, space_.SpareBytes() / 2));
  }

  // One step. It empties no file with a number above `last`.
  rocksdb::Status EmptyOldestBlobFiles(const rocksdb::ColumnFamilyMetaData& files, uint64_t last) {
    const std::vector<rocksdb::BlobMetaData>& blobs = files.blob_files;
    const uint64_t bytes_max = std::min(kBlobStepBytesMax, space_.SpareBytes() / 4);
    size_t count = 1;
    for (uint64_t bytes = Wanted(blobs.front()); count < blobs.size(); ++count) {
      bytes += Wanted(blobs[count]);
      if (bytes > bytes_max || blobs[count].blob_file_number > last) break;
    }
    rocksdb::CompactRangeOptions options = rewrite_;
    options.blob_garbage_collection_policy = rocksdb::BlobGarbageCollectionPolicy::kForce;
    // RocksDB multiplies by the number of files and rounds down.
    options.blob_garbage_collection_age_cutoff =
        std::min(1.0, (static_cast<double>(count) + 0.5) / static_cast<double>(blobs.size()));
    const auto refers_to_them = [&](const rocksdb::SstFileMetaData& table) {
      return table.oldest_blob_file_number != 0 &&
             table.oldest_blob_file_number <= blobs[count - 1].blob_file_number;
    };
    return Compact(families_.key, options, RangesOf(files, refers_to_them));
  }

  // RocksDB divides each range into jobs of `max_compaction_bytes`.
  rocksdb::Status Compact(rocksdb::ColumnFamilyHandle* family,
                          const rocksdb::CompactRangeOptions& options,
                          const std::vector<TableRange>& ranges) {
    for (const TableRange& range : ranges) {
      const rocksdb::Slice first = range.first;
      const rocksdb::Slice last = range.last;
      rocksdb::Status status = FlushBothFamilies();
      if (status.ok()) status = db_->CompactRange(options, family, &first, &last);
      if (!status.ok()) return status;
    }
    return rocksdb::Status::OK();
  }

  // CompactRange flushes when memory holds records of its range, and up to RocksDB 8.0 it leaves
  // out a family that was empty when it looked: a batch written in that moment is torn. So all is
  // flushed before, and then each family gets a deletion of nothing.
  rocksdb::Status FlushBothFamilies() {
    if (!space_.AllowsAttempt()) return rocksdb::Status::NoSpace();  // a failed flush is fatal
    rocksdb::Status status = db_->Flush(rocksdb::FlushOptions(), {families_.other, families_.key});
    // Behind all files, or the file that gets it would overlap them and have them written anew.
    std::string no_revision = cleanup_.key_bucket_end;
    for (const TableRange& range : RangesOf(FilesOf(families_.key), [](auto&) { return true; })) {
      no_revision = std::max(no_revision, range.last);
    }
    if (!no_revision.ends_with(kNoRevision)) no_revision += kNoRevision;
    rocksdb::WriteBatch batch;
    if (status.ok()) status = batch.Delete(families_.other, kNoKey);
    if (status.ok()) status = batch.Delete(families_.key, no_revision);
    rocksdb::WriteOptions options;
    options.disableWAL = true;
    return status.ok() ? db_->Write(options, &batch) : status;
  }

  rocksdb::DB* const db_;
  const Families families_;
  const RocksSpace& space_;
  const Cleanup& cleanup_;
  // The first rewrites files of the last level only where files above them overlap.
  rocksdb::CompactRangeOptions merge_;
  rocksdb::CompactRangeOptions rewrite_;
};

}  // namespace

size_t BlobFilesToEmpty(const std::vector<rocksdb::BlobMetaData>& files, uint64_t table_bytes,
                        uint64_t garbage_bytes_max) {
  uint64_t garbage = 0;
  for (const rocksdb::BlobMetaData& file : files) garbage += file.garbage_blob_bytes;
  const uint64_t required = garbage > garbage_bytes_max ? garbage - garbage_bytes_max / 2 : 0;
  uint64_t written = table_bytes;
  uint64_t given_back = 0;
  size_t count = 0;
  for (size_t i = 0; i < files.size(); ++i) {
    const bool is_required = given_back < required;
    written += Wanted(files[i]);
    given_back += files[i].garbage_blob_bytes;
    if (is_required || (given_back >= written && files[i].garbage_blob_bytes > 0)) count = i + 1;
  }
  if (count > 0 || files.size() <= kBlobFilesMax) return count;
  return written / files.size() < kSmallBlobFileBytes ? files.size() : 0;
}

rocksdb::Status RemoveGarbage(rocksdb::DB* db, const Families& families, const RocksSpace& space,
                              const Cleanup& cleanup, std::atomic<bool>* canceled) {
  GarbageRemover remover(db, families, space, cleanup, canceled);
  const bool keys = !cleanup.key_bucket_end.empty();
  rocksdb::Status status;
  if (keys) status = remover.DropDeleted(families.key, cleanup.key_bucket_end);
  if (status.ok() && cleanup.other_buckets) {
    status = remover.DropDeleted(families.other, kBucketsEnd);
  }
  // Only after that it is known what of the blob files is garbage.
  return status.ok() && (keys || cleanup.thorough) ? remover.EmptyBlobFiles() : status;
}

}  // namespace etcdd::mvcc
