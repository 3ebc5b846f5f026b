#include "mvcc/backend/rocks_backend.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <future>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/strings/numbers.h"
#include "absl/synchronization/mutex.h"
#include "mvcc/backend/rocks_cleaner.h"
#include "mvcc/backend/rocks_compaction.h"
#include "mvcc/backend/rocks_directory.h"
#include "mvcc/backend/rocks_disk.h"
#include "mvcc/backend/rocks_files.h"
#include "mvcc/backend/rocks_held_files.h"
#include "mvcc/backend/rocks_loader.h"
#include "mvcc/backend/rocks_manifest.h"
#if ETCDD_MUTEX_SAFE_FILES
#include "mvcc/backend/rocks_mutex_files.h"
#endif
#include "mvcc/backend/rocks_options.h"
#include "mvcc/backend/rocks_read_places.h"
#include "mvcc/backend/rocks_reads.h"
#include "mvcc/backend/rocks_sizes.h"
#include "mvcc/backend/rocks_space.h"
#include "mvcc/backend/rocks_status.h"
#include "rocksdb/advanced_cache.h"
#include "rocksdb/db.h"
#include "rocksdb/env.h"
#include "rocksdb/listener.h"
#include "rocksdb/write_batch.h"
#include "rocksdb/write_buffer_manager.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// RocksDB's own figures are asked for after this many written bytes.
constexpr uint64_t kSizeRefreshBytes = 256ull << 10;
constexpr uint64_t kDefaultQuotaBytes = 2ull << 30;

uint64_t QuotaOrDefault(std::optional<int64_t> quota_bytes) {
  return quota_bytes > 0 ? static_cast<uint64_t>(*quota_bytes) : kDefaultQuotaBytes;
}

// An unknown quota may be full.
uint64_t SizeBytesMax(std::optional<int64_t> quota_bytes) {
  if (!quota_bytes) return 0;
  return *quota_bytes < 0 ? UINT64_MAX : QuotaOrDefault(quota_bytes);
}

class RocksBatch : public Batch {
 public:
  explicit RocksBatch(rocksdb::ColumnFamilyHandle* key_family) : key_family_(key_family) {}

  void Put(Bucket bucket, std::string_view key, std::string_view value) override {
    bytes_ += key.size() + value.size();
    if (bucket == Bucket::kKey) {
      Check(batch_.Put(key_family_, ToSlice(key), ToSlice(value)));
      return;
    }
    const char prefix = static_cast<char>(bucket);
    const rocksdb::Slice parts[] = {{&prefix, 1}, ToSlice(key)};
    const rocksdb::Slice value_slice = ToSlice(value);
    Check(batch_.Put(nullptr, rocksdb::SliceParts(parts, 2), rocksdb::SliceParts(&value_slice, 1)));
    if (const auto level = FeatureLevelIn(bucket, key, value)) {
      Check(batch_.Put(ToSlice(kFormatKey), FormatValue(*level)));
    }
  }
  void Delete(Bucket bucket, std::string_view key) override {
    bytes_ += key.size();
    if (bucket == Bucket::kKey) {
      Check(batch_.Delete(key_family_, ToSlice(key)));
      return;
    }
    const char prefix = static_cast<char>(bucket);
    const rocksdb::Slice parts[] = {{&prefix, 1}, ToSlice(key)};
    Check(batch_.Delete(nullptr, rocksdb::SliceParts(parts, 2)));
  }
  size_t count() const override { return static_cast<size_t>(batch_.Count()); }
  size_t bytes() const override { return bytes_; }
  void Clear() override {
    batch_.Clear();
    bytes_ = 0;
  }

  rocksdb::WriteBatch* native() { return &batch_; }

 private:
  // Only a batch above 4 GiB can fail, and no request comes near.
  static void Check(const rocksdb::Status& status) {
    ETCDD_CHECK_MSG(status.ok(), status.ToString());
  }

  rocksdb::ColumnFamilyHandle* const key_family_;
  rocksdb::WriteBatch batch_;
  size_t bytes_ = 0;
};

// Remembers the first failure, which every later call returns. Hears of background failures, and
// outlives the database that calls it. Thread-safe.
class Health : public rocksdb::EventListener {
 public:
  explicit Health(const RocksDisk* disk) : disk_(disk) {}

  absl::Status Get() const {
    if (!failed_.load(std::memory_order_acquire)) return absl::OkStatus();
    absl::MutexLock lock(&mu_);
    return status_;
  }
  // Returns what Get returns from now on.
  absl::Status Fail(absl::Status status) {
    absl::MutexLock lock(&mu_);
    if (status_.ok()) status_ = std::move(status);
    failed_.store(true, std::memory_order_release);
    return status_;
  }
  void OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* status) override {
    if (reason == rocksdb::BackgroundErrorReason::kCompaction && status->IsNoSpace() &&
        !disk_->has_manifest_failed()) {
      *status = rocksdb::Status::OK();  // its input is untouched, so the database goes on
      return;
    }
    // The thread that read what is damaged calls this.
    FailInBackground(ReadStatus("backend background work failed", *status));
  }
  // After ENOSPC, RocksDB would resume despite `max_bgerror_resume_count`. If the manifest has
  // failed, that ends the process by an assertion.
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason /*reason*/, rocksdb::Status /*error*/,
                            bool* resumes) override {
    *resumes = false;
  }
  void FailInBackground(const absl::Status& status) {
    const absl::Status failure = Fail(status);
    ETCDD_LOG(kError, "storage background work failed",
              {{"error", std::string(failure.message())}});
  }

 private:
  const RocksDisk* const disk_;
  std::atomic<bool> failed_ = false;
  mutable absl::Mutex mu_;
  absl::Status status_ ABSL_GUARDED_BY(mu_);
};

// Connects RocksDB's threads with the cleaner, which starts later and stops sooner. Thread-safe.
class CleanerLink : public rocksdb::EventListener {
 public:
  // Null disconnects.
  void Connect(RocksCleaner* cleaner, RocksSizes* sizes) {
    const absl::MutexLock lock(&mu_);
    cleaner_ = cleaner;
    sizes_ = sizes;
  }
  void SetMemtablesFill(bool fill) { memtables_fill_ = fill; }

  // Nothing is paced that a start, a stop, a defragmentation or the writer waits for.
  double PacedShare(bool is_flush) const {
    const absl::ReaderMutexLock lock(&mu_);
    if (cleaner_ == nullptr || cleaner_->is_awaited() || (is_flush && memtables_fill_)) return 0;
    return sizes_->paced_share();
  }

  void OnFlushCompleted(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& job) override {
    const absl::ReaderMutexLock lock(&mu_);
    if (cleaner_ == nullptr || job.cf_id != kKeyFamilyId) return;
    uint64_t bytes = job.table_properties.data_size;
    for (const auto& file : job.blob_file_addition_infos) bytes += file.total_blob_bytes;
    sizes_->OnFlush(job.file_number, bytes);
    cleaner_->OnNewFiles();
  }

 private:
  mutable absl::Mutex mu_;
  RocksCleaner* cleaner_ ABSL_GUARDED_BY(mu_) = nullptr;
  RocksSizes* sizes_ ABSL_GUARDED_BY(mu_) = nullptr;
  std::atomic<bool> memtables_fill_ = false;
};

class RocksBackend : public Backend {
 public:
  RocksBackend(std::unique_ptr<RocksDisk> disk, std::unique_ptr<rocksdb::DB> db, Families families,
               std::shared_ptr<rocksdb::WriteBufferManager> memtables,
               std::shared_ptr<rocksdb::Cache> cache, std::shared_ptr<Health> health,
               std::shared_ptr<RocksSpace> space, std::shared_ptr<CleanerLink> link,
               TableCuts* cuts, std::optional<int64_t> quota_bytes, uint64_t spare_bytes,
               bool keeps_tables)
      : disk_(std::move(disk)),
        db_(std::move(db)),
        families_(families),
        memtables_(std::move(memtables)),
        memtable_bytes_max_(db_->GetOptions(families_.key).write_buffer_size),
        cache_(std::move(cache)),
        health_(std::move(health)),
        space_(std::move(space)),
        link_(std::move(link)),
        keeps_tables_(keeps_tables),
        sizes_(db_.get(), families_, SizeBytesMax(quota_bytes), spare_bytes),
        cleaner_({.compaction = {db_.get(), families_, space_.get(), cuts, &stop_cleaner_},
                  .sizes = &sizes_,
                  .views = &views_,
                  .quota_bytes = QuotaOrDefault(quota_bytes),
                  .flush = [this] { return FlushFamilies(); },
                  .health = [this] { return health_->Get(); },
                  .on_corruption =
                      [this](const absl::Status& status) { health_->FailInBackground(status); }}) {}

  // Call it once the files are known to be complete, and in a format of this release.
  void StartCleaner() {
    link_->Connect(&cleaner_, &sizes_);
    // A caller that would block needs an answer. A member asks first, before a flush and a write.
    space_->LetFlushesWait([this](bool has_begun) {
      return (has_begun || !is_flush_awaited_) &&
             FullMemtables(families_.key) <= kWaitingMemtablesMax &&
             FullMemtables(families_.other) <= kWaitingMemtablesMax;
    });
    // After a torn manifest the start may be refused, and a rescue needs the files as they are.
    // If the member goes on, its first write starts the cleaner.
    awaits_first_write_ = keeps_tables_;
    if (!awaits_first_write_) cleaner_.OnNewFiles();
  }

  ~RocksBackend() override {
    space_->OnClose();
    link_->Connect(nullptr, nullptr);
    stop_cleaner_ = true;
    cleaner_.Stop();
    flush_thread_.reset();
    const KeptTables kept(db_->GetEnv(), db_->GetName(), /*torn=*/false);
    // When broken or deleted, closing must not try to write once more.
    if (!health_->Get().ok() ||
        !db_->GetEnv()->FileExists(db_->GetName() + "/CURRENT").ok()) {
      (void)db_->SetDBOptions({{"avoid_flush_during_shutdown", "true"}});
    }
    (void)db_->DestroyColumnFamilyHandle(families_.key);
    (void)db_->DestroyColumnFamilyHandle(families_.other);
    const rocksdb::Status status = db_->Close();
    if (!status.ok()) {
      ETCDD_LOG(kWarn, "failed to close storage", {{"error", status.ToString()}});
    }
  }

  std::unique_ptr<Batch> NewBatch() override { return std::make_unique<RocksBatch>(families_.key); }

  absl::Status Write(Batch& batch) override {
    ETCDD_RETURN_IF_ERROR(health_->Get());
    rocksdb::WriteOptions options;
    options.disableWAL = true;
    const rocksdb::Status status = db_->Write(options, static_cast<RocksBatch&>(batch).native());
    if (!status.ok()) {
      return health_->Fail(ToStatus("backend write failed", status));
    }
    if (std::exchange(awaits_first_write_, false)) cleaner_.OnNewFiles();
    const uint64_t bytes = batch.bytes() + batch.count() * kRecordOverheadBytes;
    sizes_.OnWrite(bytes);
    if (unchecked_bytes_.fetch_add(bytes) + bytes >= kSizeRefreshBytes) {
      unchecked_bytes_ = 0;
      sizes_.Refresh();
      RefreshRoom();
    }
    return absl::OkStatus();
  }

  // A broken backend has room: the next Write tells of the failure.
  bool HasRoom() override {
    if (full_.load()) RefreshRoom();
    return !full_.load() || !health_->Get().ok();
  }
  absl::Duration DiskWait() const override { return disk_->Wait(); }

  std::unique_ptr<Loader> NewLoader() override {
    return NewRocksLoader(db_.get(), families_.other, families_.key, [this] {
      sizes_.OnLoaded();
      cleaner_.OnNewFiles();
    });
  }

  absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const override {
    return ReadRecord(db_.get(), families_, {}, bucket, key);
  }

  void GetMany(Bucket bucket, absl::Span<const std::string> keys,
               absl::FunctionRef<void(size_t place, const absl::StatusOr<std::string_view>& value)>
                   take) const override {
    ReadRecords(db_.get(), families_, bucket, keys, take);
  }

  absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    return ScanRecords(db_.get(), families_, {}, bucket, begin, end, visit);
  }

  std::unique_ptr<View> NewView() const override { return views_.NewView(db_.get(), families_); }

  absl::Status Flush() override {
    ETCDD_RETURN_IF_ERROR(health_->Get());
    const rocksdb::Status status = FlushFamilies();
    if (!status.ok()) {
      // A flush that has failed is in `health_` already. This one goes on when there is space.
      const absl::Status failure = ToStatus("backend flush failed", status);
      return status.IsNoSpace() ? failure : health_->Fail(failure);
    }
    if (keeps_tables_.exchange(false)) KeptTables::GiveUp(db_->GetEnv(), db_->GetName());
    return health_->Get();
  }

  void CompactHint(uint64_t deleted_bytes) override { cleaner_.OnDeleted(deleted_bytes); }
  void CompactIndexHint() override { cleaner_.OnIndexDeleted(); }
  void WhenCompacted(Compacted done) override { cleaner_.Defragment(std::move(done)); }
  bool AwaitsDiskSpace() const override {
    return cleaner_.awaits_disk_space() || space_->IsShort();
  }
  uint64_t PutBytesPerSecondMax() const override { return sizes_.put_bytes_per_second_max(); }

  uint64_t SizeBytes() const override { return sizes_.all_bytes(); }
  uint64_t SizeInUseBytes() const override { return sizes_.in_use_bytes(); }
  uint64_t UnmeasuredGarbageBytes() const override { return cleaner_.UnmeasuredGarbageBytes(); }

  uint64_t MemoryBytes() const override {
    uint64_t cache = 0;  // of both families
    (void)db_->GetIntProperty(families_.key, rocksdb::DB::Properties::kBlockCacheUsage, &cache);
    return cache + Property(rocksdb::DB::Properties::kSizeAllMemTables) +
           Property(rocksdb::DB::Properties::kEstimateTableReadersMem);
  }
  // SetMemory can lower the limit for all memtables, but not the size of one.
  MemtableUsage Memtables() const override {
    const uint64_t within_limit = memtables_->buffer_size() / kWaitingMemtablesMax;
    return {memtables_->memory_usage(), std::min(memtable_bytes_max_, within_limit),
            space_->has_waiting_flush()};
  }
  void SetMemory(const BackendMemory& memory) override {
    memtables_->SetBufferSize(MemtablesBytesMax(memory));
    cache_->SetCapacity(memory.block_cache_bytes);
  }

 private:
  // What a record costs beside key and value, about.
  static constexpr uint64_t kRecordOverheadBytes = 32;
  static constexpr std::chrono::milliseconds kInterruptionCheckInterval{50};

  uint64_t Property(const std::string& name) const {
    uint64_t total = 0;
    for (rocksdb::ColumnFamilyHandle* family : {families_.other, families_.key}) {
      uint64_t value = 0;
      if (db_->GetIntProperty(family, name, &value)) total += value;
    }
    return total;
  }

  // One at a time: each adds a memtable to those that wait, and too many of them hold up writes.
  // If the disk fills meanwhile, the caller gets NoSpace, and the flush waits without it.
  rocksdb::Status FlushFamilies() {
    const absl::MutexLock lock(&flush_mu_);
    if (space_->has_interrupted_flush()) return rocksdb::Status::NoSpace();
    is_flush_awaited_ = true;
    std::packaged_task<rocksdb::Status()> flush(
        [this] { return db_->Flush(rocksdb::FlushOptions(), {families_.other, families_.key}); });
    std::future<rocksdb::Status> flushed = flush.get_future();
    flush_thread_->Post(std::move(flush));
    bool is_done = false;
    while (!is_done && !space_->has_interrupted_flush()) {
      is_done = flushed.wait_for(kInterruptionCheckInterval) == std::future_status::ready;
    }
    is_flush_awaited_ = false;
    return is_done ? flushed.get() : rocksdb::Status::NoSpace();
  }

  void RefreshRoom() {
    const bool full =
        IsFull(families_.key, kKeyLevel0FilesMax) || IsFull(families_.other, kOtherLevel0FilesMax);
    full_.store(full);
    link_->SetMemtablesFill(full || memtables_->memory_usage() > memtables_->buffer_size() / 2);
  }
  uint64_t FullMemtables(rocksdb::ColumnFamilyHandle* family) const {
    uint64_t memtables = 0;
    (void)db_->GetIntProperty(family, rocksdb::DB::Properties::kNumImmutableMemTable, &memtables);
    return memtables;
  }
  bool IsFull(rocksdb::ColumnFamilyHandle* family, int level0_files_max) const {
    std::string text;
    int files = 0;
    (void)db_->GetProperty(family, rocksdb::DB::Properties::kNumFilesAtLevelPrefix + "0", &text);
    return FullMemtables(family) >= kWaitingMemtablesMax ||
           (absl::SimpleAtoi(text, &files) && files >= level0_files_max && !AwaitsDiskSpace());
  }

  // Fixed after construction.
  const std::unique_ptr<RocksDisk> disk_;
  const std::unique_ptr<rocksdb::DB> db_;
  const Families families_;
  const std::shared_ptr<rocksdb::WriteBufferManager> memtables_;
  const uint64_t memtable_bytes_max_;
  const std::shared_ptr<rocksdb::Cache> cache_;
  const std::shared_ptr<Health> health_;
  const std::shared_ptr<RocksSpace> space_;
  const std::shared_ptr<CleanerLink> link_;
  std::atomic<bool> keeps_tables_;
  absl::Mutex flush_mu_;
  std::unique_ptr<base::Strand> flush_thread_ = base::NewThreadStrand("etcdd-flush");
  std::atomic<bool> is_flush_awaited_ = false;  // by FlushFamilies

  std::atomic<uint64_t> unchecked_bytes_ = 0;  // written since Write last asked RocksDB
  // When RocksDB was last asked. A memtable holds many times what is written in between.
  std::atomic<bool> full_ = false;

  mutable OpenViews views_;
  RocksSizes sizes_;
  bool awaits_first_write_ = false;
  std::atomic<bool> stop_cleaner_ = false;
  RocksCleaner cleaner_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Backend>> OpenRocksBackend(const std::string& directory,
                                                          const BackendMemory& memory) {
  const auto wanted = [directory, parent = ParentOf(directory)](std::string_view path) {
    return path == directory || path == parent;
  };
  return OpenRocksBackend(directory, memory, std::make_shared<base::HeldPaths>(wanted));
}

absl::StatusOr<std::unique_ptr<Backend>> OpenRocksBackend(
    const std::string& directory, const BackendMemory& memory,
    const std::shared_ptr<base::HeldPaths>& held, std::optional<int64_t> quota_bytes,
    uint64_t spare_bytes) {
  const std::shared_ptr<rocksdb::FileSystem> files = HeldFiles(held);
#if ETCDD_MUTEX_SAFE_FILES
  const auto db_files = std::make_shared<MutexSafeFiles>(files, directory);
#else
  const auto& db_files = files;
#endif
  auto link = std::make_shared<CleanerLink>();
  auto disk = std::make_unique<RocksDisk>(
      db_files, [link](bool is_flush) { return link->PacedShare(is_flush); });
  rocksdb::Env* const env = disk->env();
  ETCDD_ASSIGN_OR_RETURN(const bool exists, LookAtDirectory(env, directory));
  ETCDD_RETURN_IF_ERROR(CheckSpaceToOpen(env, exists ? directory : ParentOf(directory)));
  TakeFromOthers(*held, directory);
  auto health = std::make_shared<Health>(disk.get());
  rocksdb::DBOptions db_options = MakeDbOptions(memory, health);
  auto space = std::make_shared<RocksSpace>(files, directory, db_options.write_buffer_manager);
  db_options.listeners.insert(db_options.listeners.end(), {space, link});
  db_options.env = env;
#if ETCDD_MUTEX_SAFE_FILES
  db_options.sst_file_manager = MutexSafeFiles::NewSstFileManager(env);
#endif
  // The process has one pool. A restore test's flush must not pause on the member's only thread.
  env->IncBackgroundThreadsIfNeeded(2, rocksdb::Env::HIGH);
  db_options.create_if_missing = !exists;
  bool torn = false;
  if (exists) {
    ETCDD_ASSIGN_OR_RETURN(torn, IsManifestTorn(env, directory));
    ETCDD_RETURN_IF_ERROR(CheckFamilies(db_options, directory));
  }
  FamilyOptions family_options = MakeFamilyOptions(memory);
  const auto cuts = std::make_shared<TableCuts>();  // the database keeps it
  family_options.key.sst_partitioner_factory = cuts;

  rocksdb::DB* db = nullptr;
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  rocksdb::Status status;
  bool keeps_tables = false;
  {
    const KeptTables kept(env, directory, torn);
    keeps_tables = kept.any();
    // Otherwise another thread deletes them, which knows nothing of `kept`.
    if (keeps_tables) db_options.avoid_unnecessary_blocking_io = false;
    status = rocksdb::DB::Open(db_options, directory,
                               {{rocksdb::kDefaultColumnFamilyName, family_options.other},
                                {kKeyFamily, family_options.key}},
                               &handles, &db);
  }
  if (!status.ok()) return OpenError(directory, status);
  const Families families{handles[0], handles[1]};
  auto backend = std::make_unique<RocksBackend>(
      std::move(disk), std::unique_ptr<rocksdb::DB>(db), families, db_options.write_buffer_manager,
      family_options.cache, std::move(health), std::move(space), std::move(link), cuts.get(),
      quota_bytes, spare_bytes, keeps_tables);
#if ETCDD_MUTEX_SAFE_FILES
  status = db_files->OnOpened();
  if (!status.ok()) return OpenError(directory, status);
#endif
  ETCDD_RETURN_IF_ERROR(CheckBlobFiles(db, families));
  ETCDD_RETURN_IF_ERROR(CheckFormat(db, families, directory));
  if (!exists) ETCDD_RETURN_IF_ERROR(SyncParent(env, directory));
  backend->StartCleaner();
  return std::unique_ptr<Backend>(std::move(backend));
}

}  // namespace etcdd::mvcc
