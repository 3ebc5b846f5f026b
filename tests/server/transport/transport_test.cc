// Transports against each other over loopback: routing, streams that break, peers that go.

#include "server/transport/transport.h"

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/server/transport/transport_fixture.h"

namespace etcdd::transport {
namespace {

using ::testing::ElementsAre;
using ::testing::Pair;

// The parameter says how many I/O threads deal with the sockets.
class TransportTest : public ::testing::TestWithParam<int> {
 protected:
  // Two members with all four streams up.
  void ConnectBoth() {
    Network::Connect(a_, b_);
    ASSERT_TRUE(net_.Await([&] { return a_.streams_attached(2) && b_.streams_attached(1); }));
  }

  Network net_{GetParam()};
  Member& a_ = net_.Add(1);
  Member& b_ = net_.Add(2);
};

INSTANTIATE_TEST_SUITE_P(IoThreads, TransportTest, ::testing::Values(0, 2));

TEST_P(TransportTest, MessagesOfAllRoutesArriveAsTheyWere) {
  ConnectBoth();
  std::vector<raft::Message> sent;
  sent.push_back(Append(1, 2, 3, 0, {"one", std::string(10'000, 'x')}));
  sent.push_back(Append(1, 2, 3, 2, {"three"}));
  sent.push_back(Append(1, 2, 3, 3, {}));
  sent.push_back(Append(1, 2, 4, 1, {"other term"}));
  for (const raft::Message& message : sent) a_.transport->Send(message);
  ASSERT_TRUE(net_.Await([&] { return b_.events.messages.size() == sent.size(); }));
  for (size_t i = 0; i < sent.size(); ++i) {
    EXPECT_TRUE(Same(b_.events.messages[i], sent[i])) << i;
  }
  a_.transport->Send(Heartbeat(1, 2, 4));
  ASSERT_TRUE(net_.Await([&] { return b_.events.messages.size() == sent.size() + 1; }));
  EXPECT_TRUE(Same(b_.events.messages.back(), Heartbeat(1, 2, 4)));
  EXPECT_TRUE(a_.events.messages.empty());
}

TEST_P(TransportTest, APeerIsActiveOnceItsStreamsStand) {
  EXPECT_FALSE(a_.transport->ActiveSince(2).has_value());
  ConnectBoth();
  ASSERT_TRUE(net_.Await([&] { return a_.transport->ActiveSince(2).has_value(); }));
  EXPECT_LE(*a_.transport->ActiveSince(2), net_.clock->Monotonic());
  b_.StopListening();
  ASSERT_TRUE(net_.Await([&] { return !a_.transport->ActiveSince(2).has_value(); }));
}

TEST_P(TransportTest, APeerThatEndsItsStreamsAndRefusesNewOnesIsGone) {
  ConnectBoth();
  ASSERT_TRUE(net_.Await([&] { return a_.transport->ActiveSince(2).has_value(); }));
  b_.StopListening();
  ASSERT_TRUE(net_.Await([&] { return a_.events.gone[2] > 0; }));
  net_.RunFor(absl::Milliseconds(400));
  EXPECT_LE(a_.events.gone[2], 2) << "once for each stream";
}

TEST_P(TransportTest, APeerThatOnlyEndsItsStreamsIsNotGone) {
  ConnectBoth();
  b_.transport->RemovePeer(1);
  ASSERT_TRUE(net_.Await([&] { return !a_.transport->ActiveSince(2).has_value(); }));
  net_.RunFor(absl::Milliseconds(200));
  EXPECT_EQ(a_.events.gone[2], 0);
}

TEST_P(TransportTest, TheStreamToASilentPeerIsEnded) {
  const auto silent = std::make_shared<std::vector<std::shared_ptr<net::Http1Exchange>>>();
  const auto stay_silent = [this, silent](std::shared_ptr<net::Http1Exchange> exchange) {
    net::Http1Response head;
    head.headers = AnswerHeaders(b_.identity);
    exchange->StartStream(std::move(head));
    silent->push_back(std::move(exchange));
  };
  b_.handler = stay_silent;
  Network::Connect(a_, b_);
  ASSERT_TRUE(net_.Await([&] { return a_.streams_attached(2); }));
  a_.handler = stay_silent;  // so that no new stream is attached
  EXPECT_TRUE(net_.Await([&] { return !a_.streams_attached(2); }));
}

TEST_P(TransportTest, AMemberWithoutStreamsGetsPosts) {
  a_.transport->AddRemote(2, {b_.url()});
  for (uint64_t term = 1; term <= 20; ++term) a_.transport->Send(Heartbeat(1, 2, term));
  ASSERT_TRUE(net_.Await([&] { return b_.events.messages.size() == 20; }));
  EXPECT_EQ(a_.events.unreachable.size(), 0u);
}

TEST_P(TransportTest, ASenderThatIsNoMemberYetCanBeAnswered) {
  a_.transport->AddRemote(2, {b_.url()});
  a_.transport->Send(Heartbeat(1, 2, 1));
  ASSERT_TRUE(net_.Await([&] { return b_.events.messages.size() == 1; }));
  EXPECT_EQ(b_.transport->FindPeer(1), nullptr);
  b_.transport->Send(Heartbeat(2, 1, 5));
  ASSERT_TRUE(net_.Await([&] { return a_.events.messages.size() == 1; }));
}

// A member that starts may hear its leader before it has applied the entry that adds that leader.
TEST_P(TransportTest, MessagesToARemoteArriveAfterItHasBecomeAPeer) {
  a_.transport->AddRemote(2, {b_.url()});
  for (uint64_t term = 1; term <= 20; ++term) a_.transport->Send(Heartbeat(1, 2, term));
  a_.transport->AddPeer(2, {b_.url()});
  ASSERT_TRUE(net_.Await([&] { return b_.events.messages.size() == 20; }));
  b_.transport->AddPeer(1, {a_.url()});
  EXPECT_TRUE(net_.Await([&] { return a_.streams_attached(2) && b_.streams_attached(1); }));
}

TEST_P(TransportTest, WhatCannotBeSentIsReported) {
  b_.StopListening();
  const std::string nobody = "http://127.0.0.1:1";
  a_.transport->AddPeer(2, {nobody});
  a_.transport->Send(Heartbeat(1, 2, 1));
  ASSERT_TRUE(net_.Await([&] { return a_.events.unreachable[2] > 0; }));
}

TEST_P(TransportTest, AFullQueueDropsAndReports) {
  a_.transport->AddPeer(2, {"http://127.0.0.1:1"});
  for (int i = 0; i < 200; ++i) a_.transport->Send(Heartbeat(1, 2, 1));
  EXPECT_EQ(a_.events.unreachable[2], 0) << "never from within Send";
  ASSERT_TRUE(net_.Await([&] { return a_.events.unreachable[2] > 0; }));
}

TEST_P(TransportTest, HeartbeatsThatWaitLeaveRoomForAProposal) {
  a_.transport->AddRemote(2, {b_.url()});
  for (int i = 0; i < 200; ++i) a_.transport->Send(Heartbeat(1, 2, 1));
  raft::Message proposal = Append(1, 2, 1, 0, {"put"});
  proposal.type = raft::MessageType::kProp;
  a_.transport->Send(proposal);
  EXPECT_TRUE(net_.Await([&] {
    return std::ranges::count(b_.events.messages, proposal.type, &raft::Message::type) == 1;
  }));
}

TEST_P(TransportTest, StreamsAreDialledAgainAfterTheOtherCameBack) {
  ConnectBoth();
  const std::string address = b_.url();
  b_.StopListening();
  ASSERT_TRUE(net_.Await([&] { return !a_.transport->ActiveSince(2).has_value(); }));
  b_.Listen(address);
  ASSERT_TRUE(net_.Await([&] { return b_.streams_attached(1) &&
                                      a_.transport->ActiveSince(2).has_value(); }));
  b_.transport->Send(Heartbeat(2, 1, 9));
  ASSERT_TRUE(net_.Await([&] { return a_.events.messages.size() == 1; }));
}

TEST_P(TransportTest, APeerMayBeRemovedWhileItsMessageIsDelivered) {
  ConnectBoth();
  b_.events.on_message = [&](const raft::Message&) { b_.transport->RemovePeer(1); };
  for (uint64_t term = 1; term <= 5; ++term) a_.transport->Send(Heartbeat(1, 2, term));
  ASSERT_TRUE(net_.Await([&] { return !b_.events.messages.empty(); }));
  net_.RunFor(absl::Milliseconds(50));
  EXPECT_EQ(b_.events.messages.size(), 1u) << "nothing more from a removed peer";
  EXPECT_EQ(b_.transport->FindPeer(1), nullptr);
}

TEST_P(TransportTest, ARemovedMemberIsToldOnce) {
  b_.events.removed[1] = true;
  a_.transport->AddPeer(2, {b_.url()});
  ASSERT_TRUE(net_.Await([&] { return a_.events.removed_by_others > 0; }));
  net_.RunFor(absl::Milliseconds(300));
  EXPECT_EQ(a_.events.removed_by_others, 1);
}

// Found by the simulator: a follower passes a proposal or a read on to the leader with the name of
// the member it came from. When that one was removed, the refusal must not be taken for our own.
TEST_P(TransportTest, RefusedForARemovedMemberIsNotRefusedForWhoPassedItOn) {
  b_.events.removed[9] = true;
  raft::Message passed_on;
  passed_on.type = raft::MessageType::kReadIndex;
  passed_on.from = 9;
  passed_on.to = 2;
  passed_on.entries = {{raft::EntryType::kNormal, 0, 0, base::Bytes::Copy("12345678")}};
  a_.transport->AddRemote(2, {b_.url()});  // without streams: by POST
  a_.transport->Send(std::move(passed_on));
  for (uint64_t term = 1; term <= 20; ++term) a_.transport->Send(Heartbeat(1, 2, term));
  ASSERT_TRUE(net_.Await([&] { return b_.events.messages.size() == 20; }));
  EXPECT_EQ(a_.events.removed_by_others, 0);
  EXPECT_TRUE(a_.events.unreachable.empty());
}

TEST_P(TransportTest, MembersOfAnotherClusterGetNothing) {
  Member& stranger = net_.Add(3, kClusterId + 1);
  stranger.transport->AddPeer(2, {b_.url()});
  b_.transport->AddPeer(3, {stranger.url()});
  stranger.transport->Send(Heartbeat(3, 2, 1));
  ASSERT_TRUE(net_.Await([&] { return stranger.events.unreachable[2] > 0; }));
  EXPECT_TRUE(b_.events.messages.empty());
  EXPECT_FALSE(b_.streams_attached(3));
}

TEST_P(TransportTest, WhoMeetsAnotherClusterSaysSoOnceInAWhile) {
  ::testing::internal::CaptureStderr();
  Member& stranger = net_.Add(3, kClusterId + 1);
  stranger.transport->AddPeer(2, {b_.url()});
  // Both streams are refused, and so is every message.
  EXPECT_TRUE(net_.Await([&] {
    stranger.transport->Send(Heartbeat(3, 2, 1));
    return stranger.events.unreachable[2] >= 10;
  }));
  const std::string log = ::testing::internal::GetCapturedStderr();
  const auto count = [&log](std::string_view text) {
    size_t found = 0;
    for (size_t at = log.find(text); at != std::string::npos; at = log.find(text, at + 1)) ++found;
    return found;
  };
  EXPECT_EQ(count("request sent was ignored due to cluster ID mismatch"), 1u) << log;
  EXPECT_EQ(count(R"("remote-peer-cluster-id":"c1")"), 1u) << log;
  EXPECT_EQ(count("request cluster ID mismatch"), 1u) << log;
}

TEST_P(TransportTest, AnImageArrivesBeforeItsMessage) {
  ConnectBoth();
  const raft::Message message = SnapshotMessage(1, 2, 77);
  a_.transport->SendSnapshot(message, std::make_unique<PatternSource>(5'000'001));
  ASSERT_TRUE(net_.Await([&] { return !a_.events.sent.empty(); }));
  EXPECT_THAT(a_.events.sent, ElementsAre(Pair(2, true)));
  ASSERT_EQ(b_.events.landings.size(), 1u);
  EXPECT_TRUE(b_.events.landings[0]->committed);
  EXPECT_TRUE(b_.events.landings[0]->intact);
  EXPECT_EQ(b_.events.landings[0]->bytes, 5'000'001u);
  ASSERT_EQ(b_.events.messages.size(), 1u);
  EXPECT_TRUE(Same(b_.events.messages[0], message));
}

TEST_P(TransportTest, ABrokenSourceLeavesNothingBehind) {
  ConnectBoth();
  a_.transport->SendSnapshot(
      SnapshotMessage(1, 2, 77),
      std::make_unique<PatternSource>(3'000'000, absl::DataLossError("disk")));
  ASSERT_TRUE(net_.Await([&] { return !a_.events.sent.empty(); }));
  EXPECT_THAT(a_.events.sent, ElementsAre(Pair(2, false)));
  ASSERT_TRUE(net_.Await([&] { return b_.transport->inbox().size() == 0; }));
  EXPECT_TRUE(b_.events.messages.empty());
  for (const auto& landing : b_.events.landings) EXPECT_FALSE(landing->committed);
}

TEST_P(TransportTest, ASinkThatFailsRefusesTheImage) {
  ConnectBoth();
  b_.events.next_landing.append_result = absl::InternalError("no space left on device");
  a_.transport->SendSnapshot(SnapshotMessage(1, 2, 77),
                             std::make_unique<PatternSource>(30'000'000));
  ASSERT_TRUE(net_.Await([&] { return !a_.events.sent.empty(); }));
  EXPECT_THAT(a_.events.sent, ElementsAre(Pair(2, false)));
  b_.events.next_landing = Landing();
  b_.events.next_landing.commit_result = absl::DataLossError("damaged");
  a_.transport->SendSnapshot(SnapshotMessage(1, 2, 78), std::make_unique<PatternSource>(1000));
  ASSERT_TRUE(net_.Await([&] { return a_.events.sent.size() == 2; }));
  EXPECT_THAT(a_.events.sent, ElementsAre(Pair(2, false), Pair(2, false)));
  EXPECT_TRUE(b_.events.messages.empty());
}

TEST_P(TransportTest, AnImageThatIsNotWantedIsRefused) {
  ConnectBoth();
  b_.events.image_result = absl::ResourceExhaustedError("too many");
  a_.transport->SendSnapshot(SnapshotMessage(1, 2, 77),
                             std::make_unique<PatternSource>(30'000'000));
  ASSERT_TRUE(net_.Await([&] { return !a_.events.sent.empty(); }));
  EXPECT_THAT(a_.events.sent, ElementsAre(Pair(2, false)));
}

TEST_P(TransportTest, APeerWhoseStreamsStandIsActiveAgainAfterAnotherConnectionFails) {
  ConnectBoth();
  b_.events.image_result = absl::ResourceExhaustedError("too many");
  a_.transport->SendSnapshot(SnapshotMessage(1, 2, 77), std::make_unique<PatternSource>(1000));
  ASSERT_TRUE(net_.Await([&] { return !a_.events.sent.empty(); }));
  b_.transport->Send(Heartbeat(2, 1, 4));
  ASSERT_TRUE(net_.Await([&] { return !a_.events.messages.empty(); }));
  EXPECT_TRUE(a_.transport->ActiveSince(2).has_value());
}

TEST_P(TransportTest, AStoppedTransportIsSilent) {
  ConnectBoth();
  a_.transport->SendSnapshot(SnapshotMessage(1, 2, 77),
                             std::make_unique<PatternSource>(50'000'000));
  b_.transport->Send(Heartbeat(2, 1, 3));
  a_.transport->Stop();
  EXPECT_FALSE(a_.transport->ActiveSince(2).has_value());
  a_.transport->Send(Heartbeat(1, 2, 3));
  a_.transport->SendSnapshot(SnapshotMessage(1, 2, 78), std::make_unique<PatternSource>(10));
  ASSERT_TRUE(net_.Await([&] { return !b_.transport->ActiveSince(1).has_value(); }));
  net_.RunFor(absl::Milliseconds(100));
  EXPECT_TRUE(a_.events.messages.empty());
  EXPECT_TRUE(a_.events.sent.empty());
  EXPECT_TRUE(a_.events.unreachable.empty());
  bool drained = false;
  a_.door->Drain(absl::Minutes(10), [&] { drained = true; });
  EXPECT_TRUE(net_.Await([&] { return drained; })) << "no stream is in the way";
}

TEST_P(TransportTest, SnapshotToNobodyFails) {
  a_.transport->SendSnapshot(SnapshotMessage(1, 9, 77), std::make_unique<PatternSource>(10));
  EXPECT_TRUE(a_.events.sent.empty()) << "never from within SendSnapshot";
  ASSERT_TRUE(net_.Await([&] { return !a_.events.sent.empty(); }));
  EXPECT_THAT(a_.events.sent, ElementsAre(Pair(9, false)));
}

}  // namespace
}  // namespace etcdd::transport
