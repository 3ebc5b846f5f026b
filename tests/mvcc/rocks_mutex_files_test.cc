// tests/e2e/storage/held_calls_test.py covers flushes and compactions that succeed.

#include "mvcc/backend/rocks_mutex_files.h"

#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "rocksdb/db.h"

namespace etcdd::mvcc {
namespace {

struct FillingDisk final : rocksdb::FileSystemWrapper {
  FillingDisk() : FileSystemWrapper(Default()) {}
  const char* Name() const override { return "FillingDisk"; }

  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->NewWritableFile(path, options, file, debug);
    if (is_full) return rocksdb::IOStatus::NoSpace();
    return status;
  }
  rocksdb::IOStatus GetChildren(const std::string& path, const rocksdb::IOOptions& options,
                                std::vector<std::string>* names,
                                rocksdb::IODebugContext* debug) override {
    ++queries;
    return target()->GetChildren(path, options, names, debug);
  }
  rocksdb::IOStatus GetFreeSpace(const std::string& path, const rocksdb::IOOptions& options,
                                 uint64_t* bytes, rocksdb::IODebugContext* debug) override {
    ++queries;
    return target()->GetFreeSpace(path, options, bytes, debug);
  }

  std::atomic<bool> is_full = false;
  std::atomic<int> queries = 0;
};

class MutexSafeFilesTest : public ::testing::Test {
 protected:
  void SetUp() override { std::filesystem::create_directory(path_); }
  void TearDown() override { std::filesystem::remove_all(path_); }

  std::vector<std::string> Tables() const {
    std::vector<std::string> names;
    for (const auto& entry : std::filesystem::directory_iterator(path_)) {
      if (entry.path().extension() == ".sst") names.push_back(entry.path().filename());
    }
    return names;
  }
  static int DescriptorsOf(const std::string& name) {
    int count = 0;
    for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
      std::error_code ignored;
      if (std::filesystem::read_symlink(entry, ignored).filename().string().starts_with(name)) {
        ++count;
      }
    }
    return count;
  }

  const std::string path_ = absl::StrCat(::testing::TempDir(), "mutex-files-", getpid());
  const std::shared_ptr<FillingDisk> disk_ = std::make_shared<FillingDisk>();
  const std::shared_ptr<MutexSafeFiles> files_ = std::make_shared<MutexSafeFiles>(disk_, path_);
  const std::unique_ptr<rocksdb::Env> env_ = rocksdb::NewCompositeEnv(files_);
};

TEST_F(MutexSafeFilesTest, TheOutputOfAFailedCompactionIsDeletedWithoutQueriesToTheDisk) {
  rocksdb::Options options;
  options.create_if_missing = true;
  options.compression = rocksdb::kNoCompression;
  options.env = env_.get();
  rocksdb::DB* opened = nullptr;
  ASSERT_TRUE(rocksdb::DB::Open(options, path_, &opened).ok());
  const std::unique_ptr<rocksdb::DB> db(opened);
  ASSERT_TRUE(files_->OnOpened().ok());
  ASSERT_TRUE(db->Put({}, "key", "value").ok());
  ASSERT_TRUE(db->Flush({}).ok());
  ASSERT_TRUE(db->WaitForCompact({}).ok());  // a running flush protects all newer files
  const std::vector<std::string> tables = Tables();

  disk_->queries = 0;
  disk_->is_full = true;
  EXPECT_TRUE(db->CompactFiles({}, tables, 1).IsNoSpace());
  EXPECT_EQ(Tables(), tables);
  EXPECT_EQ(disk_->queries, 0);
}

TEST_F(MutexSafeFilesTest, UnusedBlobFilesNeitherPileUpNorOutliveTheirNames) {
  const std::string blob = path_ + "/unused.blob";
  ASSERT_TRUE(rocksdb::WriteStringToFile(env_.get(), "value", blob).ok());
  for (int round = 0; round < 3; ++round) {
    std::unique_ptr<rocksdb::FSRandomAccessFile> file;
    ASSERT_TRUE(files_->NewRandomAccessFile(blob, {}, &file, nullptr).ok());
  }
  EXPECT_EQ(DescriptorsOf("unused.blob"), 1);
  ASSERT_TRUE(env_->DeleteFile(blob).ok());
  EXPECT_EQ(DescriptorsOf("unused.blob"), 0);
}

TEST_F(MutexSafeFilesTest, AFullManifestIsClosedOnlyWhenItIsDeleted) {
  const std::string manifest = path_ + "/MANIFEST-full";
  std::unique_ptr<rocksdb::FSWritableFile> file;
  ASSERT_TRUE(files_->NewWritableFile(manifest, {}, &file, nullptr).ok());
  ASSERT_TRUE(file->Close({}, nullptr).ok());
  file.reset();
  EXPECT_EQ(DescriptorsOf("MANIFEST-full"), 1);
  ASSERT_TRUE(env_->DeleteFile(manifest).ok());
  EXPECT_EQ(DescriptorsOf("MANIFEST-full"), 0);
}

}  // namespace
}  // namespace etcdd::mvcc
