// Somebody moves, replaces and deletes directories under a file system that holds them.

#include "server/base/disk/held_paths.h"

#include <fcntl.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <string_view>

#include "gtest/gtest.h"
#include "tests/support/temp_dir.h"

namespace etcdd::base {
namespace {

namespace outside = std::filesystem;

class HeldPathsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(fs_->CreateDirs(inner_).ok());
    ASSERT_TRUE(Create(inner_ + "/file").ok());
  }
  absl::Status Create(const std::string& path) {
    return fs_->Open(path, OpenMode::kCreate).status();
  }
  // Another directory with the same names takes the path.
  void Replace(const std::string& path) {
    outside::rename(path, aside_);
    outside::copy(aside_, path, outside::copy_options::recursive);
  }

  testing::TempDir top_;
  const std::string outer_ = top_.Path("outer");
  const std::string inner_ = outer_ + "/inner";
  const std::string log_ = inner_ + "/log";
  const std::string aside_ = top_.Path("aside");
  const std::shared_ptr<HeldPaths> held_ = std::make_shared<HeldPaths>(
      [this](std::string_view path) { return path == outer_ || path == inner_ || path == log_; });
  const std::unique_ptr<FileSystem> fs_ = NewPosixFileSystem(held_);
};

TEST_F(HeldPathsTest, EveryCallStaysInTheDirectoryThatWasMoved) {
  Replace(outer_);
  ASSERT_TRUE(Create(inner_ + "//new").ok());
  ASSERT_TRUE(fs_->CreateDirs(inner_ + "/a/b").ok());
  ASSERT_TRUE(fs_->Rename(inner_ + "/file", inner_ + "/a/file").ok());
  EXPECT_EQ(fs_->List(inner_ + "/").value(), std::vector<std::string>({"a", "new"}));
  EXPECT_TRUE(outside::exists(aside_ + "/inner/a/file"));
  EXPECT_FALSE(fs_->Exists(inner_ + "/file"));
  EXPECT_EQ(held_->Check().message(), outer_ + " was replaced");

  ASSERT_TRUE(fs_->RemoveTree(inner_).ok());
  EXPECT_TRUE(outside::is_empty(aside_));
  EXPECT_EQ(NewPosixFileSystem()->List(inner_).value(), std::vector<std::string>({"file"}));
}

TEST_F(HeldPathsTest, WhatHasTakenAHeldNameIsNeitherRemovedNorRenamed) {
  Replace(inner_);
  EXPECT_FALSE(fs_->RemoveTree(inner_).ok());
  EXPECT_FALSE(fs_->Rename(inner_, outer_ + "/other").ok());
  EXPECT_TRUE(outside::exists(inner_ + "/file"));
  EXPECT_TRUE(outside::exists(aside_ + "/file"));
}

TEST_F(HeldPathsTest, ADeletedDirectoryIsNotMadeAgain) {
  outside::remove_all(outer_);
  EXPECT_FALSE(fs_->CreateDirs(inner_ + "/a").ok());
  EXPECT_FALSE(outside::exists(outer_));
  EXPECT_EQ(held_->Check().message(), outer_ + " was moved or deleted");
  outside::create_directories(inner_);
  EXPECT_FALSE(Create(inner_ + "/new").ok());
  EXPECT_TRUE(outside::is_empty(inner_));
}

TEST_F(HeldPathsTest, OwnChangesAreNoLoss) {
  ASSERT_TRUE(fs_->Rename(inner_, outer_ + "/former").ok());
  ASSERT_TRUE(fs_->Rename(outer_ + "/former", inner_).ok());
  ASSERT_TRUE(Create(inner_ + "/file").ok());
  ASSERT_TRUE(fs_->RemoveTree(outer_).ok());
  ASSERT_TRUE(fs_->CreateDirs(inner_).ok());
  ASSERT_TRUE(Create(inner_ + "/file").ok());
  EXPECT_EQ(held_->Check(), absl::OkStatus());
}

TEST_F(HeldPathsTest, AFileIsHeldWhileItIsLocked) {
  ASSERT_TRUE(fs_->Open(log_, OpenMode::kCreate).value()->TryLock().value());
  outside::remove(log_);
  EXPECT_EQ(held_->Check(), absl::OkStatus());

  const auto file = fs_->Open(inner_ + "/draft", OpenMode::kCreate).value();
  ASSERT_TRUE(file->TryLock().value());
  ASSERT_TRUE(fs_->Rename(inner_ + "/draft", log_).ok());
  EXPECT_EQ(held_->Check(), absl::OkStatus());
  Replace(log_);
  EXPECT_EQ(held_->Check().message(), log_ + " was replaced");
  outside::rename(aside_, log_);
  EXPECT_FALSE(held_->Check().ok()) << "a loss is final";
}

TEST_F(HeldPathsTest, ALockedFileKeepsItsHeader) {
  const auto file = fs_->Open(log_, OpenMode::kCreate).value();
  ASSERT_TRUE(file->TryLock().value());
  ASSERT_TRUE(file->Preallocate(4096).ok());
  EXPECT_EQ(held_->Check(), absl::OkStatus());
  ASSERT_TRUE(file->WriteAt(0, std::string(200, 'a')).ok());
  EXPECT_EQ(held_->Check(), absl::OkStatus());
  ASSERT_TRUE(file->Truncate(100).ok());
  EXPECT_EQ(held_->Check(), absl::OkStatus());
  std::ofstream(log_) << std::string(4096, 'b');
  EXPECT_EQ(held_->Check().message(), log_ + " was overwritten");
}

TEST_F(HeldPathsTest, AFileThatOnlyGrowsBecomesShorter) {
  const Descriptor fd(held_->Open(log_, O_WRONLY | O_CREAT));
  const auto hold = held_->HoldFile(log_, fd.get(), HeldPaths::Fixed::kAll);
  for (int i = 0; i < 3; ++i) {
    std::ofstream(log_, std::ios::app) << std::string(3000, 'a');
    EXPECT_EQ(held_->Check(), absl::OkStatus());
  }
  std::ofstream(log_) << std::string(8000, 'a');
  EXPECT_EQ(held_->Check().message(), log_ + " was overwritten");
}

TEST_F(HeldPathsTest, RemovingATreeFollowsNoLink) {
  outside::create_directory(aside_);
  std::ofstream(aside_ + "/kept") << "x";
  outside::create_directory_symlink(aside_, inner_ + "/link");
  ASSERT_TRUE(fs_->RemoveTree(outer_).ok());
  EXPECT_FALSE(outside::exists(outer_));
  EXPECT_TRUE(outside::exists(aside_ + "/kept"));
}

}  // namespace
}  // namespace etcdd::base
