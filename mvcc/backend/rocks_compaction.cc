#include "mvcc/backend/rocks_compaction.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "mvcc/backend/rocks_options.h"
#include "rocksdb/options.h"

namespace etcdd::mvcc {
namespace {

class Partitioner final : public rocksdb::SstPartitioner {
 public:
  explicit Partitioner(std::vector<std::string> cuts) : cuts_(std::move(cuts)) {}

  const char* Name() const override { return "TableCuts"; }
  rocksdb::PartitionerResult ShouldPartition(const rocksdb::PartitionerRequest& request) override {
    const bool is_same = CanDoTrivialMove(*request.prev_user_key, *request.current_user_key);
    return is_same ? rocksdb::kNotRequired : rocksdb::kRequired;
  }
  bool CanDoTrivialMove(const rocksdb::Slice& first, const rocksdb::Slice& last) override {
    const auto cut = std::upper_bound(cuts_.begin(), cuts_.end(), first.ToStringView());
    return cut == cuts_.end() || *cut > last.ToStringView();
  }

 private:
  const std::vector<std::string> cuts_;
};

using TableList = std::vector<rocksdb::SstFileMetaData>;

std::vector<rocksdb::LevelMetaData> KeyLevels(const CompactionParts& parts) {
  rocksdb::ColumnFamilyMetaData files;
  parts.db->GetColumnFamilyMetaData(parts.families.key, &files);
  return std::move(files.levels);
}

bool Overlaps(const rocksdb::SstFileMetaData& table, const CleanupStep& step) {
  return table.smallestkey <= step.last && step.first <= table.largestkey;
}

// Copies the live values of their blob files too, because the family's options say so.
rocksdb::Status CompactTables(const CompactionParts& parts, const TableList& tables, int level) {
  std::vector<std::string> names;
  for (const rocksdb::SstFileMetaData& table : tables) names.push_back(table.relative_filename);
  if (names.empty()) return rocksdb::Status::OK();
  rocksdb::CompactionOptions options;
  if (level < kRecordsLevel) options.output_file_size_limit = kFileBytes;
  // RocksDB tells no listener of this kind of compaction.
  parts.space->BeginCompaction(tables.back().file_number);
  rocksdb::Status status = parts.db->CompactFiles(options, parts.families.key, names, level);
  parts.space->EndCompaction(status);
  return status;
}

// Leaves blob files alone. Unless `rewrites`, a table that overlaps no other is only moved.
rocksdb::CompactRangeOptions RangeOptions(const CompactionParts& parts, bool rewrites) {
  rocksdb::CompactRangeOptions options;
  options.canceled = parts.canceled;
  options.blob_garbage_collection_policy = rocksdb::BlobGarbageCollectionPolicy::kDisable;
  if (rewrites) {
    options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
  }
  return options;
}

// A compaction takes along all that its tables overlap. So a table of deletions that reaches beyond
// the step's range is divided first.
rocksdb::Status SeparateRange(const CompactionParts& parts, const CleanupStep& step) {
  for (const rocksdb::LevelMetaData& level : KeyLevels(parts)) {
    if (level.level == 0 || level.level == kRecordsLevel) continue;
    for (const rocksdb::SstFileMetaData& table : level.files) {
      const bool is_inside = step.first <= table.smallestkey && table.largestkey <= step.last;
      if (is_inside || !Overlaps(table, step)) continue;
      if (auto status = CompactTables(parts, {table}, level.level); !status.ok()) return status;
    }
  }
  return rocksdb::Status::OK();
}

}  // namespace

void TableCuts::Set(const std::vector<std::string>& cuts) {
  const absl::MutexLock lock(&mu_);
  cuts_ = cuts;
}

std::unique_ptr<rocksdb::SstPartitioner> TableCuts::CreatePartitioner(
    const rocksdb::SstPartitioner::Context& /*context*/) const {
  const absl::MutexLock lock(&mu_);
  return std::make_unique<Partitioner>(cuts_);
}

rocksdb::Status RunStep(const CompactionParts& parts, const CleanupStep& step) {
  parts.cuts->Set(step.cuts);
  if (step.kind == CleanupStep::kMergeDeletions) {
    TableList tables = KeyLevels(parts).front().files;
    // A flush may have added new records since the step was planned.
    std::erase_if(tables, [&](const auto& table) { return table.largestkey > step.last; });
    return CompactTables(parts, tables, kRecordsLevel - 1);
  }
  if (auto status = SeparateRange(parts, step); !status.ok()) return status;
  if (step.kind != CleanupStep::kRewrite) {
    const rocksdb::Slice first = step.first;
    const rocksdb::Slice last = step.last;
    return parts.db->CompactRange(RangeOptions(parts, step.kind == CleanupStep::kSplit),
                                  parts.families.key, &first, &last);
  }
  TableList tables;
  for (const rocksdb::LevelMetaData& level : KeyLevels(parts)) {
    for (const rocksdb::SstFileMetaData& table : level.files) {
      if (level.level > 0 && Overlaps(table, step)) tables.push_back(table);
    }
  }
  return CompactTables(parts, tables, kRecordsLevel);
}

rocksdb::Status RewriteOtherBuckets(const CompactionParts& parts) {
  return parts.db->CompactRange(RangeOptions(parts, /*rewrites=*/true), parts.families.other,
                                nullptr, nullptr);
}

}  // namespace etcdd::mvcc
