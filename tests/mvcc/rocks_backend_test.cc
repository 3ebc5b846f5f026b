// What only the backend on disk has to show: how large values are kept, and what damage does.

#include "mvcc/backend/rocks_backend.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

// CMakeLists.txt has the linker send all calls of base::Crc32c through CountedCrc32c.
#define CRC32C_NAME "_ZN5etcdd4base6Crc32cEjSt17basic_string_viewIcSt11char_traitsIcEE"
uint32_t RealCrc32c(uint32_t seed, std::string_view data) asm("__real_" CRC32C_NAME);
uint32_t CountedCrc32c(uint32_t seed, std::string_view data) asm("__wrap_" CRC32C_NAME);

static std::atomic<uint64_t> crc32c_bytes = 0;
uint32_t CountedCrc32c(uint32_t seed, std::string_view data) {
  crc32c_bytes += data.size();
  return RealCrc32c(seed, data);
}

namespace etcdd::mvcc {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsSupersetOf;
using ::testing::Not;

constexpr size_t kValueBytes = 10000;

std::string Key(int number) { return absl::StrCat(absl::Dec(number, absl::kZeroPad8)); }

// Cannot be compressed, and is the same whenever it is asked for.
std::string Value(int number, size_t bytes = kValueBytes) {
  std::mt19937 random(static_cast<uint32_t>(number));
  std::string value(bytes, '\0');
  for (char& c : value) c = static_cast<char>(random());
  return value;
}

class RocksBackendTest : public ::testing::Test {
 protected:
  RocksBackendTest() {
    std::string name = (std::filesystem::temp_directory_path() / "rocks-XXXXXX").string();
    root_ = mkdtemp(name.data());
    options_.write_buffer_bytes = 1 << 20;
    Open();
  }
  ~RocksBackendTest() override {
    backend_.reset();
    std::filesystem::remove_all(root_);
  }

  void Open() {
    backend_.reset();
    auto opened = OpenRocksBackend(Path(), options_);
    ASSERT_TRUE(opened.ok()) << opened.status();
    backend_ = *std::move(opened);
  }
  std::string Path() const { return (root_ / "db").string(); }

  void Put(int first, int last, size_t bytes = kValueBytes) {
    for (int i = first; i < last; ++i) {
      auto batch = backend_->NewBatch();
      batch->Put(Bucket::kKey, Key(i), Value(i, bytes));
      batch->Put(Bucket::kMeta, "last", Key(i));
      ASSERT_TRUE(backend_->Write(*batch).ok());
    }
  }
  void Delete(int first, int last, int step = 1) {
    auto batch = backend_->NewBatch();
    for (int i = first; i < last; i += step) batch->Delete(Bucket::kKey, Key(i));
    ASSERT_TRUE(backend_->Write(*batch).ok());
  }
  static bool Eventually(const std::function<bool()>& holds) {
    absl::Notification never;
    for (int i = 0; i < 6000; ++i) {
      if (holds()) return true;
      never.WaitForNotificationWithTimeout(absl::Milliseconds(10));
    }
    return false;
  }
  // As after a compaction of the store.
  double MeasuredSize() {
    backend_->CompactHint(1 << 30);
    EXPECT_TRUE(Eventually([this] { return backend_->UnmeasuredGarbageBytes() == 0; }));
    return static_cast<double>(backend_->SizeInUseBytes());
  }
  void WaitUntilCompacted() {
    absl::Notification done;
    backend_->WhenCompacted([&done](const absl::Status& status) {
      EXPECT_TRUE(status.ok()) << status;
      done.Notify();
    });
    done.WaitForNotification();
  }
  std::vector<std::filesystem::path> Files(const std::string& extension) const {
    std::vector<std::filesystem::path> files;
    for (const auto& entry : std::filesystem::directory_iterator(Path())) {
      if (entry.path().extension() == extension) files.push_back(entry.path());
    }
    std::sort(files.begin(), files.end());
    return files;
  }
  std::vector<std::filesystem::path> TablesOfAtLeast(uint64_t bytes) const {
    std::vector<std::filesystem::path> tables = Files(".sst");
    std::erase_if(tables, [bytes](const auto& file) {
      std::error_code gone;
      return std::filesystem::file_size(file, gone) < bytes || gone;
    });
    return tables;
  }
  // Keyed by file name. Skips files that RocksDB deletes in the background after the listing.
  std::map<std::string, struct stat> StatusOfFiles() const {
    std::map<std::string, struct stat> files;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(root_)) {
      struct stat file {};
      if (stat(entry.path().c_str(), &file) != 0) {
        EXPECT_EQ(errno, ENOENT) << entry.path();
      } else if (S_ISREG(file.st_mode)) {
        files[entry.path().filename()] = file;
      }
    }
    return files;
  }
  // Number of records up to the end, or to the error.
  int Count(absl::Status* status) const {
    int count = 0;
    *status = backend_->NewView()->Scan(Bucket::kKey, "", "",
                                        [&count](std::string_view, std::string_view) {
                                          ++count;
                                          return true;
                                        });
    int without_view = 0;
    const auto counts = [&](std::string_view, std::string_view) { return ++without_view > 0; };
    EXPECT_EQ(backend_->Scan(Bucket::kKey, "", "", counts).code(), status->code());
    EXPECT_EQ(without_view, count);
    return count;
  }

  std::filesystem::path root_;
  BackendMemory options_;
  std::unique_ptr<Backend> backend_;
};

TEST_F(RocksBackendTest, WhatAViewHasKeptGoesWithIt) {
  for (const size_t bytes : {size_t{500}, kValueBytes}) {
    Put(0, 1000, bytes);
    auto older = backend_->NewView();
    Delete(0, 990);
    const auto newer = backend_->NewView();
    absl::Notification done;
    backend_->WhenCompacted([&done](const absl::Status& status) {
      EXPECT_TRUE(status.ok()) << status;
      done.Notify();
    });
    EXPECT_FALSE(done.WaitForNotificationWithTimeout(absl::Milliseconds(500)));
    older.reset();
    done.WaitForNotification();
    EXPECT_LT(backend_->SizeBytes(), 200 * bytes);
  }
}

TEST_F(RocksBackendTest, ClosesWhileACompactionWaitsForAView) {
  Put(0, 10);
  auto view = backend_->NewView();
  Delete(0, 10);
  backend_->WhenCompacted([](const absl::Status&) {});
  view.reset();
  Open();
}

void Damage(const std::filesystem::path& file, int64_t offset) {
  std::fstream bytes(file, std::ios::in | std::ios::out | std::ios::binary);
  bytes.seekg(offset);
  const auto old = static_cast<char>(bytes.get());
  bytes.seekp(offset);
  bytes.put(static_cast<char>(old ^ 1));
}

TEST_F(RocksBackendTest, LargeValuesAreKeptApartAndCounted) {
  Put(0, 300);
  ASSERT_TRUE(backend_->Flush().ok());
  EXPECT_FALSE(Files(".blob").empty());
  EXPECT_GE(backend_->SizeBytes(), 300 * kValueBytes);
  EXPECT_GE(backend_->SizeInUseBytes(), 300 * kValueBytes);
  Open();
  EXPECT_GE(backend_->SizeBytes(), 300 * kValueBytes);
  for (int i = 0; i < 300; i += 7) EXPECT_EQ(*backend_->Get(Bucket::kKey, Key(i)), Value(i));
}

TEST_F(RocksBackendTest, MemoryThatIsTakenAwayIsGivenBackWithTheNextWrite) {
  options_.write_buffer_bytes = 32 << 20;
  Open();
  Put(0, 1000);
  ASSERT_GT(backend_->MemoryBytes(), 1000 * kValueBytes);
  backend_->SetMemory({.block_cache_bytes = 1 << 20, .write_buffer_bytes = 1 << 20});
  Put(1000, 1001);
  absl::Notification never;  // it is written in the background
  for (int i = 0; i < 3000 && backend_->MemoryBytes() > 100 * kValueBytes; ++i) {
    never.WaitForNotificationWithTimeout(absl::Milliseconds(10));
  }
  EXPECT_LT(backend_->MemoryBytes(), 100 * kValueBytes);
  EXPECT_EQ(*backend_->Get(Bucket::kKey, Key(999)), Value(999));
}

TEST_F(RocksBackendTest, TablesStayThatATornManifestDoesNotName) {
  Put(0, 100, 100);
  ASSERT_TRUE(backend_->Flush().ok());
  const auto known = Files(".sst");
  Put(100, 200, 100);
  ASSERT_TRUE(backend_->Flush().ok());
  backend_.reset();
  std::vector<std::filesystem::path> lost = Files(".sst");
  std::erase_if(lost, [&known](const auto& path) { return path <= known.back(); });
  ASSERT_EQ(lost.size(), 2u);
  std::filesystem::path manifest;
  for (const auto& entry : std::filesystem::directory_iterator(Path())) {
    if (entry.path().filename().string().starts_with("MANIFEST")) manifest = entry.path();
  }
  std::filesystem::resize_file(manifest, std::filesystem::file_size(manifest) - 3);
  absl::Status status;
  for (int start = 0; start < 3; ++start) {
    Open();
    EXPECT_EQ(Count(&status), 100);
    EXPECT_THAT(Files(".sst"), IsSupersetOf(lost));
  }
  ASSERT_TRUE(backend_->Flush().ok());
  Open();
  EXPECT_THAT(Files(".sst"), Not(Contains(lost[0])));
  EXPECT_THAT(Files(".sst"), Not(Contains(lost[1])));
}

TEST_F(RocksBackendTest, ADamagedManifestIsRefused) {
  Put(0, 100, 100);
  backend_.reset();
  for (const auto& entry : std::filesystem::directory_iterator(Path())) {
    if (!entry.path().filename().string().starts_with("MANIFEST")) continue;
    Damage(entry.path(), static_cast<int64_t>(entry.file_size()) - 3);
    const absl::Status status = OpenRocksBackend(Path(), options_).status();
    EXPECT_TRUE(absl::IsDataLoss(status)) << status;
    EXPECT_THAT(std::string(status.message()), HasSubstr(entry.path().filename().string()));
  }
}

// RocksDB alone would open the state before that record, and delete the later tables.
TEST_F(RocksBackendTest, AManifestRecordWithAZeroedHeadIsRefused) {
  Put(0, 100, 100);
  ASSERT_TRUE(backend_->Flush().ok());
  std::string name;
  std::ifstream(Path() + "/CURRENT") >> name;
  const std::string manifest = absl::StrCat(Path(), "/", name);
  const auto next_record = static_cast<std::streamoff>(std::filesystem::file_size(manifest));
  Put(100, 200, 100);
  backend_.reset();
  const auto tables = Files(".sst");
  std::fstream(manifest).seekp(next_record) << std::string(7, '\0');

  const absl::Status status = OpenRocksBackend(Path(), options_).status();
  EXPECT_TRUE(absl::IsDataLoss(status)) << status;
  EXPECT_EQ(Files(".sst"), tables);
}

TEST_F(RocksBackendTest, FilesAreTheirOwnersAlone) {
  const auto check = [this] {
    int files = 0;
    for (const auto& [name, file] : StatusOfFiles()) {
      if (name == "LOCK" || name.starts_with("LOG")) continue;  // nothing of ours is in them
      ++files;
      EXPECT_EQ(file.st_mode & ALLPERMS, 0600u) << name;
    }
    EXPECT_GT(files, 4);
  };
  Put(0, 300);
  ASSERT_TRUE(backend_->Flush().ok());
  check();
  backend_.reset();
  for (const auto& entry : std::filesystem::recursive_directory_iterator(root_)) {
    if (entry.is_regular_file()) permissions(entry.path(), std::filesystem::perms(0644));
  }
  Open();
  check();
}

// An operator looks into the directory of a stopped service, whose own user has to open it again.
TEST_F(RocksBackendTest, WhatRootCreatesBelongsToTheFoldersOwner) {
  // Others have only files of their own.
  static const uid_t kService = geteuid() == 0 ? 12345 : geteuid();
  Put(0, 10);
  backend_.reset();
  ASSERT_EQ(chown(Path().c_str(), kService, getegid()), 0);
  for (const auto& entry : std::filesystem::directory_iterator(Path())) {
    ASSERT_EQ(chown(entry.path().c_str(), kService, getegid()), 0);
  }
  Open();
  Put(10, 300);
  ASSERT_TRUE(backend_->Flush().ok());
  const auto files = StatusOfFiles();
  EXPECT_GT(files.size(), 4u);
  for (const auto& [name, file] : files) {
    if (name.starts_with("LOG")) continue;  // each start has a new one
    EXPECT_EQ(file.st_uid, kService) << name;
  }
}

// RocksDB lets a blob file go only when nothing in it is wanted: here one of ten is, everywhere.
TEST_F(RocksBackendTest, RoomOfDeletedValuesComesBack) {
  Put(0, 1000);
  for (int i = 0; i < 1000; ++i) {
    if (i % 10 != 0) Delete(i, i + 1);
  }
  WaitUntilCompacted();
  EXPECT_LT(backend_->SizeBytes(), 150 * kValueBytes);
  Open();
  for (int i = 0; i < 1000; i += 10) EXPECT_EQ(*backend_->Get(Bucket::kKey, Key(i)), Value(i));
}

TEST_F(RocksBackendTest, RoomComesBackWhenEverythingIsDeleted) {
  Put(0, 500);
  ASSERT_TRUE(backend_->Flush().ok());
  Delete(0, 500);
  WaitUntilCompacted();
  EXPECT_LT(backend_->SizeBytes(), 100000u);
  EXPECT_TRUE(Files(".blob").empty());
}

TEST_F(RocksBackendTest, DeletionsThatMetTheirRecordsInMemoryDoNotStay) {
  constexpr int kRecords = 50'000;
  constexpr uint64_t kEmptyBytesMax = 50'000;
  options_ = {};
  Open();
  Put(0, kRecords, 0);
  Delete(0, kRecords);
  WaitUntilCompacted();
  EXPECT_LE(backend_->SizeBytes(), kEmptyBytesMax);
}

TEST_F(RocksBackendTest, OldTablesStayWhenNewRecordsAreDeleted) {
  Put(0, 3000, 1000);
  WaitUntilCompacted();
  std::vector<std::filesystem::path> old = TablesOfAtLeast(500'000);
  ASSERT_GE(old.size(), 3u);
  old.pop_back();  // a small table is joined with its new neighbour
  Put(4000, 4100, 1000);
  Delete(4000, 4090);
  WaitUntilCompacted();
  EXPECT_THAT(Files(".sst"), IsSupersetOf(old));
}

TEST_F(RocksBackendTest, AFewDeletionsInOldTablesWaitWhileNewGarbageGoes) {
  options_.write_buffer_bytes = 4 << 20;
  Open();
  Put(0, 10'000, 2000);
  WaitUntilCompacted();
  const auto large_tables = [this] {
    Open();  // deletes the files that are out of use
    return TablesOfAtLeast(2 << 20);
  };
  std::vector<std::filesystem::path> old = large_tables();
  ASSERT_GE(old.size(), 4u);
  const uint64_t before = backend_->SizeBytes();
  Put(20'000, 21'000, 2000);
  ASSERT_TRUE(backend_->Flush().ok());
  Delete(0, 10'000, 50);
  Delete(20'000, 21'000);
  backend_->CompactHint(2'400'000);
  EXPECT_TRUE(Eventually([&] { return backend_->SizeBytes() <= before + 200'000; }));
  EXPECT_THAT(large_tables(), IsSupersetOf(old));

  WaitUntilCompacted();
  EXPECT_LE(backend_->SizeBytes(), before - 200'000);
  EXPECT_THAT(large_tables(), Not(Contains(old[0])));
}

TEST_F(RocksBackendTest, TheSizeInUseIsWhatADefragmentationLeaves) {
  struct Shape {
    size_t bytes;
    size_t random_bytes;
  };
  struct Case {
    Shape kept;
    Shape deleted;
  };
  constexpr int kRecords = 2000;
  options_ = {};
  for (const auto& [kept, deleted] : {Case{{2000, 1000}, {2000, 1000}},
                                      {{3000, 300}, {1000, 1000}},
                                      {{500, 500}, {4000, 40}},
                                      {{10'000, 2000}, {100, 100}},
                                      {{2000, 2000}, {50'000, 5000}}}) {
    backend_.reset();
    std::filesystem::remove_all(Path());
    Open();
    for (int i = 0; i < kRecords; ++i) {
      const Shape shape = i % 10 == 0 ? deleted : kept;
      std::string value = Value(i, shape.random_bytes);
      value.resize(shape.bytes);
      const auto batch = backend_->NewBatch();
      batch->Put(Bucket::kKey, Key(i), value);
      ASSERT_TRUE(backend_->Write(*batch).ok());
    }
    WaitUntilCompacted();
    const uint64_t files = backend_->SizeBytes();
    Delete(0, kRecords, 20);
    MeasuredSize();
    Delete(10, kRecords, 20);
    const double size = MeasuredSize();
    EXPECT_GE(backend_->SizeBytes(), files) << "the garbage should still be there";
    Open();
    EXPECT_NEAR(MeasuredSize(), size, size / 100) << kept.bytes;
    WaitUntilCompacted();
    EXPECT_NEAR(static_cast<double>(backend_->SizeBytes()), size, size / 40) << kept.bytes;
  }
}

// By themselves, the deleted records would take a fifth of what they take between the others.
TEST_F(RocksBackendTest, VersionsOfOneValueCountAsTheGarbageThatTheyAre) {
  options_ = {};
  Open();
  const auto batch = backend_->NewBatch();
  for (int i = 0; i < 2000; ++i) {
    batch->Put(Bucket::kKey, Key(i),
               i % 5 == 0 ? Value(0, 3000) : Value(i, 1500) + std::string(1500, '.'));
  }
  ASSERT_TRUE(backend_->Write(*batch).ok());
  WaitUntilCompacted();
  Delete(0, 2000, 5);
  EXPECT_NEAR(MeasuredSize(), 1600 * 1530, 100'000);
}

TEST_F(RocksBackendTest, DeletionsThatAnyFlushHasTakenAlongCountAsMeasured) {
  Put(0, 300);
  WaitUntilCompacted();
  Delete(0, 1);
  backend_->CompactHint(kValueBytes);  // too little for a flush of its own
  EXPECT_EQ(backend_->UnmeasuredGarbageBytes(), kValueBytes);
  Put(300, 301);
  ASSERT_TRUE(backend_->Flush().ok());
  EXPECT_TRUE(Eventually([&] { return backend_->UnmeasuredGarbageBytes() == 0; }));
}

TEST_F(RocksBackendTest, AViewKeepsOnlyItsOwnRecordsAndNoneOfThemCounts) {
  Put(0, 500);
  WaitUntilCompacted();
  auto view = backend_->NewView();
  Put(500, 1500);
  ASSERT_TRUE(backend_->Flush().ok());
  Delete(0, 1500);
  EXPECT_LT(MeasuredSize(), 10 * kValueBytes);
  EXPECT_TRUE(Eventually([&] { return backend_->SizeBytes() < 600 * kValueBytes; }));
  EXPECT_EQ(*view->Get(Bucket::kKey, Key(499)), Value(499));
  view.reset();
  EXPECT_TRUE(Eventually([&] { return backend_->SizeBytes() < 10 * kValueBytes; }));
}

TEST_F(RocksBackendTest, GarbageOfAnEarlierRunGoesWithoutAHint) {
  Put(0, 1000, 2000);
  WaitUntilCompacted();
  Delete(0, 900);
  Open();
  EXPECT_TRUE(Eventually([&] { return backend_->SizeBytes() < 400'000; }));
}

TEST_F(RocksBackendTest, ATableWithManyBlobFilesIsCleanedInParts) {
  constexpr size_t kBytes = 1 << 20;
  options_.write_buffer_bytes = 128 << 20;
  Open();
  const std::string value = Value(0, kBytes);
  for (int i = 0; i < 80; ++i) {
    const auto batch = backend_->NewBatch();
    batch->Put(Bucket::kKey, Key(i), value);
    ASSERT_TRUE(backend_->Write(*batch).ok());
  }
  WaitUntilCompacted();
  const auto files = Files(".blob");
  Delete(0, 1);
  WaitUntilCompacted();
  Open();
  EXPECT_THAT(Files(".blob"), Not(Contains(files.front())));
  EXPECT_THAT(Files(".blob"), IsSupersetOf(std::vector(files.begin() + 1, files.end())));
}

TEST_F(RocksBackendTest, TheManifestIsReplacedBeforeItGrowsLarge) {
  // The manifest has the first and the last key of each table.
  const std::string key(100'000, 'k');
  for (int i = 0; i < 20; ++i) {
    const auto batch = backend_->NewBatch();
    batch->Put(Bucket::kMeta, key, Key(i));
    ASSERT_TRUE(backend_->Write(*batch).ok());
    WaitUntilCompacted();
  }
  backend_.reset();
  for (const auto& file : Files("")) EXPECT_LT(std::filesystem::file_size(file), 2u << 20) << file;
  Open();
  EXPECT_EQ(*backend_->Get(Bucket::kMeta, key), Key(19));
}

TEST_F(RocksBackendTest, DamagedValueIsNoValue) {
  Put(0, 100);
  ASSERT_TRUE(backend_->Flush().ok());
  Open();
  Damage(Files(".blob").front(), 5000);
  EXPECT_EQ(backend_->Get(Bucket::kKey, Key(0)).status().code(), absl::StatusCode::kDataLoss);
  std::vector<absl::StatusCode> codes(2);
  backend_->GetMany(Bucket::kKey, {Key(0), Key(50)},
                    [&](size_t place, const absl::StatusOr<std::string_view>& value) {
                      codes[place] = value.status().code();
                    });
  EXPECT_EQ(codes[0], absl::StatusCode::kDataLoss);
  EXPECT_EQ(codes[1], absl::StatusCode::kOk);
  absl::Status status;
  EXPECT_EQ(Count(&status), 0);
  EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss);
}

// A scan that crosses into a file whose first block is damaged must not end as if all were read.
TEST_F(RocksBackendTest, ScanTellsOfADamagedFile) {
  // Not large enough to be kept apart, and more than goes into one file.
  constexpr int kRecords = 20000;
  Put(0, kRecords, 4000);
  WaitUntilCompacted();  // behind each other in a deeper level
  Open();
  const auto files = TablesOfAtLeast(1 << 19);
  ASSERT_GT(files.size(), 2u);
  // They were written in the order of their keys.
  Damage(files[files.size() / 2], 100);
  absl::Status status;
  EXPECT_LT(Count(&status), kRecords);
  EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss) << status;
}

TEST_F(RocksBackendTest, TellsWhatItHoldsInMemory) {
  const uint64_t before = backend_->MemoryBytes();
  Put(0, 50);
  EXPECT_GE(backend_->MemoryBytes(), before + 50 * kValueBytes);
  Put(50, 2000);
  // Memtables and cache are bounded, whatever is written.
  EXPECT_LE(backend_->MemoryBytes(), 6 * options_.write_buffer_bytes + options_.block_cache_bytes);
}

#if defined(__x86_64__)
// RocksDB's own is several times slower there (rocks_options.cc).
TEST_F(RocksBackendTest, LargeValuesAreCheckedByOurCrc32c) {
  crc32c_bytes = 0;
  Put(0, 10);
  ASSERT_TRUE(backend_->Flush().ok());
  EXPECT_GE(crc32c_bytes.exchange(0), 10 * kValueBytes);
  EXPECT_EQ(*backend_->Get(Bucket::kKey, Key(0)), Value(0));
  EXPECT_GE(crc32c_bytes, kValueBytes);
}
#endif

}  // namespace
}  // namespace etcdd::mvcc
