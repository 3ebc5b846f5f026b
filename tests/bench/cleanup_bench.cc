// Compares the backend's cleanup with RocksDB's own means (ADR 0030). It prints, for each load and
// each cleanup, the bytes written per stored byte that was put, and the peak size of the files per
// live byte. Background work finishes after each round.
//
//   cleanup_bench EMPTY_DIRECTORY

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "mvcc/backend/rocks_backend.h"
#include "mvcc/backend/rocks_options.h"
#include "rocksdb/db.h"
#include "rocksdb/utilities/table_properties_collectors.h"
#include "server/base/check.h"
#include "server/base/coding.h"

namespace etcdd::mvcc {
namespace {

constexpr uint64_t kLiveBytes = 256 << 20;
// Each round overwrites a twentieth of the data, and deletes the old records.
constexpr int kRoundsPerTurnover = 20;
constexpr int kWarmUpRounds = 20;
constexpr int kMeasuredRounds = 30;

uint64_t WrittenBytes() {
  std::ifstream counters("/proc/self/io");
  std::string name;
  uint64_t bytes = 0;
  while (name != "wchar:") ETCDD_CHECK(counters >> name >> bytes);
  return bytes;
}

class Database {
 public:
  virtual ~Database() = default;
  virtual void Put(const std::string& key, const std::string& value) = 0;
  virtual void DeleteAndSettle(const std::vector<std::string>& keys) = 0;
};

class WithOurCleanup final : public Database {
 public:
  explicit WithOurCleanup(const std::string& path) : backend_(*OpenRocksBackend(path, {})) {}

  void Put(const std::string& key, const std::string& value) override {
    const auto batch = backend_->NewBatch();
    batch->Put(Bucket::kKey, key, value);
    ETCDD_CHECK(backend_->Write(*batch).ok());
  }
  void DeleteAndSettle(const std::vector<std::string>& keys) override {
    const auto batch = backend_->NewBatch();
    for (const std::string& key : keys) batch->Delete(Bucket::kKey, key);
    ETCDD_CHECK(backend_->Write(*batch).ok() && backend_->Flush().ok());
    for (uint64_t before = 0; before != WrittenBytes(); absl::SleepFor(absl::Milliseconds(300))) {
      before = WrittenBytes();
    }
  }

 private:
  const std::unique_ptr<Backend> backend_;
};

// Leveled compaction, with CompactOnDeletionCollector if `marks`, and forced garbage collection of
// the oldest quarter of the blob files once a third of them is garbage.
class WithRocksDbCleanup final : public Database {
 public:
  WithRocksDbCleanup(const std::string& path, bool marks) {
    rocksdb::Options options;
    options.create_if_missing = true;
    options.compression = options.blob_compression_type = rocksdb::kLZ4Compression;
    options.write_buffer_size = BackendMemory().write_buffer_bytes;
    options.target_file_size_base = options.blob_file_size = kFileBytes;
    options.max_bytes_for_level_base = 4 * kFileBytes;
    options.enable_blob_files = options.enable_blob_garbage_collection = true;
    options.min_blob_size = kBlobBytesMin;
    options.blob_garbage_collection_age_cutoff = 0.25;
    options.blob_garbage_collection_force_threshold = 0.33;
    if (marks) {
      options.table_properties_collector_factories = {
          rocksdb::NewCompactOnDeletionCollectorFactory(0, 0, /*deletion_ratio=*/0.33)};
    }
    rocksdb::DB* db = nullptr;
    ETCDD_CHECK(rocksdb::DB::Open(options, path, &db).ok());
    db_.reset(db);
    writing_.disableWAL = true;
  }

  void Put(const std::string& key, const std::string& value) override {
    ETCDD_CHECK(db_->Put(writing_, key, value).ok());
  }
  void DeleteAndSettle(const std::vector<std::string>& keys) override {
    for (const std::string& key : keys) ETCDD_CHECK(db_->Delete(writing_, key).ok());
    ETCDD_CHECK(db_->Flush({}).ok() && db_->WaitForCompact({}).ok());
  }

 private:
  std::unique_ptr<rocksdb::DB> db_;
  rocksdb::WriteOptions writing_;
};

uint64_t DirectoryBytes(const std::string& path) {
  uint64_t bytes = 0;
  for (const auto& file : std::filesystem::directory_iterator(path)) {
    std::error_code gone;
    const uint64_t size = file.file_size(gone);
    if (!gone) bytes += size;
  }
  return bytes;
}

// Only each `hot_step`-th object changes. No value compresses.
void Measure(std::unique_ptr<Database> db, const std::string& path, size_t value_bytes,
             size_t hot_step) {
  std::mt19937_64 random(value_bytes);
  uint64_t revision = 0;
  const auto put = [&] {
    std::string value;
    while (value.size() < value_bytes) value += base::BigEndian64(random());
    std::string key = base::BigEndian64(++revision);
    db->Put(key, value);
    return key;
  };
  std::vector<std::string> objects(kLiveBytes / value_bytes);
  std::ranges::generate(objects, put);
  uint64_t written = 0;
  uint64_t peak = 0;
  for (int round = -kWarmUpRounds; round < kMeasuredRounds; ++round) {
    if (round == 0) written = WrittenBytes();
    std::vector<std::string> old(objects.size() / kRoundsPerTurnover);
    for (std::string& key : old) {
      key = std::exchange(objects[random() % objects.size() / hot_step * hot_step], put());
    }
    db->DeleteAndSettle(old);
    peak = std::max(peak, DirectoryBytes(path));
  }
  const double put_bytes = double{kLiveBytes} * kMeasuredRounds / kRoundsPerTurnover;
  std::printf(" %.1f / %.2f |", static_cast<double>(WrittenBytes() - written) / put_bytes,
              static_cast<double>(peak) / kLiveBytes);
  db.reset();
  std::filesystem::remove_all(path);
}

void Compare(const std::string& path) {
  std::puts("| value bytes | objects that change | ours | levels | with the collector |");
  for (const size_t value_bytes : {2000, 10'000}) {
    for (const size_t hot_step : {1, 10}) {
      std::printf("| %zu | %zu %% |", value_bytes, 100 / hot_step);
      Measure(std::make_unique<WithOurCleanup>(path), path, value_bytes, hot_step);
      for (const bool marks : {false, true}) {
        Measure(std::make_unique<WithRocksDbCleanup>(path, marks), path, value_bytes, hot_step);
      }
      std::puts("");
    }
  }
}

}  // namespace
}  // namespace etcdd::mvcc

int main(int argc, char** argv) {
  if (argc != 2 || !std::filesystem::is_directory(argv[1]) || !std::filesystem::is_empty(argv[1])) {
    std::fputs("usage: cleanup_bench EMPTY_DIRECTORY\n", stderr);
    return 2;
  }
  etcdd::mvcc::Compare(std::string(argv[1]) + "/db");
}
