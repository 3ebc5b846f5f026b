#include "mvcc/backend/rocks_options.h"

#include <unistd.h>

#include <cstdarg>
#include <filesystem>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "gtest/gtest.h"
#include "rocksdb/db.h"

namespace etcdd::mvcc {
namespace {

// Holds a manual compaction, as the copying of many large values does.
struct LongCompaction final : rocksdb::EventListener {
  void OnCompactionBegin(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& job) override {
    if (job.compaction_reason != rocksdb::CompactionReason::kManualCompaction) return;
    if (!began.HasBeenNotified()) began.Notify();
    if (!may_end.WaitForNotificationWithTimeout(absl::Minutes(1))) gave_up = true;
  }

  absl::Notification began;
  absl::Notification may_end;
  bool gave_up = false;
};

void WriteTable(rocksdb::DB& db, int key) {
  rocksdb::WriteOptions options;
  options.disableWAL = true;
  ASSERT_TRUE(db.Put(options, absl::StrCat(absl::Dec(key, absl::kZeroPad8)), "value").ok());
  ASSERT_TRUE(db.Flush(rocksdb::FlushOptions()).ok());
}

TEST(RocksOptionsTest, WritesAndFlushesDoNotWaitForALongCompaction) {
  const std::string path = absl::StrCat(::testing::TempDir(), "rocks-options-", getpid());
  const auto compaction = std::make_shared<LongCompaction>();
  rocksdb::Options options(MakeDbOptions({}, compaction), MakeFamilyOptions({}).other);
  options.create_if_missing = true;
  // Backend::HasRoom holds up writes at this number.
  options.level0_stop_writes_trigger = options.level0_slowdown_writes_trigger = kKeyLevel0FilesMax;
  rocksdb::DB* opened = nullptr;
  ASSERT_TRUE(rocksdb::DB::Open(options, path, &opened).ok());
  std::unique_ptr<rocksdb::DB> db(opened);
  WriteTable(*db, 0);
  WriteTable(*db, 0);

  std::thread compactor([&db] {
    rocksdb::CompactRangeOptions how;
    how.exclusive_manual_compaction = false;
    EXPECT_TRUE(db->CompactRange(how, nullptr, nullptr).ok());
  });
  EXPECT_TRUE(compaction->began.WaitForNotificationWithTimeout(absl::Minutes(1)));
  for (int key = 1; key <= options.level0_stop_writes_trigger; ++key) WriteTable(*db, key);
  compaction->may_end.Notify();
  compactor.join();

  EXPECT_FALSE(compaction->gave_up);
  db.reset();
  std::filesystem::remove_all(path);
}

// Holds all flushes, and tells when a manual one waits for an earlier one.
struct SlowFlushes final : rocksdb::EventListener, rocksdb::Logger {
  void OnFlushBegin(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& /*job*/) override {
    may_run.WaitForNotificationWithTimeout(absl::Minutes(1));
  }
  using Logger::Logv;
  void Logv(const char* format, va_list /*arguments*/) override {
    if (!absl::StrContains(format, "WaitUntilFlushWouldNotStallWrites")) return;
    if (!one_waits.HasBeenNotified()) one_waits.Notify();
  }

  absl::Notification one_waits;
  absl::Notification may_run;
};

// Otherwise a crash would find half a batch.
TEST(RocksOptionsTest, TheFlushOfACompactionIncludesAFamilyThatWasEmptyAtItsStart) {
  const std::string path = absl::StrCat(::testing::TempDir(), "rocks-flush-", getpid());
  const auto flushes = std::make_shared<SlowFlushes>();
  rocksdb::DBOptions options = MakeDbOptions({}, flushes);
  options.info_log = flushes;
  options.create_if_missing = true;
  FamilyOptions families = MakeFamilyOptions({});
  families.key.max_write_buffer_number = 2;  // so a second flush waits for the first
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  rocksdb::DB* opened = nullptr;
  ASSERT_TRUE(rocksdb::DB::Open(options, path, {{"default", families.other}, {"key", families.key}},
                                &handles, &opened)
                  .ok());
  std::unique_ptr<rocksdb::DB> db(opened);
  rocksdb::ColumnFamilyHandle* const key = handles[1];
  rocksdb::WriteOptions writing;
  writing.disableWAL = true;
  rocksdb::FlushOptions in_background;
  in_background.wait = false;
  ASSERT_TRUE(db->Put(writing, key, "1", "value").ok());
  ASSERT_TRUE(db->Flush(in_background, handles).ok());
  ASSERT_TRUE(db->Put(writing, key, "2", "value").ok());

  std::thread compactor([&] { EXPECT_TRUE(db->CompactRange({}, key, nullptr, nullptr).ok()); });
  EXPECT_TRUE(flushes->one_waits.WaitForNotificationWithTimeout(absl::Minutes(1)));
  rocksdb::WriteBatch batch;
  for (auto* family : handles) EXPECT_TRUE(batch.Put(family, "3", "value").ok());
  EXPECT_TRUE(db->Write(writing, &batch).ok());
  flushes->may_run.Notify();
  compactor.join();

  rocksdb::ReadOptions on_disk;
  on_disk.read_tier = rocksdb::kPersistedTier;
  for (auto* family : handles) {
    std::string value;
    EXPECT_TRUE(db->Get(on_disk, family, "3", &value).ok()) << family->GetName();
    EXPECT_TRUE(db->DestroyColumnFamilyHandle(family).ok());
  }
  db.reset();
  std::filesystem::remove_all(path);
}

}  // namespace
}  // namespace etcdd::mvcc
