#include "mvcc/backend/rocks_regions.h"

#include <algorithm>
#include <utility>

#include "mvcc/backend/rocks_options.h"

namespace etcdd::mvcc {
namespace {

// A region ends with the table that takes it to this part of the family, within these bounds.
// Smaller ones are cheaper to rewrite, but each can add a small file to every merge of level 0.
constexpr uint64_t kRegionParts = 32;
constexpr uint64_t kRegionBytesMin = 2 << 20;
constexpr uint64_t kRegionBytesMax = kFileBytes / 2;

class Partitioner final : public rocksdb::SstPartitioner {
 public:
  explicit Partitioner(std::shared_ptr<const RegionEnds> ends) : ends_(std::move(ends)) {}

  const char* Name() const override { return "RocksRegions"; }
  rocksdb::PartitionerResult ShouldPartition(const rocksdb::PartitionerRequest& request) override {
    // The keys ascend, so most need one comparison.
    const std::string_view key = request.current_user_key->ToStringView();
    if (region_ == ends_->size() || key <= (*ends_)[region_]) return rocksdb::kNotRequired;
    region_ = RegionOf(*ends_, key);
    const bool is_same = RegionOf(*ends_, request.prev_user_key->ToStringView()) == region_;
    return is_same ? rocksdb::kNotRequired : rocksdb::kRequired;
  }
  bool CanDoTrivialMove(const rocksdb::Slice& first, const rocksdb::Slice& last) override {
    return RegionOf(*ends_, first.ToStringView()) == RegionOf(*ends_, last.ToStringView());
  }

 private:
  const std::shared_ptr<const RegionEnds> ends_;
  size_t region_ = 0;
};

}  // namespace

Tables TablesOf(const rocksdb::ColumnFamilyMetaData& family) {
  Tables tables;
  for (const rocksdb::LevelMetaData& level : family.levels) {
    for (const rocksdb::SstFileMetaData& table : level.files) tables.push_back(&table);
  }
  return tables;
}

uint64_t WantedBytes(const rocksdb::BlobMetaData& file) {
  return file.total_blob_bytes - std::min(file.total_blob_bytes, file.garbage_blob_bytes);
}

std::map<uint64_t, BlobRun> BlobRunsOf(const rocksdb::ColumnFamilyMetaData& family,
                                       const std::set<uint64_t>& ignored) {
  std::map<uint64_t, BlobRun> runs;
  for (const rocksdb::SstFileMetaData* table : TablesOf(family)) {
    const uint64_t oldest = table->oldest_blob_file_number;
    if (oldest != 0 && !ignored.contains(oldest)) runs[oldest].tables.push_back(table);
  }
  for (const rocksdb::BlobMetaData& file : family.blob_files) {
    const auto next = runs.upper_bound(file.blob_file_number);
    if (next == runs.begin() || ignored.contains(file.blob_file_number)) continue;
    BlobRun& run = std::prev(next)->second;
    run.files.push_back(file);
    run.wanted_bytes += WantedBytes(file);
    run.wanted_values += file.total_blob_count - file.garbage_blob_count;
  }
  return runs;
}

size_t RegionOf(const RegionEnds& ends, std::string_view key) {
  return static_cast<size_t>(std::lower_bound(ends.begin(), ends.end(), key) - ends.begin());
}

void RocksRegions::Update(const rocksdb::ColumnFamilyMetaData& family) {
  std::map<std::string_view, uint64_t> bytes_by_last_key;
  for (const auto* table : TablesOf(family)) bytes_by_last_key[table->largestkey] += table->size;
  for (const auto& [number, run] : BlobRunsOf(family)) {
    for (const auto* table : run.tables) {
      bytes_by_last_key[table->largestkey] += run.wanted_bytes / run.tables.size();
    }
  }
  const uint64_t region_bytes = std::clamp((family.size + family.blob_file_size) / kRegionParts,
                                           kRegionBytesMin, kRegionBytesMax);
  auto found = std::make_shared<RegionEnds>();
  uint64_t gathered = 0;
  for (const auto& [key, bytes] : bytes_by_last_key) {
    gathered += bytes;
    if (gathered < region_bytes) continue;
    found->emplace_back(key);
    gathered = 0;
  }
  const absl::MutexLock lock(&mu_);
  ends_ = std::move(found);
}

std::shared_ptr<const RegionEnds> RocksRegions::ends() const {
  const absl::MutexLock lock(&mu_);
  return ends_;
}

std::unique_ptr<rocksdb::SstPartitioner> RocksRegions::CreatePartitioner(
    const rocksdb::SstPartitioner::Context& /*context*/) const {
  return std::make_unique<Partitioner>(ends());
}

}  // namespace etcdd::mvcc
