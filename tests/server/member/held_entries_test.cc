// A leader keeps what is written while a member takes in an image, until that member has it. The
// test plays the member.

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/server/member/member_fixture.h"
#include "tests/server/member/recording_transport.h"

namespace etcdd::server {
namespace {

class HeldEntriesTest : public ::testing::Test {
 protected:
  static constexpr int kPuts = 300;

  void SetUp() override {
    member_.options.snapshot_count = 20;
    member_.options.snapshot_catchup_entries = 5;
    member_.bootstrap.log.memory_bytes = 10'000;
    member_.disk_free_bytes = [this] { return disk_free_bytes_; };
    member_.transport = &transport_;
    transport_.active_since = absl::ZeroDuration();
    const absl::Status status = member_.Start();
    ASSERT_TRUE(status.ok()) << status;
    Put(50);
    member_.server->members().Add(
        {"http://joiner:2380"}, /*is_learner=*/true,
        [this](absl::StatusOr<uint64_t> id) { joiner_ = id.value_or(0); });
    member_.Run();
    ASSERT_NE(joiner_, 0u);
    Exchange();
    ASSERT_EQ(images_, 1) << "the first entries are compacted";
  }

  void Put(int count) {
    for (int i = 0; i < count; ++i) {
      ASSERT_TRUE(member_.Put(absl::StrCat("k", i), std::string(1000, 'v')).ok());
    }
  }

  // The joiner answers what has come, with heartbeats between, until it has everything or waits for
  // an image.
  void Exchange() {
    for (int i = 0; i < 5; ++i) {
      while (!transport_.sent.empty()) {
        const raft::Message message = std::move(transport_.sent.front());
        transport_.sent.erase(transport_.sent.begin());
        Answer(message);
        member_.Run();
      }
      member_.clock.AdvanceBy(absl::Milliseconds(100));
    }
  }
  void Answer(const raft::Message& message) {
    raft::Message answer;
    answer.type = raft::MessageType::kAppResp;
    answer.from = message.to;
    answer.to = message.from;
    answer.term = message.term;
    if (message.type == raft::MessageType::kSnap) {
      ++images_;
      image_index_ = message.snapshot->index;
      return;
    }
    if (installing_ && message.type != raft::MessageType::kHeartbeat) return;
    if (message.type == raft::MessageType::kHeartbeat) {
      answer.type = raft::MessageType::kHeartbeatResp;
      answer.context = message.context;
    } else if (message.type != raft::MessageType::kApp) {
      return;
    } else if (message.index > last_) {
      answer.index = message.index;
      answer.reject = true;
      answer.reject_hint = last_;
    } else {
      for (const raft::Entry& entry : message.entries) {
        if (entry.index == last_ + 1) ++last_;
      }
      answer.index = message.index + message.entries.size();
    }
    member_.server->events().OnMessage(std::move(answer));
  }

  void Install() {
    member_.server->events().OnSnapshotSent(joiner_, true);
    TellInstalled();
  }
  void TellInstalled() {
    last_ = image_index_;
    raft::Message answer;
    answer.type = raft::MessageType::kAppResp;
    answer.from = joiner_;
    answer.to = member_.server->identity().member_id;
    answer.term = member_.server->raft_term();
    answer.index = last_;
    member_.server->events().OnMessage(std::move(answer));
    member_.Run();
  }

  bool IsUpToDate() { return last_ == member_.server->applied_index(); }

  uint64_t disk_free_bytes_ = uint64_t{1} << 40;
  RecordingTransport transport_;
  MemberFixture member_;
  uint64_t joiner_ = 0;
  int images_ = 0;
  uint64_t image_index_ = 0;
  bool installing_ = false;
  uint64_t last_ = 0;  // in the joiner's log
};

TEST_F(HeldEntriesTest, ThirtyTimesWhatMemoryHoldsReachesTheMember) {
  Put(kPuts);
  Install();
  Exchange();
  EXPECT_TRUE(IsUpToDate()) << last_;
  EXPECT_EQ(images_, 1);
}

// Then the leader knows that the image has arrived, and not yet what is in it.
TEST_F(HeldEntriesTest, AMemberThatTakesLongToInstallGetsNoSecondImage) {
  Put(kPuts);
  member_.server->events().OnSnapshotSent(joiner_, true);
  installing_ = true;
  Put(kPuts);
  Exchange();
  EXPECT_EQ(images_, 1);
  installing_ = false;
  TellInstalled();
  Exchange();
  EXPECT_TRUE(IsUpToDate()) << last_;
  EXPECT_EQ(images_, 1);
}

TEST_F(HeldEntriesTest, AFullDiskGivesThemUpAndTheMemberGetsAnotherImage) {
  disk_free_bytes_ = 50'000;
  Put(kPuts);
  Install();
  Exchange();
  EXPECT_EQ(images_, 2);
  Install();
  Exchange();
  EXPECT_TRUE(IsUpToDate()) << last_;
  EXPECT_EQ(images_, 2);
}

TEST_F(HeldEntriesTest, AnUnreadableWalMeansAnotherImageNotTheEndOfTheLeader) {
  Put(kPuts);
  member_.fs.Inject({.op = testing::FileOp::kRead, .for_ever = true, .path_part = ".wal"});
  Install();
  Exchange();
  EXPECT_EQ(images_, 2);
  Install();
  Exchange();
  EXPECT_TRUE(IsUpToDate()) << last_;
  EXPECT_TRUE(member_.fatal.ok()) << member_.fatal;
}

TEST_F(HeldEntriesTest, TheyGoWhenTheMemberHasThem) {
  Put(kPuts);
  Install();
  Exchange();
  member_.clock.AdvanceBy(2 * kHeldEntriesCheckInterval);
  transport_.sent.clear();
  Put(kPuts);  // which it does not hear of
  member_.server->events().OnUnreachable(joiner_);
  transport_.sent.clear();
  Exchange();
  EXPECT_EQ(images_, 2);
}

TEST_F(HeldEntriesTest, TheyGoWhenTheMemberStaysAway) {
  Put(kPuts);
  member_.server->events().OnSnapshotSent(joiner_, true);
  transport_.active_since = std::nullopt;
  member_.clock.AdvanceBy(kEntriesHeldAfterSnapshot + 2 * kHeldEntriesCheckInterval);
  Put(30);
  transport_.active_since = absl::ZeroDuration();
  TellInstalled();
  Exchange();
  EXPECT_EQ(images_, 2);
}

}  // namespace
}  // namespace etcdd::server
