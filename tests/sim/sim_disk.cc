#include "tests/sim/sim_disk.h"

#include <algorithm>
#include <array>
#include <limits>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "mvcc/backend/buckets.h"
#include "server/base/check.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "wal/segment.h"
#include "wal/synced_end.h"

namespace etcdd::sim {
namespace {

constexpr char kBackendFile[] = "CURRENT";
// Memtables are tiny while a disk has trouble, so that the few writes of a run fill them.
constexpr uint64_t kMemtableBytes = 1 << 20;
constexpr uint64_t kTinyMemtableBytes = 200;
constexpr size_t kFlushingMemtablesMax = 3;

// A file whose Sync takes the disk's time.
class SimFile final : public base::File {
 public:
  SimFile(SimDisk* disk, std::unique_ptr<base::File> file)
      : disk_(disk), file_(std::move(file)) {}

  absl::Status ReadAt(uint64_t offset, size_t size, std::string* out) override {
    return file_->ReadAt(offset, size, out);
  }
  using base::File::WriteAt;
  absl::Status WriteAt(uint64_t offset, absl::Span<const std::string_view> pieces) override {
    for (const std::string_view piece : pieces) unsynced_bytes_ += piece.size();
    return file_->WriteAt(offset, pieces);
  }
  absl::Status Sync() override {
    disk_->ChargeSync(std::exchange(unsynced_bytes_, 0));
    return file_->Sync();
  }
  void DropCache(uint64_t offset, uint64_t size) override { file_->DropCache(offset, size); }
  absl::Status Truncate(uint64_t size) override { return file_->Truncate(size); }
  absl::Status Preallocate(uint64_t size) override {
    return file_->Preallocate(std::min(size, disk_->preallocated_bytes_max()));
  }
  absl::StatusOr<uint64_t> Size() override { return file_->Size(); }
  absl::StatusOr<bool> TryLock() override { return file_->TryLock(); }

 private:
  SimDisk* const disk_;
  const std::unique_ptr<base::File> file_;
  uint64_t unsynced_bytes_ = 0;
};

class OpenedView final : public mvcc::View {
 public:
  OpenedView(SimDisk* disk, const mvcc::MemBackend* backend)
      : disk_(disk), backend_(backend), view_(backend->NewView()) {}

  absl::StatusOr<std::string> Get(mvcc::Bucket bucket, std::string_view key) const override {
    ETCDD_RETURN_IF_ERROR(disk_->Touch(backend_));
    return view_->Get(bucket, key);
  }
  absl::Status Scan(
      mvcc::Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    ETCDD_RETURN_IF_ERROR(disk_->Touch(backend_));
    return view_->Scan(bucket, begin, end, visit);
  }

 private:
  SimDisk* const disk_;
  const mvcc::MemBackend* const backend_;
  const std::unique_ptr<mvcc::View> view_;
};

// Passes everything on to one of the disk's backends. A flush takes the disk's time. As in RocksDB,
// a write blocks while all memtables are full; on a member's loop that fails the run.
class OpenedBackend final : public mvcc::PlainBackend {
 public:
  OpenedBackend(Scheduler* scheduler, SimDisk* disk, mvcc::MemBackend* backend)
      : scheduler_(scheduler), disk_(disk), backend_(backend) {}

  bool HasRoom() override {
    const mvcc::MemtableUsage memtables = Memtables();
    if (memtables.flush_awaits_space &&
        memtables.all_bytes >= kFlushingMemtablesMax * memtables.memtable_bytes_max) {
      return false;
    }
    return std::ranges::min(flush_ends_) <= scheduler_->Now();
  }
  std::unique_ptr<mvcc::Batch> NewBatch() override { return backend_->NewBatch(); }
  absl::Status Write(mvcc::Batch& batch) override {
    ETCDD_CHECK_MSG(HasRoom() || !scheduler_->OnLoop(), "the loop blocks on full memtables");
    absl::Duration& first_end = *std::ranges::min_element(flush_ends_);
    scheduler_->Charge(std::max(first_end - scheduler_->Now(), absl::ZeroDuration()));
    if (Shortage* const shortage = disk_->shortage()) {
      shortage->memtables_bytes += batch.bytes();
      return backend_->Write(batch);
    }
    memtable_bytes_ += batch.bytes();
    if (memtable_bytes_ >= (disk_->sound() ? kMemtableBytes : kTinyMemtableBytes)) {
      memtable_bytes_ = 0;
      first_end = scheduler_->Now() + disk_->DrawFlushTime();
    }
    return backend_->Write(batch);
  }
  absl::StatusOr<std::string> Get(mvcc::Bucket bucket, std::string_view key) const override {
    ETCDD_RETURN_IF_ERROR(disk_->Touch(backend_));
    return backend_->Get(bucket, key);
  }
  std::unique_ptr<mvcc::View> NewView() const override {
    return std::make_unique<OpenedView>(disk_, backend_);
  }
  absl::Status Flush() override {
    scheduler_->Charge(disk_->DrawFlushTime());
    ETCDD_RETURN_IF_ERROR(disk_->Touch(backend_));
    Shortage* const shortage = disk_->shortage();
    if (shortage == nullptr || FlushIfItFits(shortage)) return backend_->Flush();
    return absl::ResourceExhaustedError("flush: No space left on device");
  }
  mvcc::MemtableUsage Memtables() const override {
    Shortage* const shortage = disk_->shortage();
    if (shortage == nullptr) return {};
    const bool waits =
        shortage->memtables_bytes > shortage->memtable_bytes_max && !FlushIfItFits(shortage);
    return {shortage->memtables_bytes, shortage->memtable_bytes_max, waits};
  }
  void CompactHint(uint64_t deleted_bytes) override { backend_->CompactHint(deleted_bytes); }
  void WhenCompacted(Compacted done) override { backend_->WhenCompacted(std::move(done)); }
  uint64_t PutBytesPerSecondMax() const override { return disk_->put_rate(); }
  uint64_t SizeBytes() const override { return backend_->SizeBytes(); }
  uint64_t SizeInUseBytes() const override { return backend_->SizeInUseBytes(); }

 private:
  static bool FlushIfItFits(Shortage* shortage) {
    if (!base::FlushFits(shortage->database_free_bytes, shortage->memtables_bytes)) return false;
    shortage->database_free_bytes -= std::exchange(shortage->memtables_bytes, 0);
    return true;
  }

  Scheduler* const scheduler_;
  SimDisk* const disk_;
  mvcc::MemBackend* const backend_;
  uint64_t memtable_bytes_ = 0;
  std::array<absl::Duration, kFlushingMemtablesMax> flush_ends_;
};

}  // namespace

SimDisk::SimDisk(Scheduler* scheduler, uint64_t seed)
    : scheduler_(scheduler),
      random_(base::NewSeededRandom(seed)),
      files_(std::make_unique<testing::FaultFileSystem>()) {}

absl::StatusOr<std::unique_ptr<mvcc::Backend>> SimDisk::OpenBackend(const std::string& path) {
  if (!Exists(base::JoinPath(path, kBackendFile))) ETCDD_RETURN_IF_ERROR(MakeBackend(path));
  ETCDD_ASSIGN_OR_RETURN(mvcc::MemBackend* const backend, BackendIn(path));
  return std::make_unique<OpenedBackend>(scheduler_, this, backend);
}

absl::StatusOr<mvcc::MemBackend*> SimDisk::BackendIn(const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const std::string text,
                         base::ReadFile(*this, base::JoinPath(path, kBackendFile)));
  int id = 0;
  if (!absl::SimpleAtoi(text, &id)) return absl::DataLossError("the backend does not open");
  return &backends_[id];
}

// As RocksDB, whole or not at all.
absl::Status SimDisk::MakeBackend(const std::string& path) {
  ETCDD_RETURN_IF_ERROR(CreateDirs(path));
  const std::string draft = base::JoinPath(path, "draft");
  ETCDD_ASSIGN_OR_RETURN(auto file, Open(draft, base::OpenMode::kTruncate));
  ETCDD_RETURN_IF_ERROR(file->WriteAt(0, absl::StrCat(++last_backend_)));
  ETCDD_RETURN_IF_ERROR(file->Sync());
  ETCDD_RETURN_IF_ERROR(Rename(draft, base::JoinPath(path, kBackendFile)));
  ETCDD_RETURN_IF_ERROR(SyncDir(path));
  return SyncDir(server::ParentOf(path));
}

// --- Damage --------------------------------------------------------------------------------------

// Only then does member/snap/wal-end tell damage from a torn write.
void SimDisk::MakeAllDurable() {
  files_->SyncAll();
  for (auto& [id, backend] : backends_) ETCDD_CHECK(backend.Flush().ok());
}

void SimDisk::RotStorage(uint64_t one_in) {
  const auto dir = server::CurrentBackendDir(*this, server::DataDir(kDataDir).SnapDir());
  rotten_ = BackendIn(dir->path).value();
  rotten_one_in_ = one_in;
  storage_damaged_ = true;
}

absl::Status SimDisk::Touch(const mvcc::MemBackend* backend) {
  if (backend != rotten_ || random_->Uniform(rotten_one_in_) != 0) return absl::OkStatus();
  return absl::DataLossError("a block of the backend has a wrong checksum");
}

void SimDisk::BreakStorage() {
  const auto dir = server::CurrentBackendDir(*this, server::DataDir(kDataDir).SnapDir());
  if (random_->Uniform(3) == 0) {
    ETCDD_CHECK(RemoveTree(dir->path).ok());
  } else {
    files_->Corrupt(base::JoinPath(dir->path, kBackendFile), 0, 0x40);
  }
  MakeAllDurable();
  storage_damaged_ = true;
}

void SimDisk::FlipLogByte() {
  const server::DataDir dir(kDataDir);
  const auto end = wal::ReadSyncedEnd(*this, dir.WalEndFile()).value();
  if (!end.has_value()) return;
  const std::string path = base::JoinPath(dir.WalDir(), wal::FormatSegmentName(end->place.segment));
  MakeAllDurable();
  // Often among the last entries, which the others may not have yet.
  const uint64_t size = end->place.offset;
  const uint64_t back = random_->Uniform(2) == 0 ? size : std::min<uint64_t>(size, 200);
  files_->Corrupt(path, size - 1 - random_->Uniform(back),
                  static_cast<uint8_t>(1 << random_->Uniform(8)));
  log_damaged_ = true;
}

void SimDisk::LoseLogEnd() {
  const server::DataDir dir(kDataDir);
  const auto end = wal::ReadSyncedEnd(*this, dir.WalEndFile()).value();
  if (!end.has_value()) return;
  const std::string path = base::JoinPath(dir.WalDir(), wal::FormatSegmentName(end->place.segment));
  switch (random_->Uniform(3)) {
    case 0:
      ETCDD_CHECK(RemoveTree(dir.WalDir()).ok());
      ETCDD_CHECK(CreateDirs(dir.WalDir()).ok());
      [[fallthrough]];
    case 1:
      RemoveFile(path).IgnoreError();
      // Without any segment the member takes its disk for not mounted.
      if (wal::ListSegments(*this, dir.WalDir())->empty()) {
        ETCDD_CHECK(Open(path, base::OpenMode::kCreate).ok());
      }
      break;
    default:
      ETCDD_CHECK(Open(path, base::OpenMode::kCreate)
                      .value()
                      ->Truncate(random_->Uniform(end->place.offset))
                      .ok());
  }
  MakeAllDurable();
  log_damaged_ = true;
}

void SimDisk::ForgetDamage(bool of_log_too) {
  storage_damaged_ = false;
  if (of_log_too) log_damaged_ = false;
}

// --- Copies --------------------------------------------------------------------------------------

SimDisk::Files SimDisk::CopyFiles(const std::string& dir) {
  Files files;
  files.dir = dir;
  if (Exists(dir)) CopyTree(dir, &files);
  return files;
}

void SimDisk::CopyTree(const std::string& path, Files* files) {
  const auto names = List(path);
  if (!names.ok()) {
    files->contents[path] = base::ReadFile(*this, path).value();
    return;
  }
  files->dirs.push_back(path);
  for (const std::string& name : *names) {
    // The probe of CheckWritable may be back after a power failure.
    if (name != kBackendFile && name != ".touch") CopyTree(base::JoinPath(path, name), files);
  }
  const auto backend = BackendIn(path);
  if (!backend.ok()) return;
  Files::Records& records = files->backends[path];
  std::vector<mvcc::Bucket> buckets = mvcc::ReplicatedBuckets();
  buckets.push_back(mvcc::Bucket::kIndex);
  for (const mvcc::Bucket bucket : buckets) {
    const auto take = [&](std::string_view key, std::string_view value) {
      records.emplace_back(bucket, key, value);
      return true;
    };
    ETCDD_CHECK((*backend)->NewView()->Scan(bucket, "", "", take).ok());
  }
}

void SimDisk::PutFiles(const Files& files) {
  Repair();
  files_->KillProcess();  // the power is back
  if (Exists(files.dir)) ETCDD_CHECK(RemoveTree(files.dir).ok());
  for (const std::string& dir : files.dirs) ETCDD_CHECK(CreateDirs(dir).ok());
  const auto write = [this](const std::string& path, const std::string& content) {
    ETCDD_CHECK(files_->Open(path, base::OpenMode::kTruncate).value()->WriteAt(0, content).ok());
  };
  for (const auto& [path, content] : files.contents) write(path, content);
  for (const auto& [dir, records] : files.backends) {
    write(base::JoinPath(dir, kBackendFile), absl::StrCat(++last_backend_));
    mvcc::MemBackend& backend = backends_[last_backend_];
    const auto batch = backend.NewBatch();
    for (const auto& [bucket, key, value] : records) batch->Put(bucket, key, value);
    ETCDD_CHECK(backend.Write(*batch).ok());
  }
  MakeAllDurable();
}

// --- Trouble -------------------------------------------------------------------------------------

void SimDisk::ChargeSync(uint64_t bytes) {
  scheduler_->Charge(DrawSyncTime() + time_per_byte_ * static_cast<int64_t>(bytes));
}

absl::Duration SimDisk::DrawFlushTime() {
  return std::max(DrawSyncTime(), flushes_stalled_until_ - scheduler_->Now());
}

absl::Duration SimDisk::DrawSyncTime() {
  const DiskSpeed speed = speed_.value_or(usual_);
  const int64_t span = absl::ToInt64Nanoseconds(speed.sync_max - speed.sync_min);
  absl::Duration took =
      speed.sync_min +
      absl::Nanoseconds(random_->Uniform(static_cast<uint64_t>(span > 0 ? span : 1)));
  if (speed.stall_one_in > 0 && random_->Uniform(speed.stall_one_in) == 0) {
    took += speed.stall_max / 100 * static_cast<int64_t>(random_->Uniform(100));
  }
  return std::max(took, stalled_until_ - scheduler_->Now());
}

void SimDisk::Stall(absl::Duration duration) {
  stalled_until_ = std::max(stalled_until_, scheduler_->Now() + duration);
  ++mishaps_;
}

void SimDisk::StallFlushes(absl::Duration duration) {
  flushes_stalled_until_ = std::max(flushes_stalled_until_, scheduler_->Now() + duration);
  ++mishaps_;
}

void SimDisk::FailSoon(testing::FileFault fault) {
  faulty_ = true;
  files_->Inject(std::move(fault));
}

void SimDisk::LosePowerAfter(uint64_t writes) {
  faulty_ = true;
  files_->PowerOffAfter(writes);
}

void SimDisk::SetRoom(uint64_t bytes) {
  full_ = true;
  files_->SetCapacity(files_->used_bytes() + bytes);
}

void SimDisk::Fill(const Shortage& shortage) {
  const uint64_t held = shortage_.value_or(shortage).memtables_bytes;
  shortage_ = shortage;
  shortage_->memtables_bytes = held;
  SetRoom(0);
  if (wal_free_bytes() > 0 || database_free_bytes() > 0) files_->SetCapacity(std::nullopt);
  ++mishaps_;
}

uint64_t SimDisk::wal_free_bytes() const {
  return shortage_.value_or(Shortage()).wal_free_bytes.value_or(database_free_bytes());
}

void SimDisk::Repair() {
  if (full_ || faulty_) repaired_at_ = scheduler_->Now();
  full_ = false;
  faulty_ = false;
  files_->SetCapacity(std::nullopt);
  files_->ClearFaults();
  files_->PowerOffAfter(std::numeric_limits<uint64_t>::max());
  put_rate_ = free_bytes_ = UINT64_MAX;
  shortage_.reset();
  EndSlowness();
  rotten_ = nullptr;
}

void SimDisk::CrashBackends() {
  faulty_ = false;
  if (shortage_.has_value()) shortage_->memtables_bytes = 0;
  // RocksDB may have flushed by itself, up to any batch.
  for (auto& [id, backend] : backends_) {
    backend.Crash(flushes_unasked_ ? random_->Uniform(backend.unflushed_batches() + 1) : 0);
  }
}

void SimDisk::Freeze() { files_->PowerOffAfter(0); }

void SimDisk::KillProcess() {
  files_->KillProcess();
  CrashBackends();
}

void SimDisk::PowerOff() {
  if (random_->Uniform(3) == 0) {
    files_->Crash();
  } else {
    files_->CrashAtRandom(*random_);
  }
  CrashBackends();
}

absl::StatusOr<std::unique_ptr<base::File>> SimDisk::Open(const std::string& path,
                                                          base::OpenMode mode) {
  auto file = files_->Open(path, mode);
  if (!file.ok()) return file.status();
  return std::make_unique<SimFile>(this, *std::move(file));
}

absl::Status SimDisk::Rename(const std::string& from, const std::string& to) {
  return files_->Rename(from, to);
}
absl::Status SimDisk::RemoveFile(const std::string& path) { return files_->RemoveFile(path); }
absl::Status SimDisk::RemoveTree(const std::string& path) { return files_->RemoveTree(path); }
absl::Status SimDisk::CreateDirs(const std::string& path) { return files_->CreateDirs(path); }
absl::StatusOr<std::vector<std::string>> SimDisk::List(const std::string& path) {
  return files_->List(path);
}
bool SimDisk::Exists(const std::string& path) { return files_->Exists(path); }
absl::Status SimDisk::SyncDir(const std::string& path) {
  ChargeSync();
  return files_->SyncDir(path);
}
absl::Status SimDisk::CheckWritable(const std::string& path) {
  return files_->CheckWritable(path);
}

}  // namespace etcdd::sim
