// When Defragment is answered.

#include "server/upkeep/defragmenter.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

// The store is a real member's; the test answers reads and ends compactions.
class DefragmenterTest : public ::testing::Test {
 protected:
  struct Caller {
    bool has_gone = false;
    std::optional<absl::Status> answer;
  };

  void SetUp() override {
    ASSERT_TRUE(member_.Start().ok());
    defragmenter_.emplace(Defragmenter::Parts{
        &member_.server->strand(), &member_.server->store(), [this] { return has_leader_; },
        [this](Defragmenter::Done done) { reads_.push_back(std::move(done)); },
        [this](int64_t revision, base::Task done) {
          awaited_ = revision;
          removals_.push_back(std::move(done));
        }});
  }

  void Call(Caller* caller) {
    defragmenter_->Run([caller] { return caller->has_gone; },
                       [caller](const absl::Status& status) {
                         EXPECT_FALSE(caller->answer.has_value());
                         caller->answer = status;
                       });
  }
  void AnswerReads(const absl::Status& status = absl::OkStatus()) {
    for (Defragmenter::Done& done : std::exchange(reads_, {})) done(status);
  }
  void EndRemovals() {
    for (base::Task& done : std::exchange(removals_, {})) done();
    member_.Run();
  }

  MemberFixture member_;
  bool has_leader_ = true;
  std::vector<Defragmenter::Done> reads_;
  std::vector<base::Task> removals_;
  int64_t awaited_ = 0;
  Caller first_;
  Caller second_;
  std::optional<Defragmenter> defragmenter_;
};

TEST_F(DefragmenterTest, AMemberAnswersWhenItsSizeHasFallen) {  // MAINT-031
  for (int i = 0; i < 3000; ++i) member_.PutLater("k", std::string(100, 'v'));
  member_.clock.AdvanceBy(absl::Seconds(1));
  const uint64_t full = member_.backend->SizeBytes();
  member_.Stop();
  member_.bootstrap.backend_existed = true;
  member_.options.compaction_pause = absl::Seconds(1);
  ASSERT_TRUE(member_.Start().ok());
  ASSERT_TRUE(member_.Compact(3001).ok());
  uint64_t size = 0;
  member_.server->defragmenter().Run([] { return false; },
                                     [&](const absl::Status& status) {
                                       EXPECT_TRUE(status.ok()) << status;
                                       size = member_.backend->SizeBytes();
                                     });
  member_.clock.AdvanceBy(absl::Seconds(10));
  EXPECT_GT(size, 0u);
  EXPECT_LT(size, full / 10);
}

TEST_F(DefragmenterTest, OnlyRemovalsWaitForTheSleepInterval) {
  member_.Stop();
  member_.bootstrap.backend_existed = true;
  member_.options.compaction_pause = absl::Minutes(1);
  ASSERT_TRUE(member_.Start().ok());
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(member_.Put("k", std::string(500'000, 'v')).ok());
  ASSERT_TRUE(member_.Compact(21).ok());
  member_.clock.AdvanceBy(absl::Seconds(30));
  EXPECT_LT(member_.server->store().finished_compact_revision(), 21);
  member_.clock.AdvanceBy(absl::Seconds(60));
  EXPECT_EQ(member_.server->store().finished_compact_revision(), 21);
}

TEST_F(DefragmenterTest, ACompactionThatArrivesWhileTheMemberCatchesUpCounts) {
  ASSERT_TRUE(member_.Put("k", "v").ok());
  Call(&first_);
  ASSERT_TRUE(member_.Compact(2).ok());
  AnswerReads(absl::UnavailableError("the member lags"));
  EXPECT_TRUE(removals_.empty());
  defragmenter_->OnTick();
  AnswerReads();
  EXPECT_EQ(awaited_, 2);
  EXPECT_FALSE(first_.answer.has_value());
  EndRemovals();
  EXPECT_EQ(first_.answer, absl::OkStatus());
}

TEST_F(DefragmenterTest, AMemberThatLosesItsLeaderGoesOn) {
  Call(&first_);
  has_leader_ = false;
  defragmenter_->OnTick();
  EndRemovals();
  EXPECT_EQ(first_.answer, absl::OkStatus());
  AnswerReads();
  EXPECT_TRUE(removals_.empty());
}

TEST_F(DefragmenterTest, LaterCallsShareTheNextRound) {
  Call(&first_);
  AnswerReads();
  Caller third;
  Call(&second_);
  Call(&third);
  EndRemovals();
  EXPECT_EQ(first_.answer, absl::OkStatus());
  EXPECT_FALSE(second_.answer.has_value());
  EXPECT_EQ(reads_.size(), 1u);
  AnswerReads();
  EndRemovals();
  EXPECT_EQ(second_.answer, absl::OkStatus());
  EXPECT_EQ(third.answer, absl::OkStatus());
}

TEST_F(DefragmenterTest, ACallerThatHasGoneIsLetGo) {
  Call(&first_);
  Call(&second_);
  first_.has_gone = true;
  defragmenter_->OnTick();
  EXPECT_EQ(first_.answer, absl::CancelledError("context canceled"));
  for (int round = 0; round < 2; ++round) {
    AnswerReads();
    EndRemovals();
  }
  EXPECT_EQ(second_.answer, absl::OkStatus());
}

TEST_F(DefragmenterTest, TheStorageThatAnImageHasReplacedNeedNotAnswer) {
  Call(&first_);
  AnswerReads();
  removals_.clear();
  defragmenter_->OnSwitched();
  EndRemovals();
  EXPECT_EQ(first_.answer, absl::OkStatus());
}

TEST_F(DefragmenterTest, AStopAnswersAll) {
  const absl::Status stopped = absl::UnavailableError("stopped");
  Call(&first_);
  AnswerReads();
  defragmenter_->Stop(stopped);
  Call(&second_);
  EndRemovals();
  EXPECT_EQ(first_.answer, stopped);
  EXPECT_EQ(second_.answer, stopped);
}

}  // namespace
}  // namespace etcdd::server
