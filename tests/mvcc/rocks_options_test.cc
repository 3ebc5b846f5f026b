#include "mvcc/backend/rocks_options.h"

#include <unistd.h>

#include <filesystem>
#include <memory>
#include <string>
#include <thread>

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
  rocksdb::Options options(MakeDbOptions({}, compaction), MakeFamilyOptions({}).key);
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

}  // namespace
}  // namespace etcdd::mvcc
