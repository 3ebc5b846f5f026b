// A leader sends its state to a member; the test plays raft, the transport and the member.

#include "server/images/snapshot_provider.h"

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/start/bootstrap.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/server/member/fake_peers.h"
#include "tests/server/member/recording_transport.h"
#include "tests/support/fake_clock.h"

namespace etcdd::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Pair;

constexpr uint64_t kSelf = 1;
constexpr uint64_t kOther = 2;
constexpr uint64_t kApplied = 100;
constexpr char kEtcdd[] = R"({"etcdserver":"3.7.1","etcdcluster":"3.7.0","etcdd":"1"})";
constexpr char kEtcd[] = R"({"etcdserver":"3.6.14","etcdcluster":"3.6.0"})";

class FakeLogRetention final : public consensus::LogRetention {
 public:
  void HoldEntries(const std::string& holder, uint64_t first) override { held[holder] = first; }
  void ReleaseEntries(const std::string& holder) override { held.erase(holder); }
  void ReportSnapshot(raft::NodeId id, bool ok) override { reports.emplace_back(id, ok); }
  raft::NodeStatus Status() const override { return status; }

  std::map<std::string, uint64_t> held;  // from which on
  std::vector<std::pair<raft::NodeId, bool>> reports;
  raft::NodeStatus status;
};

class SnapshotProviderTest : public ::testing::Test {
 protected:
  SnapshotProviderTest() {
    for (uint64_t id : {kSelf, kOther}) {
      membership::Member member;
      member.id = id;
      member.peer_urls = {"http://h" + std::to_string(id) + ":2380"};
      cluster_.Add(member, *batch_);
    }
    std::string index;
    base::AppendBigEndian64(kApplied, &index);
    batch_->Put(mvcc::Bucket::kMeta, kConsistentIndexKey, index);
    EXPECT_TRUE(backend_->Write(*batch_).ok());
    peers_.answers["http://h2:2380"] = kEtcdd;
    transport_.active_since = absl::ZeroDuration();
    retention_.status.soft_state.state = raft::StateType::kLeader;
    retention_.status.hard_state.term = 7;
    retention_.status.last_index = kApplied;
    retention_.status.peers.resize(1);
    retention_.status.peers[0].id = kOther;
    sender_.SetNetwork(&transport_, &peers_);
  }
  // As raft does it, which has an older snapshot in mind.
  void Send() {
    raft::Message message;
    message.type = raft::MessageType::kSnap;
    message.from = kSelf;
    message.to = kOther;
    message.term = 7;
    auto snapshot = std::make_shared<raft::Snapshot>();
    snapshot->index = 60;
    message.snapshot = std::move(snapshot);
    sender_.Send(std::move(message));
    clock_.RunReady();
  }
  // Ends a transfer, and returns for how many whole seconds raft then asks in vain.
  int PauseAfter(bool ok) {
    sender_.OnSent(kOther, ok);
    const size_t sent = transport_.sent.size();
    int seconds = 0;
    for (Send(); transport_.sent.size() == sent && seconds < 1000; Send()) {
      clock_.AdvanceBy(absl::Seconds(1));
      ++seconds;
    }
    return seconds;
  }
  // The first piece of the newest image.
  std::string Begin() { return transport_.images.back()->Next().value_or(""); }

  testing::FakeClock clock_;
  testing::FakeStrand strand_{&clock_};
  std::shared_ptr<mvcc::MemBackend> backend_ = std::make_shared<mvcc::MemBackend>();
  std::unique_ptr<mvcc::Batch> batch_ = backend_->NewBatch();
  membership::Cluster cluster_{9, kSelf};
  FakePeers peers_{&strand_};
  RecordingTransport transport_;
  FakeLogRetention retention_;
  absl::StatusOr<SnapshotPoint> state_ = SnapshotPoint{kApplied, 6, {}, "members", backend_};
  SnapshotProvider sender_{{&strand_, &clock_, &cluster_, &retention_, [this] { return state_; }},
                           /*catch_up_entries=*/10};
};

TEST_F(SnapshotProviderTest, ThePresentStateGoesOutAndTheEntriesBehindRaftsAreKept) {
  Send();
  ASSERT_EQ(transport_.sent.size(), 1u);
  const raft::Snapshot& snapshot = *transport_.sent[0].snapshot;
  EXPECT_EQ(snapshot.index, kApplied);
  EXPECT_EQ(snapshot.term, 6u);
  EXPECT_EQ(snapshot.data.view(), "members");
  EXPECT_THAT(retention_.held, ElementsAre(Pair("image for 2", 61)));
}

TEST_F(SnapshotProviderTest, AMemberOfEtcdGetsItsOwnKindOfFile) {
  Send();
  const std::string records = Begin();
  peers_.answers["http://h2:2380"] = kEtcd;
  Send();
  // bbolt's page 0: a meta page with its magic number.
  EXPECT_EQ(Begin().substr(16, 4), "\xED\xDA\x0C\xED");
  EXPECT_NE(records.substr(16, 4), "\xED\xDA\x0C\xED");
}

TEST_F(SnapshotProviderTest, RaftHearsThatThereIsNoneAndAsksAgain) {
  state_ = absl::UnavailableError("an image is being taken in");
  Send();
  peers_.answers.clear();
  Send();
  EXPECT_THAT(retention_.reports, ElementsAre(Pair(kOther, false), Pair(kOther, false)));
  EXPECT_THAT(retention_.held, IsEmpty());
  EXPECT_THAT(transport_.sent, IsEmpty());
}

TEST_F(SnapshotProviderTest, EntriesAreKeptUntilTheMemberHasThem) {
  Send();
  retention_.status.last_index = 200;
  retention_.status.peers[0].match = kApplied;
  sender_.OnSent(kOther, true);
  EXPECT_THAT(retention_.reports, ElementsAre(Pair(kOther, true)));
  clock_.AdvanceBy(absl::Minutes(5));
  EXPECT_THAT(retention_.held, ElementsAre(Pair("image for 2", 61)));
  retention_.status.peers[0].match = 190;
  clock_.AdvanceBy(kHeldEntriesCheckInterval);
  EXPECT_THAT(retention_.held, IsEmpty());
}

TEST_F(SnapshotProviderTest, EntriesGoWhenTheMemberHasGoneOrTheImageFailed) {
  Send();
  retention_.status.last_index = 200;
  sender_.OnSent(kOther, true);
  transport_.active_since = std::nullopt;
  clock_.AdvanceBy(kEntriesHeldAfterSnapshot - kHeldEntriesCheckInterval);
  EXPECT_THAT(retention_.held, ElementsAre(Pair("image for 2", 61)));
  clock_.AdvanceBy(2 * kHeldEntriesCheckInterval);
  EXPECT_THAT(retention_.held, IsEmpty());

  Send();
  EXPECT_THAT(retention_.held, ElementsAre(Pair("image for 2", 61)));
  sender_.OnSent(kOther, false);
  EXPECT_THAT(retention_.held, IsEmpty());
}

TEST_F(SnapshotProviderTest, EachMemberHasAHoldOfItsOwnUntilItsLastImageIsDone) {
  ASSERT_TRUE(sender_.SendTo(3, kApplied, /*as_leader=*/true).ok());
  Send();
  Send();
  sender_.OnSent(kOther, false);
  EXPECT_THAT(retention_.held, ElementsAre(Pair("image for 2", 61), Pair("image for 3", 101)));
  sender_.OnSent(kOther, false);
  EXPECT_THAT(retention_.held, ElementsAre(Pair("image for 3", 101)));
}

TEST_F(SnapshotProviderTest, ThePauseGrowsWithEachFailureUntilATransferSucceeds) {
  const auto large = backend_->NewBatch();
  large->Put(mvcc::Bucket::kMeta, "large", std::string(20 << 20, 'x'));
  ASSERT_TRUE(backend_->Write(*large).ok());
  Send();
  for (const int seconds : {1, 4, 16, 30, 30}) EXPECT_EQ(PauseAfter(/*ok=*/false), seconds);
  EXPECT_EQ(PauseAfter(/*ok=*/true), 0);
  EXPECT_EQ(PauseAfter(/*ok=*/false), 1);
}

TEST_F(SnapshotProviderTest, ThePauseStaysShortForASmallDatabase) {
  Send();
  for (int i = 0; i < 5; ++i) EXPECT_EQ(PauseAfter(/*ok=*/false), 1);
}

TEST_F(SnapshotProviderTest, OnlySoManyAreOnTheirWay) {
  for (size_t i = 0; i < kSnapshotsInFlightMax + 1; ++i) Send();
  EXPECT_EQ(transport_.sent.size(), kSnapshotsInFlightMax);
  EXPECT_THAT(retention_.reports, ElementsAre(Pair(kOther, false)));
}

TEST_F(SnapshotProviderTest, ADamagedMemberIsHelpedByWhomItAsks) {
  EXPECT_TRUE(absl::IsUnavailable(sender_.SendTo(kOther, kApplied + 1, /*as_leader=*/false)));
  ASSERT_TRUE(sender_.SendTo(kOther, kApplied, /*as_leader=*/true).ok());
  EXPECT_EQ(transport_.sent.back().term, 7u);
  retention_.status.soft_state.state = raft::StateType::kFollower;
  EXPECT_TRUE(
      base::IsApiError(sender_.SendTo(kOther, 1, /*as_leader=*/true), base::ErrorId::kNotLeader));
  // It must not be taken for the leader.
  ASSERT_TRUE(sender_.SendTo(kOther, 1, /*as_leader=*/false).ok());
  EXPECT_EQ(transport_.sent.back().term, 1u);
  cluster_.Remove(kOther, *batch_);
  EXPECT_TRUE(base::IsApiError(sender_.SendTo(kOther, 1, /*as_leader=*/false),
                               base::ErrorId::kMemberNotFound));
}

}  // namespace
}  // namespace etcdd::server
