#include "server/backup/objects/directory_store.h"

#include <gtest/gtest.h>

#include <cerrno>

#include "server/base/disk/error_number.h"
#include "tests/server/backup/objects/matchers.h"
#include "tests/support/fake_clock.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::objects {
namespace {

using absl::StatusCode;
using testing::FileOp;

class DirectoryStoreTest : public ::testing::Test {
 protected:
  std::unique_ptr<ObjectStore> Open() {
    return NewDirectoryStore("/mnt/store", fs_, clock_, base::NewSeededRandom(++opened_));
  }
  size_t Unfinished() { return fs_->List("/mnt/store/.unfinished")->size(); }

  std::shared_ptr<testing::FaultFileSystem> fs_ = std::make_shared<testing::FaultFileSystem>();
  std::shared_ptr<testing::FakeClock> clock_ = std::make_shared<testing::FakeClock>();
  uint64_t opened_ = 0;
};

TEST_F(DirectoryStoreTest, KeepsWhatItAcknowledgedThroughPowerLossAtAnyPoint) {
  const std::string bytes = Pattern(2000);
  for (uint64_t seed = 0; seed < 4; ++seed) {
    bool deleted = false;
    for (uint64_t operations = 0; !deleted; ++operations) {
      SCOPED_TRACE(operations);
      fs_ = std::make_shared<testing::FaultFileSystem>();
      fs_->PowerOffAfter(operations);
      const bool written = Open()->Put("a/b/kept", bytes).ok();
      deleted = Open()->Put("c/gone", bytes).ok() && Open()->Delete("c/gone").ok();
      seed == 0 ? fs_->Crash() : fs_->CrashAtRandom(*base::NewSeededRandom(seed));

      const auto store = Open();
      ASSERT_THAT(store->Check(Access::kWrite), Succeeds());
      const auto found = store->List("").value();
      for (const auto& object : found) EXPECT_EQ(store->Get(object.name, kAnySize).value(), bytes);
      EXPECT_TRUE(!written || store->Get("a/b/kept", kAnySize).ok());
      EXPECT_TRUE(!deleted || found.size() == 1);
    }
  }
}

TEST_F(DirectoryStoreTest, AFailedWriteLeavesNothingEvenIfTheCallerGoesOn) {
  const auto store = Open();
  for (const FileOp op : {FileOp::kWrite, FileOp::kSync, FileOp::kRename}) {
    {
      const auto writer = store->NewWriter("a").value();
      fs_->Inject({.op = op});
      writer->Append("1").IgnoreError();
      writer->Append("2").IgnoreError();
      EXPECT_THAT(writer->Commit(), FailsWith(StatusCode::kUnavailable, "Input/output error"));
      EXPECT_FALSE(writer->Commit().ok());
    }
    EXPECT_TRUE(store->List("")->empty());
    EXPECT_EQ(Unfinished(), 0U);
  }
  fs_->SetCapacity(0);
  EXPECT_THAT(store->Check(Access::kWrite), FailsWith(StatusCode::kUnavailable, "No space"));
}

TEST_F(DirectoryStoreTest, ListsAndDeletesOnAFullVolumeAndThenWritesAgain) {
  ASSERT_THAT(Open()->Put("a/old", Pattern(2000)), Succeeds());
  fs_->SetCapacity(fs_->used_bytes());
  const auto store = Open();
  EXPECT_THAT(store->Put("a/new", "1"), FailsWith(StatusCode::kUnavailable, "No space"));
  EXPECT_EQ(store->List("").value().size(), 1U);
  EXPECT_THAT(store->RemoveAbandoned(absl::ZeroDuration(), nullptr), Succeeds());
  EXPECT_THAT(store->Delete("a/old"), Succeeds());
  EXPECT_THAT(store->Put("a/new", "1"), Succeeds());
}

TEST_F(DirectoryStoreTest, AnUnmountedDirectoryIsAnErrorAndIsNotWrittenTo) {
  const auto store = Open();
  ASSERT_THAT(store->Put("a", "1"), Succeeds());
  const auto writer = store->NewWriter("b/c").value();
  ASSERT_THAT(fs_->Rename("/mnt/store", "/mnt/away"), Succeeds());
  for (const char* reason : {"does not exist", "is empty"}) {
    const auto unmounted = FailsWith(StatusCode::kUnavailable, "unmounted");
    EXPECT_THAT(store->List(""), unmounted);
    EXPECT_THAT(store->Get("a", kAnySize), unmounted);
    EXPECT_THAT(store->Put("b", ""), unmounted);
    EXPECT_THAT(store->Delete("a"), unmounted);
    EXPECT_THAT(store->Check(Access::kWrite), unmounted);
    EXPECT_THAT(Open()->List(""), FailsWith(StatusCode::kUnavailable, reason));
    ASSERT_THAT(fs_->CreateDirs("/mnt/store"), Succeeds());
  }
  EXPECT_THAT(writer->Commit(), FailsWith(StatusCode::kUnavailable, "unmounted"));
  EXPECT_TRUE(fs_->List("/mnt/store")->empty());

  ASSERT_THAT(fs_->RemoveTree("/mnt/store"), Succeeds());
  ASSERT_THAT(fs_->Rename("/mnt/away", "/mnt/store"), Succeeds());
  EXPECT_EQ(store->Get("a", kAnySize).value(), "1");
}

TEST_F(DirectoryStoreTest, ReadsACopyWithoutTheMarkAndDoesNotChangeIt) {
  ASSERT_THAT(Open()->Put("a", "1"), Succeeds());
  ASSERT_THAT(fs_->RemoveTree("/mnt/store/.unfinished"), Succeeds());
  const uint64_t changes = fs_->changes();
  EXPECT_THAT(Open()->Check(Access::kRead), Succeeds());
  EXPECT_EQ(Open()->Get("a", kAnySize).value(), "1");
  EXPECT_EQ(fs_->changes(), changes);
}

TEST_F(DirectoryStoreTest, WorksWhereFoldersCannotBeSyncedButNotWhereASyncFails) {
  for (const int cause : {EINVAL, ENOTSUP}) {
    fs_ = std::make_shared<testing::FaultFileSystem>();
    fs_->Inject({.op = FileOp::kSyncDir,
                 .for_ever = true,
                 .error = base::WithErrno(cause, absl::InternalError("fsync /mnt"))});
    const auto store = Open();
    EXPECT_THAT(store->Check(Access::kWrite), Succeeds());
    EXPECT_THAT(store->Put("a/b", "1"), Succeeds());
    EXPECT_THAT(store->Delete("a/b"), Succeeds());
  }
  fs_->ClearFaults();
  fs_->Inject({.op = FileOp::kSyncDir});
  EXPECT_THAT(Open()->Put("a/b", "1"), FailsWith(StatusCode::kUnavailable, "Input/output error"));
}

// The real file system's EINVAL, which the store relies on. /proc cannot be synced.
TEST_F(DirectoryStoreTest, KnowsTheErrorOfARealFolderThatCannotBeSynced) {
  const absl::Status real = base::NewPosixFileSystem()->SyncDir("/proc");
  ASSERT_FALSE(real.ok());
  fs_->Inject({.op = FileOp::kSyncDir, .for_ever = true, .error = real});
  EXPECT_THAT(Open()->Put("a", "1"), Succeeds());
}

TEST_F(DirectoryStoreTest, AFolderThatCannotBeReadFailsTheListing) {
  ASSERT_THAT(Open()->Put("a/b", "1"), Succeeds());
  fs_->Inject({.op = FileOp::kList, .path_part = "/a", .error = absl::PermissionDeniedError("no")});
  EXPECT_THAT(Open()->List(""), FailsWith(StatusCode::kPermissionDenied, "needs access"));
}

TEST_F(DirectoryStoreTest, RemovesOnlyOldTemporaryFiles) {
  const auto store = Open();
  const auto old = store->NewWriter("old").value();
  clock_->AdvanceBy(absl::Hours(2));
  const auto young = store->NewWriter("young").value();
  ASSERT_THAT(Open()->RemoveAbandoned(absl::Hours(1), nullptr), Succeeds());
  EXPECT_THAT(old->Commit(), FailsWith(StatusCode::kUnavailable, ""));
  EXPECT_THAT(young->Commit(), Succeeds());
}

}  // namespace
}  // namespace etcdd::objects
