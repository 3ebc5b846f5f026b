// The audit log's files and queue on a disk that fills, fails, stalls and forgets.

#include <memory>
#include <optional>
#include <string>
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

using ::testing::HasSubstr;

constexpr char kPath[] = "/log/audit.log";

class AuditFileTest : public ::testing::Test {
 protected:
  void Start(bool delays = false) {
    auto writer = Writer::Open(&fs_, &clock_, options_, "m", 1);
    ASSERT_TRUE(writer.ok()) << writer.status();
    found_revision_ = (*writer)->found_revision();
    queue_.emplace(Queue::Parts{&loop_, &thread_, &clock_, &metrics_, [] {}},
                   Queue::Options{8000, delays}, *std::move(writer));
    clock_.RunReady();
  }
  void Stop() {
    clock_.RunReady();
    queue_->Close();
    queue_.reset();
  }
  void Push(int count, std::string_view key = "key") {
    for (int i = 0; i < count; ++i) {
      Event event;
      event.method = "put";
      event.facts.revision = ++revision_;
      event.facts.changed = true;
      event.AddKey({{}, key, {}});
      queue_->Push(event);
    }
  }
  void Write(int count) {
    Push(count);
    clock_.AdvanceBy(absl::Seconds(3));
  }
  std::vector<std::string> Paths() {
    std::vector<std::string> paths = *base::OldLogPaths(fs_, kPath);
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

  testing::FakeClock clock_;
  testing::FakeStrand loop_{&clock_};
  testing::FakeStrand thread_{&clock_};
  testing::FaultFileSystem fs_;
  base::Metrics metrics_;
  FileOptions options_{kPath, 4096, 100};
  std::optional<Queue> queue_;
  std::optional<int64_t> found_revision_;
  int64_t revision_ = 1;
};

TEST_F(AuditFileTest, TheChainGoesOnAcrossRotationsRestartsAndAClockThatIsSetBack) {
  options_.old_files_max = 3;
  for (int run = 0; run < 4; ++run) {
    Start();
    EXPECT_EQ(found_revision_.value_or(1), revision_);
    Write(50);
    Stop();
    clock_.JumpWall(-absl::Hours(1));
  }
  EXPECT_EQ(Paths().size(), 4U);
  EXPECT_LT(Text().size(), 4U * 4500);
  EXPECT_GT(Checked().first_seq, 1U);
  EXPECT_EQ(Checked().crashes, 0U);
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
  fs_.SetCapacity(std::nullopt);
  clock_.AdvanceBy(absl::Seconds(3));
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
  fs_.ClearFaults();
  clock_.AdvanceBy(absl::Seconds(3));
  EXPECT_TRUE(queue_->HasRoom());
  EXPECT_EQ(Puts(), 1);
}

TEST_F(AuditFileTest, AnotherFileOrMembersFileIsLeftAlone) {
  Start();
  EXPECT_THAT(Writer::Open(&fs_, &clock_, options_, "n", 1).status().ToString(),
              HasSubstr("another process"));
  Stop();
  for (const char* text : {"notes", "notes\n", "notes\nmore"}) {
    Replace(text);
    EXPECT_FALSE(Writer::Open(&fs_, &clock_, options_, "m", 1).ok());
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
