// A member whose log is much larger than the memory it may take: at work, at a start, and when what
// it has to read back is damaged.

#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

constexpr int kPuts = 200;
constexpr size_t kValueBytes = 2000;

class LogLimitsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    member_.bootstrap.log = {.memory_bytes = 10'000,
                             .apply_bytes = 20'000,
                             .snapshot_bytes = uint64_t{1} << 40,
                             .piece_bytes = 1000};
    member_.options.snapshot_count = 100'000;
    ASSERT_TRUE(member_.Start().ok());
  }

  void PutAll() {
    for (int i = 0; i < kPuts; ++i) ASSERT_TRUE(member_.Put(Key(i), Value(i)).ok());
  }
  void ExpectAll() {
    for (int i = 0; i < kPuts; ++i) EXPECT_EQ(member_.Get(Key(i)), Value(i)) << i;
  }
  static std::string Key(int i) { return absl::StrCat("k", i); }
  static std::string Value(int i) {
    std::string value = absl::StrCat("value ", i, " ");
    value.resize(kValueBytes, 'v');
    return value;
  }

  MemberFixture member_;
};

TEST_F(LogLimitsTest, AStartReadsMoreLogThanItMayKeep) {
  PutAll();
  member_.Crash();
  const auto bootstrapped = Bootstrap(member_.fs, member_.bootstrap, *member_.backend);
  ASSERT_TRUE(bootstrapped.ok()) << bootstrapped.status();
  EXPECT_EQ(bootstrapped->applied, 0u) << "the backend has forgotten everything";
  EXPECT_GT(bootstrapped->storage->file_bytes(), kPuts * kValueBytes);
  EXPECT_EQ(bootstrapped->storage->memory_bytes(), 0u);
}

TEST_F(LogLimitsTest, WhatWasCommittedIsAppliedInPieces) {
  PutAll();
  member_.Crash();
  ASSERT_TRUE(member_.Start().ok());
  ExpectAll();
  ASSERT_TRUE(member_.Put("more", "of it").ok());
}

TEST_F(LogLimitsTest, SnapshotsAreTakenByBytes) {
  member_.Stop();
  member_.bootstrap.log.snapshot_bytes = 50'000;
  int snapshots = 0;
  member_.save_snapshot = [&](const SnapshotPoint&) {
    ++snapshots;
    return absl::OkStatus();
  };
  ASSERT_TRUE(member_.Start().ok());
  PutAll();
  EXPECT_GE(snapshots, 6);
  EXPECT_LE(snapshots, 9);
  member_.Crash();
  const auto bootstrapped = Bootstrap(member_.fs, member_.bootstrap, *member_.backend);
  ASSERT_TRUE(bootstrapped.ok()) << bootstrapped.status();
  EXPECT_LE(bootstrapped->storage->file_bytes(), 60'000u);
}

// Else a member that is killed again and again would never take one.
TEST_F(LogLimitsTest, WhatWasThereAtTheStartCountsForTheNextSnapshot) {
  PutAll();
  member_.Crash();
  member_.bootstrap.log.snapshot_bytes = kPuts * kValueBytes / 2;
  uint64_t index = 0;
  member_.save_snapshot = [&](const SnapshotPoint& point) {
    index = point.index;
    return absl::OkStatus();
  };
  ASSERT_TRUE(member_.Start().ok());
  EXPECT_GT(index, 0u);
  ExpectAll();
}

TEST_F(LogLimitsTest, AMemberThatCannotReadWhatItHasToApplyStops) {
  PutAll();
  member_.Crash();
  ASSERT_TRUE(member_.Start(/*wait_until_ready=*/false).ok());
  member_.fs.Inject({.op = testing::FileOp::kRead, .for_ever = true, .path_part = ".wal"});
  member_.Run();
  // Not DataLoss, for which the member would give its log up.
  EXPECT_TRUE(absl::IsInternal(member_.fatal)) << member_.fatal;
  EXPECT_NE(member_.fatal.message().find("Input/output error"), absl::string_view::npos);
  // The disk is well again, and nothing is lost.
  member_.fs.ClearFaults();
  member_.Crash();
  ASSERT_TRUE(member_.Start().ok());
  ExpectAll();
}

}  // namespace
}  // namespace etcdd::server
