// The audit log's files and queue on a disk that fills, fails, stalls and forgets.

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/log/log_rotation.h"
#include "server/rpc/audit/queue.h"
#include "server/rpc/audit/verify.h"
#include "tests/support/fake_clock.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::audit {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr char kPath[] = "/log/audit.log";

// A reader's view of a disk. `meanwhile` runs after each listing, and after each file is opened.
class InterruptedReader final : public base::FileSystem {
 public:
  InterruptedReader(base::FileSystem* fs, std::function<void()> meanwhile)
      : fs_(fs), meanwhile_(std::move(meanwhile)) {}

  absl::StatusOr<std::unique_ptr<base::File>> Open(const std::string& path,
                                                   base::OpenMode mode) override {
    auto file = fs_->Open(path, mode);
    meanwhile_();
    return file;
  }
  absl::StatusOr<std::vector<std::string>> List(const std::string& path) override {
    auto names = fs_->List(path);
    ++listings_;
    meanwhile_();
    return names;
  }
  bool Exists(const std::string& path) override { return fs_->Exists(path); }
  absl::Status Rename(const std::string&, const std::string&) override { return ReadOnly(); }
  absl::Status RemoveFile(const std::string&) override { return ReadOnly(); }
  absl::Status RemoveTree(const std::string&) override { return ReadOnly(); }
  absl::Status CreateDirs(const std::string&) override { return ReadOnly(); }
  absl::Status SyncDir(const std::string&) override { return ReadOnly(); }
  absl::Status CheckWritable(const std::string&) override { return ReadOnly(); }

  int listings() const { return listings_; }

 private:
  static absl::Status ReadOnly() { return absl::PermissionDeniedError("read-only"); }

  base::FileSystem* const fs_;
  const std::function<void()> meanwhile_;
  int listings_ = 0;
};

class AuditFileTest : public ::testing::Test {
 protected:
  void Start(bool delays = false) {
    auto writer = Writer::Open(&fs_, &clock_, options_, member_);
    ASSERT_TRUE(writer.ok()) << writer.status();
    logged_index_ = (*writer)->logged_index();
    queue_.emplace(Queue::Parts{&loop_, &thread_, &clock_, &metrics_, [] {}},
                   Queue::Options{8000, delays}, *std::move(writer));
    clock_.RunReady();
  }
  void Stop() {
    clock_.RunReady();
    queue_->Close({});
    queue_.reset();
  }
  void Push(int count, std::string_view key = "key", bool is_copy = false) {
    for (int i = 0; i < count; ++i) {
      Event event;
      event.method = "put";
      event.facts.revision = ++revision_;
      event.facts.index = ++member_.last_index;
      event.facts.changed = !is_copy;
      event.is_copy = is_copy;
      event.AddKey({{}, key, {}});
      queue_->Push(event);
    }
  }
  void Refuse(int count) {
    const std::string text(1000, '\xfe');
    for (int i = 0; i < count; ++i) {
      Event event;
      event.is_anonymous = true;
      event.method = "refused";
      event.user = event.user_agent = text;
      for (int key = 0; key < 128; ++key) event.AddKey({{}, text, text});
      queue_->Push(event);
    }
  }
  void Write(int count) {
    Push(count);
    clock_.AdvanceBy(absl::Seconds(3));
  }
  std::vector<std::string> Paths() {
    std::vector<std::string> paths = rotated_;
    const std::vector<std::string> old = *base::OldLogPaths(fs_, kPath);
    paths.insert(paths.end(), old.begin(), old.end());
    paths.emplace_back(kPath);
    return paths;
  }
  Verdict Checked() {
    const absl::StatusOr<Verdict> verdict = Verify(fs_, Paths());
    EXPECT_TRUE(verdict.ok()) << verdict.status();
    return verdict.value_or(Verdict());
  }
  std::string Text() {
    std::string text;
    for (const std::string& path : Paths()) text += *base::ReadFile(fs_, path);
    return text;
  }
  int64_t Puts() {
    const std::string text = Text();
    int64_t count = 0;
    for (size_t at = 0; (at = text.find("\"put\"", at + 1)) != std::string::npos;) ++count;
    return count;
  }
  void Replace(std::string_view text) {
    ASSERT_TRUE((*fs_.Open(kPath, base::OpenMode::kTruncate))->WriteAt(0, text).ok());
  }
  enum class Rotation { kRename, kRenameAndCreate, kCopyAndRemove, kCopyAndTruncate };
  // As logrotate does it. `Paths` lists the old file.
  void Rotate(Rotation how) {
    const std::string old =
        rotated_.emplace_back(std::string(kPath) + "." + std::to_string(rotated_.size() + 1));
    if (how == Rotation::kRename || how == Rotation::kRenameAndCreate) {
      ASSERT_TRUE(fs_.Rename(kPath, old).ok());
    } else {
      const std::string text = *base::ReadFile(fs_, kPath);
      ASSERT_TRUE((*fs_.Open(old, base::OpenMode::kCreate))->WriteAt(0, text).ok());
    }
    if (how == Rotation::kCopyAndRemove) {
      ASSERT_TRUE(fs_.RemoveFile(kPath).ok());
    } else if (how != Rotation::kRename) {
      ASSERT_TRUE(fs_.Open(kPath, base::OpenMode::kTruncate).ok());
    }
  }
  static constexpr Rotation kRotations[] = {Rotation::kRename, Rotation::kRenameAndCreate,
                                            Rotation::kCopyAndRemove, Rotation::kCopyAndTruncate};
  std::vector<base::ConditionKind> Reported(const char* detail) {
    base::Conditions conditions;
    queue_->Report(&conditions);
    std::vector<base::ConditionKind> kinds;
    for (const base::Condition& condition : conditions) {
      EXPECT_THAT(condition.detail, AllOf(HasSubstr(kPath), HasSubstr(detail)));
      kinds.push_back(condition.kind);
    }
    return kinds;
  }

  std::vector<std::string> rotated_;
  testing::FakeClock clock_;
  testing::FakeStrand loop_{&clock_};
  testing::FakeStrand thread_{&clock_};
  testing::FaultFileSystem fs_;
  base::Metrics metrics_;
  FileOptions options_{kPath, 4096, 100};
  std::optional<Queue> queue_;
  MemberFacts member_{"m", 1, 1, true};
  std::optional<uint64_t> logged_index_;
  int64_t revision_ = 1;
};

TEST_F(AuditFileTest, TheChainGoesOnAcrossRotationsRestartsAndAClockThatIsSetBack) {
  options_.old_files_max = 3;
  for (int run = 0; run < 4; ++run) {
    Start();
    EXPECT_EQ(logged_index_, member_.last_index);
    Write(50);
    Stop();
    clock_.JumpWall(-absl::Hours(1));
  }
  EXPECT_EQ(Paths().size(), 4U);
  EXPECT_LT(Text().size(), 4U * 4500);
  EXPECT_GT(Checked().first_seq, 1U);
  EXPECT_EQ(Checked().crashes, 0U);
}

TEST_F(AuditFileTest, RotationsAtAnyStepOfACheckBreakNoChain) {
  options_.old_files_max = 3;
  Start();
  // One rotation, or so many that all listed files are deleted.
  for (const int writes : {1, 6}) {
    for (int step = 1; step <= 6; ++step) {
      while (Paths().size() < 4) Write(20);
      const uint64_t last_before = Checked().last.seq;
      const std::vector<std::string> paths_before = Paths();
      int steps = 0;
      InterruptedReader reader(&fs_, [&] {
        if (++steps != step) return;
        for (int i = 0; i < writes; ++i) Write(25);
      });
      const absl::StatusOr<Verdict> verdict = VerifyWithRotatedFiles(reader, kPath, [] {});
      ASSERT_TRUE(verdict.ok()) << "step " << step << ": " << verdict.status();
      EXPECT_NE(Paths(), paths_before);
      EXPECT_EQ(verdict->files, 4U);
      EXPECT_GE(verdict->last.seq, last_before);
    }
  }
}

TEST_F(AuditFileTest, ACheckWaitsForTheNewestFileAndSaysIfItStaysAway) {
  Start();
  for (int i = 0; i < 3; ++i) Write(25);
  Stop();
  const std::string text = *base::ReadFile(fs_, kPath);
  ASSERT_TRUE(fs_.RemoveFile(kPath).ok());
  EXPECT_TRUE(absl::IsNotFound(VerifyWithRotatedFiles(fs_, kPath, [] {}).status()));
  EXPECT_TRUE(VerifyWithRotatedFiles(fs_, kPath, [&] { Replace(text); }).ok());
}

TEST_F(AuditFileTest, AMissingFileHidesNoChangedLineBeforeIt) {
  Start();
  for (int i = 0; i < 3; ++i) Write(25);
  Stop();
  fs_.Corrupt(Paths().front(), 1000, 1);
  ASSERT_TRUE(fs_.RemoveFile(kPath).ok());
  EXPECT_TRUE(absl::IsDataLoss(VerifyWithRotatedFiles(fs_, kPath, [] {}).status()));
  EXPECT_TRUE(absl::IsDataLoss(Verify(fs_, Paths()).status()));
}

TEST_F(AuditFileTest, ACheckReadsTheFilesThatARotationDeletesMeanwhile) {
  options_.old_files_max = 3;
  Start();
  while (Paths().size() < 4) Write(20);
  const std::string changed = Paths()[1];
  fs_.Corrupt(changed, 1000, 1);
  InterruptedReader reader(&fs_, [&] {
    // The second listing confirms the first.
    while (reader.listings() == 2 && fs_.Exists(changed)) Write(25);
  });
  EXPECT_THAT(VerifyWithRotatedFiles(reader, kPath, [] {}).status().ToString(), HasSubstr(changed));
  EXPECT_FALSE(fs_.Exists(changed));
}

TEST_F(AuditFileTest, ACheckReadsLargeFilesAndMoreThanItHoldsOpen) {
  options_.old_files_max = 1000;
  Start();
  while (Paths().size() < 150) Write(25);
  Stop();
  options_.file_bytes_max = 100 << 20;
  Start();
  for (int i = 0; i < 2000; ++i) Write(25);
  Stop();
  ASSERT_GT(base::ReadFile(fs_, kPath)->size(), 4 * kLineBytesMax);
  const absl::StatusOr<Verdict> verdict = VerifyWithRotatedFiles(fs_, kPath, [] {});
  ASSERT_TRUE(verdict.ok()) << verdict.status();
  EXPECT_EQ(verdict->files, Paths().size());
  EXPECT_EQ(verdict->lines, static_cast<uint64_t>(std::ranges::count(Text(), '\n')));
}

TEST_F(AuditFileTest, ACheckThatNeverCatchesUpEndsWithAdvice) {
  options_.old_files_max = 1;
  Start();
  InterruptedReader reader(&fs_, [&] { Write(25); });
  EXPECT_THAT(VerifyWithRotatedFiles(reader, kPath, [] {}).status().ToString(),
              HasSubstr("raise --audit-log-max-bytes"));
}

TEST_F(AuditFileTest, EveryChangedByteAndRemovedLineIsFound) {
  Start();
  Write(2);
  Stop();
  const std::string text = Text();
  for (size_t at = 0; at + 1 < text.size(); ++at) {
    fs_.Corrupt(kPath, at, 1);
    EXPECT_TRUE(absl::IsDataLoss(Verify(fs_, Paths()).status())) << at;
    fs_.Corrupt(kPath, at, 1);
  }
  const size_t second = text.find('\n') + 1;
  Replace(text.substr(second));
  EXPECT_FALSE(Verify(fs_, Paths()).ok());
  Replace(text.substr(0, second) + text.substr(text.find('\n', second) + 1));
  EXPECT_THAT(Verify(fs_, Paths()).status().ToString(), HasSubstr("line 2: seq 3 follows seq 1"));
}

TEST_F(AuditFileTest, AStartGoesOnBehindALineThatIsTornAnywhere) {
  Start();
  Write(1);
  queue_.reset();
  const std::string text = Text();
  for (size_t size = 0; size < text.size(); ++size) {
    Replace(text.substr(0, size));
    Start();
    Stop();
    ASSERT_FALSE(Checked().has_torn_end) << size;
  }
  EXPECT_THAT(Text(), HasSubstr(R"("torn":"{\"seq\":2,)"));
  EXPECT_EQ(Checked().crashes, 1U);
}

TEST_F(AuditFileTest, TheChainOutlivesAPowerFailureAtEachStep) {
  for (uint64_t steps = 0; steps < 24; ++steps) {
    Start();
    fs_.PowerOffAfter(steps);
    Write(50);
    queue_.reset();
    fs_.Crash();
  }
  Start();
  EXPECT_EQ(Checked().crashes, 24U);
}

TEST_F(AuditFileTest, NoLineIsLostOrDoubledWhenAnyCallFailsOnce) {
  Start();
  using enum testing::FileOp;
  for (const auto op : {kOpen, kWrite, kSync, kRename, kList, kSyncDir}) {
    for (uint64_t nth = 1; nth <= 2; ++nth) {
      fs_.Inject({.op = op, .nth = nth, .written_bytes = 100});
      Write(60);
    }
  }
  fs_.Crash();
  EXPECT_EQ(Counters(&metrics_).failures.value(), 12U);
  EXPECT_EQ(Checked().dropped_lines, 0U);
  EXPECT_EQ(Puts(), revision_ - 1);
}

TEST_F(AuditFileTest, WhatAFullDiskDropsIsCountedInTheChain) {
  Start();
  fs_.SetCapacity(1000);
  for (int i = 0; i < 10; ++i) Write(50);
  EXPECT_TRUE(queue_->HasRoom());
  EXPECT_THAT(Reported("space"), ElementsAre(base::ConditionKind::kAuditLogLosesLines));
  fs_.SetCapacity(std::nullopt);
  clock_.AdvanceBy(absl::Seconds(3));
  EXPECT_THAT(Reported(""), IsEmpty());
  const uint64_t dropped = Counters(&metrics_).dropped.value();
  EXPECT_GT(dropped, 0U);
  EXPECT_EQ(Checked().dropped_lines, dropped);
  EXPECT_EQ(Puts() + static_cast<int64_t>(dropped), 500);
}

TEST_F(AuditFileTest, RequestsWaitWhileTheDiskFails) {
  Start(/*delays=*/true);
  fs_.Inject({.op = testing::FileOp::kSync, .for_ever = true});
  Write(1);
  EXPECT_FALSE(queue_->HasRoom());
  EXPECT_THAT(Reported("Input/output error"),
              ElementsAre(base::ConditionKind::kAuditLogRefusesRequests));
  fs_.ClearFaults();
  clock_.AdvanceBy(absl::Seconds(3));
  EXPECT_THAT(Reported(""), IsEmpty());
  EXPECT_TRUE(queue_->HasRoom());
  EXPECT_EQ(Puts(), 1);
}

class AuditFailedSyncTest : public AuditFileTest {
 protected:
  void SetUp() override {
    options_.file_bytes_max = 1 << 20;
    Start();
    fs_.Inject({.op = testing::FileOp::kSync, .for_ever = true});
    Write(20);
    fs_.ClearFaults();
  }
  void ExpectAllLinesAfterAPowerCut() {
    Write(1);
    fs_.Crash();
    EXPECT_EQ(Checked().first_seq, 1U);
    EXPECT_EQ(Puts(), 21);
  }
};

TEST_F(AuditFailedSyncTest, ARetrySavesTheLines) { ExpectAllLinesAfterAPowerCut(); }

TEST_F(AuditFailedSyncTest, AStartSavesTheLines) {
  queue_.reset();
  Start();
  ExpectAllLinesAfterAPowerCut();
}

TEST_F(AuditFailedSyncTest, ARenamedFileKeepsTheLines) {
  Rotate(Rotation::kRename);
  ExpectAllLinesAfterAPowerCut();
}

TEST_F(AuditFileTest, OtherMembersChangesHoldUpApplyUnlessTheDiskFails) {
  Start(/*delays=*/true);
  Push(500, "key", /*is_copy=*/true);
  EXPECT_FALSE(queue_->CanFollow());
  Write(0);
  EXPECT_EQ(Puts(), 500);

  fs_.Inject({.op = testing::FileOp::kSync, .for_ever = true});
  Write(1);
  Push(500, "key", /*is_copy=*/true);
  EXPECT_TRUE(queue_->CanFollow());
  Push(1, "own");
  fs_.ClearFaults();
  Write(0);
  EXPECT_GT(Checked().dropped_lines, 0U);
  EXPECT_THAT(Text(), HasSubstr(R"(["own"])"));
}

TEST_F(AuditFileTest, TheChainGoesOnAfterLogrotate) {
  options_.file_bytes_max = 1 << 20;
  Start();
  for (const Rotation how : kRotations) {
    // Some lines are synced, some only written, and some wait.
    Write(3);
    Push(3);
    clock_.AdvanceBy(2 * kBatchDelay);
    Push(3);
    Rotate(how);
    Write(3);
    // An idle member follows, too, so that its next start finds the end of the chain.
    Rotate(how);
    Write(0);
    EXPECT_TRUE(Verify(fs_, {kPath}).ok());
    queue_.reset();
    Start();
    EXPECT_EQ(logged_index_, member_.last_index);
  }
  EXPECT_EQ(Checked().first_seq, 1U);
  EXPECT_EQ(Puts(), revision_ - 1);
  EXPECT_EQ(Counters(&metrics_).failures.value(), 0U);
}

TEST_F(AuditFileTest, LogrotateAfterAFailedWriteLosesAndDoublesNoLine) {
  options_.file_bytes_max = 1 << 20;
  Start();
  for (const Rotation how : kRotations) {
    for (const auto op : {testing::FileOp::kWrite, testing::FileOp::kSync}) {
      // The member can cut a torn line only from a file that it still has.
      const bool is_renamed = how == Rotation::kRename || how == Rotation::kRenameAndCreate;
      fs_.Inject({.op = op, .for_ever = true, .written_bytes = is_renamed ? 500U : 0U});
      Write(5);
      fs_.ClearFaults();
      Rotate(how);
      Write(5);
    }
  }
  EXPECT_EQ(Checked().first_seq, 1U);
  EXPECT_EQ(Puts(), revision_ - 1);
}

TEST_F(AuditFileTest, AStartAfterLogrotateKnowsNoIndex) {
  Start();
  Write(3);
  queue_.reset();
  Rotate(Rotation::kRename);
  for (int run = 0; run < 2; ++run) {
    Start();
    EXPECT_EQ(logged_index_, std::nullopt);
    Stop();
  }
  EXPECT_EQ(Checked().first_seq, 1U);

  // The old files are compressed.
  Rotate(Rotation::kRename);
  const std::string first = *base::ReadFile(fs_, rotated_.front());
  ASSERT_TRUE(fs_.RemoveFile(rotated_.front()).ok());
  Start();
  Stop();
  EXPECT_THAT(Verify(fs_, {rotated_.back(), kPath}).status().ToString(), HasSubstr("a new chain"));
  Replace("\x1f\x8b" + first);
  EXPECT_THAT(Verify(fs_, {kPath}).status().ToString(), HasSubstr("is compressed"));
}

TEST_F(AuditFileTest, AnIndexBeyondTheRaftLogIsOfAnotherHistory) {
  Start();
  Write(3);
  Stop();
  member_.last_index = 2;
  Start();
  EXPECT_EQ(logged_index_, std::nullopt);
}

TEST_F(AuditFileTest, CallersWithoutALoginDisplaceNothing) {
  options_ = {kPath, 1 << 20, 1};
  Start(/*delays=*/true);
  Write(1);
  // In memory.
  fs_.Inject({.op = testing::FileOp::kSync, .for_ever = true});
  Write(1);
  Refuse(100);
  Push(50, "key", /*is_copy=*/true);
  fs_.ClearFaults();
  // On the disk, for a day.
  for (int i = 0; i < 24 * 6; ++i) {
    clock_.AdvanceBy(absl::Minutes(10));
    Refuse(10);
    EXPECT_TRUE(queue_->HasRoom());
  }
  Stop();
  EXPECT_EQ(Puts(), 52);
  EXPECT_LT(Text().size(), options_.file_bytes_max / 6);
  const Verdict verdict = Checked();
  EXPECT_EQ(verdict.dropped_lines, 0U);
  EXPECT_EQ(verdict.omitted_lines + Counters(&metrics_).lines.value(), 52U + 100 + 1440);
  EXPECT_THAT(Text(), HasSubstr(R"("unlisted_keys":124,)"));
}

TEST_F(AuditFileTest, AnotherFileOrMembersFileIsLeftAlone) {
  Start();
  EXPECT_THAT(Writer::Open(&fs_, &clock_, options_, member_).status().ToString(),
              HasSubstr("another process"));
  Stop();
  for (const char* text : {"notes", "notes\n", "notes\nmore"}) {
    Replace(text);
    EXPECT_FALSE(Writer::Open(&fs_, &clock_, options_, member_).ok());
    EXPECT_EQ(Text(), text);
  }
}

TEST_F(AuditFileTest, OddKeysStayText) {
  Start();
  Push(1, "\"\n\x1b\xff\\x\\\xe2\x80\xae\xc3\xa9");
  Stop();
  EXPECT_THAT(Text(), HasSubstr(R"(["\"\u000a\u001b\\xff\\x5cx\\\u202e)"
                                "\xc3\xa9\"]"));
}

}  // namespace
}  // namespace etcdd::audit
