// A member that leads another one, which the test plays.

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "server/transport/limits.h"
#include "tests/server/member/member_fixture.h"
#include "tests/server/member/recording_transport.h"

namespace etcdd::server {
namespace {

class LeaderTest : public ::testing::Test {
 protected:
  void SetUp() override {
    membership::Member other;
    other.name = "other";
    other.peer_urls = {"http://other:2380"};
    member_.bootstrap.others = {other};
    member_.transport = &transport_;
    member_.options.short_range_keys_max = 1;
    transport_.active_since = absl::ZeroDuration();
    const absl::Status status = member_.Start(/*wait_until_ready=*/false);
    ASSERT_TRUE(status.ok()) << status;
    member_.Run();
    for (int i = 0; i < 100 && !member_.server->is_leader(); ++i) {
      member_.clock.AdvanceBy(absl::Milliseconds(100));
      AnswerAll();
    }
    ASSERT_TRUE(member_.server->is_leader());
    AnswerAll();
    ASSERT_TRUE(member_.ready);
  }

  // The other member agrees with everything, until nothing more comes.
  void AnswerAll() {
    while (!transport_.sent.empty()) {
      const raft::Message message = std::move(transport_.sent.front());
      transport_.sent.erase(transport_.sent.begin());
      Answer(message);
      member_.Run();
    }
  }
  void Answer(const raft::Message& message) {
    raft::Message answer;
    answer.from = message.to;
    answer.to = message.from;
    answer.term = message.term;
    switch (message.type) {
      case raft::MessageType::kPreVote:
        answer.type = raft::MessageType::kPreVoteResp;
        break;
      case raft::MessageType::kVote:
        answer.type = raft::MessageType::kVoteResp;
        break;
      case raft::MessageType::kHeartbeat:
        answer.type = raft::MessageType::kHeartbeatResp;
        answer.context = message.context;
        break;
      case raft::MessageType::kApp:
        answer.type = raft::MessageType::kAppResp;
        answer.index = message.index + message.entries.size();
        break;
      default:
        return;
    }
    member_.server->events().OnMessage(std::move(answer));
  }
  // Payload of the entries on their way to the other member.
  size_t BytesSent() const {
    size_t total = 0;
    for (const raft::Message& message : transport_.sent) {
      for (const raft::Entry& entry : message.entries) total += entry.data.size();
    }
    return total;
  }

  RecordingTransport transport_;
  MemberFixture member_;
};

// An expiry is decided from the log as it is, so a grant of the same id must not get before it.
TEST_F(LeaderTest, NoProposalOvertakesOneOfTheLeaderAlone) {
  using apply::RequestKind;
  const std::string lease = "\x08\x07";
  const std::string grant = "\x08\x3c\x10\x07";  // of that lease, for 60 s
  const auto ignore = [](const absl::Status&, const base::Reply&) {};
  MemberCore& core = *member_.server;
  for (const bool forwarded : {false, true}) {
    if (!forwarded) core.Propose(RequestKind::kLeaseGrant, grant, ignore);
    core.Propose(RequestKind::kLeaseRevoke, lease, ignore, Proposer::kLeaderOnly);
    if (forwarded) {
      raft::Message proposal;
      proposal.type = raft::MessageType::kProp;
      proposal.to = member_.server->identity().member_id;
      for (const uint64_t id : member_.server->cluster().Voters()) {
        if (id != proposal.to) proposal.from = id;
      }
      proposal.entries.emplace_back().data =
          apply::EncodeInternalRequest({.id = 1}, RequestKind::kLeaseGrant, grant);
      member_.server->events().OnMessage(std::move(proposal));
    }
    member_.Run();
    AnswerAll();
    EXPECT_TRUE(member_.server->lessor().Exists(7)) << forwarded;
  }
}

// A member that catches up after an image is behind by as much as was written meanwhile. What raft
// sends at one time must fit into the queue of its connection: beyond it messages are dropped, and
// each drop has raft begin again, with the connection full of what it sends twice.
TEST_F(LeaderTest, WhatIsOnItsWayToAFollowerFitsIntoItsConnection) {
  constexpr size_t kBehindBytes = 2 * transport::kStreamQueueBytesMax;
  const std::string value(1 << 20, 'v');
  std::vector<OutcomePointer> puts;
  for (size_t i = 0; i < kBehindBytes / value.size(); ++i) {
    puts.push_back(member_.PutLater(absl::StrCat("k", i), value));
    member_.Run();
  }
  // As after a break of the connection: raft probes, and one answer opens the window.
  transport_.sent.clear();
  member_.server->events().OnUnreachable(transport_.peers.begin()->first);
  member_.clock.AdvanceBy(absl::Milliseconds(100));
  size_t most = 0;
  while (!transport_.sent.empty()) {
    most = std::max(most, BytesSent());
    const raft::Message message = std::move(transport_.sent.front());
    transport_.sent.erase(transport_.sent.begin());
    Answer(message);
    member_.Run();
  }
  EXPECT_LE(most, transport::kStreamQueueBytesMax / 2);
  EXPECT_GT(most, 8 * value.size()) << "nor is it one by one";
  for (const OutcomePointer& put : puts) EXPECT_TRUE(put->ok()) << put->status;
}

// The other member may be done with a Txn's compares first, and tell its clients what came after.
TEST_F(LeaderTest, ReadsWaitForWhatClientsOfOthersMayKnow) {
  for (const char* key : {"a", "b", "c"}) {
    member_.PutLater(key, "1");
    member_.Run();
    AnswerAll();
  }
  member_.reader.held = true;
  etcdserverpb::TxnRequest txn;
  txn.add_compare()->set_key("a");
  txn.mutable_compare(0)->set_range_end("z");
  txn.mutable_compare(0)->set_version(1);
  member_.TxnLater(txn);
  const OutcomePointer put = member_.PutLater("a", "2");
  member_.Run();
  AnswerAll();
  const OutcomePointer get = member_.RangeLater("a");
  member_.Run();
  AnswerAll();
  EXPECT_FALSE(put->done || get->done);
  member_.reader.Release();
  member_.Run();
  AnswerAll();
  EXPECT_TRUE(put->ok());
  etcdserverpb::RangeResponse reply;
  ASSERT_TRUE(get->ok() && reply.ParseFromString(get->reply)) << get->status;
  EXPECT_EQ(reply.kvs(0).value(), "2");
}

// SRV-021.
TEST_F(LeaderTest, ATimeoutTellsWhatWasWrong) {
  const auto wait_in_vain = [this] {
    const OutcomePointer put = member_.PutLater("k", "v");
    for (int i = 0; i < 100 && !put->done; ++i) {
      member_.clock.AdvanceBy(absl::Milliseconds(100));
      // The other one is there, but takes no entries.
      for (const raft::Message& message : std::exchange(transport_.sent, {})) {
        if (message.type == raft::MessageType::kHeartbeat) Answer(message);
      }
      member_.Run();
    }
    return put->status;
  };
  const absl::Status plain = wait_in_vain();
  EXPECT_TRUE(base::IsApiError(plain, base::ErrorId::kTimeout)) << plain;
  transport_.active_since.reset();
  const absl::Status alone = wait_in_vain();
  EXPECT_TRUE(base::IsApiError(alone, base::ErrorId::kTimeoutDueToConnectionLost)) << alone;
}

// It serves nothing any more, and stops once the other one leads.
TEST_F(LeaderTest, DamagedStorageGivesTheLeadershipAway) {
  ASSERT_TRUE(member_.PutLater("k", "v") != nullptr);
  AnswerAll();
  member_.server->Fail(absl::DataLossError("a block is damaged"));
  EXPECT_TRUE(member_.server->stopped());
  EXPECT_TRUE(member_.fatal.ok()) << "the other one needs its vote";
  member_.Run();
  ASSERT_FALSE(transport_.sent.empty());
  const raft::Message last = transport_.sent.back();
  EXPECT_EQ(last.type, raft::MessageType::kTimeoutNow);
  raft::Message vote;
  vote.type = raft::MessageType::kVote;
  vote.from = last.to;
  vote.to = last.from;
  vote.term = last.term + 1;
  vote.index = 1000;
  vote.log_term = last.term;
  vote.context = base::Bytes::Copy(raft::kCampaignTransfer);
  transport_.sent.clear();
  member_.server->events().OnMessage(std::move(vote));
  member_.Run();
  ASSERT_EQ(transport_.sent.size(), 1u);
  EXPECT_EQ(transport_.sent[0].type, raft::MessageType::kVoteResp);
  EXPECT_FALSE(transport_.sent[0].reject);
  member_.clock.AdvanceBy(absl::Milliseconds(500));
  member_.Run();
  EXPECT_TRUE(absl::IsDataLoss(member_.fatal)) << member_.fatal;
}

TEST_F(LeaderTest, DamagedStorageWaitsForNoHeirForLong) {
  member_.server->Fail(absl::DataLossError("a block is damaged"));
  member_.clock.AdvanceBy(absl::Seconds(2));
  member_.Run();
  EXPECT_TRUE(absl::IsDataLoss(member_.fatal)) << member_.fatal;
}

TEST_F(LeaderTest, AStopWaitsForNoHeirThatHasGone) {
  bool done = false;
  member_.server->leadership().HandOver([&done] { done = true; });
  member_.Run();
  EXPECT_FALSE(done);
  transport_.active_since = std::nullopt;
  member_.clock.AdvanceBy(2 * kHousekeepingInterval);
  EXPECT_TRUE(done);
}

TEST_F(LeaderTest, AStopWaitsForASilentHeirAnElectionTimeout) {
  bool done = false;
  member_.server->leadership().HandOver([&done] { done = true; });
  member_.clock.AdvanceBy(absl::Milliseconds(800));
  EXPECT_FALSE(done);
  member_.clock.AdvanceBy(absl::Milliseconds(400));
  EXPECT_TRUE(done);
}

TEST_F(LeaderTest, ALeaderWhoseDiskStallsStaysWithinItsMemory) {
  member_.wal.held = true;
  const std::string value(1 << 20, 'v');
  // Clients that give up and try again.
  for (int tick = 0; tick < 120; ++tick) {
    member_.PutLater("k", value);
    member_.clock.AdvanceBy(absl::Milliseconds(100));
    AnswerAll();
  }
  ASSERT_TRUE(member_.server->is_leader());
  const uint64_t in_log = member_.server->RaftStatus().last_index - member_.server->applied_index();
  EXPECT_LE(in_log, 40u);
  EXPECT_GE(in_log, 32u);
  member_.wal.Release();
  const OutcomePointer put = member_.PutLater("k", "v");
  member_.Run();
  AnswerAll();
  EXPECT_TRUE(put->ok()) << put->status;
}

}  // namespace
}  // namespace etcdd::server
