#include "server/datadir/set_aside.h"

#include <gtest/gtest.h>

#include <array>
#include <string>
#include <vector>

#include "server/backup/data_dir_draft.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/error_number.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::backup {
namespace {

constexpr std::array kMemberFiles = {"/etcdd.version", "/snap/1.snap", "/snap/etcdd.db/CURRENT",
                                     "/wal/0.wal"};

class ReplaceMemberTest : public ::testing::Test {
 protected:
  absl::Status WriteMember(const server::DataDir& dir, const std::string& content) {
    for (const char* file : kMemberFiles) {
      const std::string path = dir.MemberDir() + file;
      ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs_, base::ParentOf(path)));
      ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs_, path, content));
    }
    return absl::OkStatus();
  }
  bool Holds(const std::string& member_dir, const std::string& content) {
    for (const char* file : kMemberFiles) {
      if (base::ReadFile(fs_, member_dir + file).value_or("") != content) return false;
    }
    return true;
  }
  absl::Status Replace() {
    return server::ReplaceMember(fs_, dir_,
                                 [&](const auto& made) { return WriteMember(made, "new"); })
        .status();
  }
  absl::Status FailToReplace() {
    return server::ReplaceMember(fs_, dir_, [](const auto&) { return absl::DataLossError("bad"); })
        .status();
  }
  void ExpectNoPartOfAMemberStarts() {
    EXPECT_TRUE(fs_.Exists(server::UnfinishedMarkPath(dir_)) || Holds("/data/member", "old") ||
                Holds("/data/member", "new"));
  }

  testing::FaultFileSystem fs_;
  const server::DataDir dir_{"/data"};
};

TEST_F(ReplaceMemberTest, NoCrashLosesAnOldFileOrLetsAPartOfAMemberStart) {
  for (const bool across_volumes : {false, true}) {
    bool done = false;
    for (uint64_t changes = 0; !done && !HasFailure(); ++changes) {
      SCOPED_TRACE(changes);
      ASSERT_LT(changes, 1000u);
      ASSERT_TRUE(fs_.RemoveTree("/data").ok() && WriteMember(dir_, "old").ok());
      fs_.SyncAll();
      if (across_volumes) {
        fs_.Inject({.op = testing::FileOp::kRename,
                    .path_part = "/data/member/wal/0.wal",
                    .error = base::WithErrno(EXDEV, absl::InternalError("another device"))});
      }
      fs_.PowerOffAfter(changes);
      done = Replace().ok();
      fs_.Crash();
      ExpectNoPartOfAMemberStarts();
      if (!done) {
        // Tries that fail, with and without replacing, make nothing worse.
        EXPECT_FALSE(FailToReplace().ok());
        if (auto draft = DataDirDraft::Begin(fs_, dir_); draft.ok()) draft->Abandon();
        ExpectNoPartOfAMemberStarts();
        ASSERT_EQ(Replace(), absl::OkStatus());
      }
      EXPECT_FALSE(fs_.Exists(server::UnfinishedMarkPath(dir_)));
      EXPECT_TRUE(Holds("/data/member", "new"));
      EXPECT_TRUE(Holds("/data/member.replaced.1", "old"));
    }
  }
}

TEST_F(ReplaceMemberTest, SettingAsideCanBeRepeatedAfterAnyCrash) {
  bool done = false;
  for (uint64_t changes = 0; !done && !HasFailure(); ++changes) {
    SCOPED_TRACE(changes);
    ASSERT_TRUE(fs_.RemoveTree("/data").ok() && WriteMember(dir_, "old").ok());
    fs_.SyncAll();
    fs_.PowerOffAfter(changes);
    done = server::SetAsideMember(fs_, dir_).ok();
    fs_.Crash();
    if (!Holds("/data/member.replaced.1", "old")) ExpectNoPartOfAMemberStarts();
    ASSERT_EQ(server::SetAsideMember(fs_, dir_).status(), absl::OkStatus());
    EXPECT_TRUE(Holds("/data/member.replaced.1", "old"));
    EXPECT_EQ(server::InspectDataDir(fs_, dir_)->kind, server::DataDirKind::kEmpty);
  }
}

TEST_F(ReplaceMemberTest, AnEmptyMemberDirectoryLeavesNothingAside) {
  ASSERT_EQ(Replace(), absl::OkStatus());
  EXPECT_EQ(*fs_.List("/data"), std::vector<std::string>{"member"});
}

}  // namespace
}  // namespace etcdd::backup
