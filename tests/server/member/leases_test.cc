// Leases of a leader and of a follower; the test applies what is proposed and plays the leader.

#include "server/member/leases/leases.h"

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/member/leases/lease_expiry.h"
#include "tests/server/member/fake_peers.h"
#include "tests/server/member/part_fixture.h"

namespace etcdd::server {
namespace {

using apply::RequestKind;
using base::ErrorId;

class LeasesTest : public PartTest {
 protected:
  static constexpr int64_t kLease = 7;
  static constexpr int64_t kTtlSeconds = 10;
  static constexpr uint64_t kApplied = 50;
  static constexpr absl::Duration kTimeout = absl::Seconds(7);

  LeasesTest() {
    EXPECT_TRUE(lessor_.Grant(kLease, kTtlSeconds, *batch_).ok());
    network_.peers = &peers_;
    leases_.OnLeader(kSelf);
  }
  // In the next term. 0: nobody leads.
  void Follow(uint64_t leader = 2) {
    core_.leads = leader == kSelf;
    core_.leader = leader;
    progress_.applied_term = ++core_.term;
    leases_.OnLeader(leader);
  }
  // Applies the oldest proposal, a revocation.
  void ApplyRevocation() {
    FakeCore::Proposal proposal = core_.Take();
    etcdserverpb::LeaseRevokeRequest request;
    ASSERT_EQ(proposal.kind, RequestKind::kLeaseRevoke);
    ASSERT_TRUE(request.ParseFromString(proposal.body));
    lessor_.Remove(request.id(), *batch_);
    proposal.done(absl::OkStatus(), {});
  }
  // Of the leader of `term`, which has applied kApplied entries.
  LeaseTimes Page(uint64_t term, std::vector<lease::TimeLeft> times) const {
    return {cluster_.cluster_id(), term, kApplied, std::move(times)};
  }
  // Requires: the answer comes at once.
  bool TakeTimes(LeaseTimes page) {
    std::optional<bool> wanted;
    leases_.TakeTimes(std::move(page), [&wanted](bool answer) { wanted = answer; });
    return wanted.value();
  }
  int64_t SecondsLeft(int64_t id) const { return lessor_.GetTimeToLive(id).ttl_seconds; }
  // The answer is in answer_ and ttl_.
  void Renew(int64_t id, const LeaseCaller& caller = {}) {
    ttl_.reset();
    leases_.Renew(
        id,
        [this](absl::Status status, int64_t ttl) {
          answer_ = std::move(status);
          ttl_ = ttl;
        },
        std::make_shared<LeaseCaller>(caller));
    strand_.RunReady();
  }
  // A grant or revocation of kLease enters the log.
  void Append(RequestKind kind, uint64_t index) {
    const char* const body = kind == RequestKind::kLeaseGrant ? "\x10\x07" : "\x08\x07";
    leases_.OnAppended(index, apply::EncodeInternalRequest({}, kind, body).view());
  }

  // 100 kB of them.
  void AttachKeys() {
    for (int i = 0; i < 100; ++i) lessor_.Attach(kLease, std::to_string(i).append(1000, 'k'));
  }
  // The answer is in info_.
  void TimeToLive(bool with_keys) {
    info_ = absl::UnknownError("not answered");
    leases_.TimeToLive(kLease, with_keys,
                       [this](absl::StatusOr<LeaseInfo> info) { info_ = std::move(info); });
  }

  absl::StatusOr<LeaseInfo> info_;
  std::unique_ptr<base::Random> random_ = base::NewSeededRandom(1);
  lease::Lessor lessor_{clock_, {}};
  auth::NoTokens tokens_;
  auth::AuthStore auth_{&tokens_};
  base::ClientMemory clients_;
  MemoryBudget budget_;
  ReadAdmission admission_{&strand_, &clock_, &clients_, &budget_, absl::Seconds(7)};
  testing::FakeStrand readers_{&clock_};
  FakePeers peers_{&strand_};
  LogProgress progress_{kApplied, kApplied, 1};
  // Without an election timeout a new leader adds nothing to a lease.
  Leases leases_{{&strand_, &clock_, random_.get(), &metrics_, &lessor_, &auth_, &core_,
                  &admission_, &readers_, &cluster_, &network_, [this] { return progress_; },
                  [this](auto ready) { core_.LinearizableRead(std::move(ready)); }},
                 {kSelf, absl::Milliseconds(100), absl::ZeroDuration(), kTimeout}};
  std::optional<int64_t> ttl_;
};

TEST_F(LeasesTest, TheProposerChoosesTheIdOfANewLease) {
  leases_.Grant(0, kTtlSeconds, Record());
  etcdserverpb::LeaseGrantRequest request;
  ASSERT_TRUE(request.ParseFromString(core_.Take().body));
  EXPECT_GT(request.id(), 0);
  EXPECT_EQ(request.ttl(), kTtlSeconds);
}

TEST_F(LeasesTest, TheLeaderRevokesALeaseOnceItsLastRenewalHasRunOut) {
  clock_.AdvanceBy(absl::Seconds(kTtlSeconds - 1));
  Renew(kLease);
  EXPECT_EQ(ttl_, kTtlSeconds);
  clock_.AdvanceBy(absl::Seconds(kTtlSeconds - 1));
  EXPECT_TRUE(core_.proposals.empty());

  clock_.AdvanceBy(absl::Seconds(2));
  ASSERT_EQ(core_.proposals.size(), 1U);
  EXPECT_EQ(core_.proposals[0].kind, RequestKind::kLeaseRevoke);
  EXPECT_EQ(core_.proposals[0].proposer, Proposer::kLeaderOnly);
}

TEST_F(LeasesTest, AFollowerRevokesNothingAndAsksTheLeaderForRenewals) {
  Follow();
  clock_.AdvanceBy(absl::Seconds(2 * kTtlSeconds));
  EXPECT_TRUE(core_.proposals.empty());

  core_.leader_says = PeerReply{200, KeepAlivesReplyBody({42}), ""};
  Renew(kLease);
  EXPECT_EQ(ttl_, 42);
  ASSERT_EQ(core_.asked_of_leader.size(), 1U);
  EXPECT_EQ(ParseKeepAlivesRequest(core_.asked_of_leader[0].body).at(0).id, kLease);
}

TEST_F(LeasesTest, ALeaderWithoutBatchesGetsOnlyWhatThisMemberPermits) {
  Follow();
  core_.leader_says = PeerReply{404, "", ""};
  Renew(kLease, {auth::kNobody, "token", /*refused_by_member=*/true});
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kAuthOldRevision)) << answer_;
  core_.leader_says = PeerReply{200, RenewalReplyBody(kLease, 42), ""};
  const auth::AuthInfo odd{"a:\r\n\xff", 5};
  Renew(kLease, {odd});
  EXPECT_EQ(ttl_, 42);
  ASSERT_EQ(core_.asked_of_leader.size(), 2U);
  EXPECT_EQ(ParseRenewalRequest(core_.asked_of_leader[1].body), kLease);
  EXPECT_EQ(ParseCaller(core_.asked_of_leader[1].headers.at(0).second), odd);
  core_.leader_says = PeerReply{kHttpOldAuthRevision, {}, {}};
  Renew(kLease, {odd});
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kAuthOldRevision)) << answer_;
  Follow(3);
  Renew(kLease);
  EXPECT_EQ(core_.asked_of_leader.back().path, kKeepAlivesPath);
}

TEST_F(LeasesTest, WaitingKeepAlivesOfOneLeaseShareARequestToALeaderWithoutBatches) {
  Follow();
  core_.leader_says = PeerReply{404, "", ""};
  const auto caller = std::make_shared<LeaseCaller>();
  int answered = 0;
  const auto count = [&answered](const absl::Status& status, int64_t) { answered += status.ok(); };
  for (int i = 0; i < 100; ++i) leases_.Renew(1 + i % 2, count, caller);
  strand_.RunReady();
  EXPECT_EQ(answered, 100);
  EXPECT_EQ(core_.asked_of_leader.size(), 3U) << "the batch, and one for each lease";
}

TEST_F(LeasesTest, ABatchDoesNotWaitForTheRevocationOfOneLease) {
  ASSERT_TRUE(lessor_.Grant(1, 60, *batch_).ok());
  clock_.AdvanceBy(absl::Seconds(kTtlSeconds + 1));
  const auto caller = std::make_shared<LeaseCaller>();
  std::vector<int64_t> results;
  leases_.RenewBatchHere({{kLease, caller}, {1, caller}, {2, caller}},
                         [&results](const auto& told) { results = told; });
  clock_.AdvanceBy(absl::Seconds(1));
  EXPECT_EQ(results, (std::vector<int64_t>{kKeepAliveUndecided, 60, 0}));
  ApplyRevocation();
}

TEST_F(LeasesTest, AnExpiryWaitsOnlyWhileTheIdMayGoToANewLease) {
  Append(RequestKind::kLeaseRevoke, kApplied + 1);
  Append(RequestKind::kLeaseGrant, kApplied + 2);
  clock_.AdvanceBy(absl::Seconds(2 * kTtlSeconds));
  EXPECT_TRUE(core_.proposals.empty());
  ++progress_.applied;  // the revocation was denied, so the grant will fail
  clock_.AdvanceBy(kLeaseTickInterval);
  EXPECT_EQ(core_.proposals.size(), 1U);
}

TEST_F(LeasesTest, EntriesThatAnotherLeaderHasDroppedDelayNoExpiry) {
  Append(RequestKind::kLeaseRevoke, kApplied + 1);
  Append(RequestKind::kLeaseGrant, kApplied + 2);
  Follow();
  Follow(kSelf);
  clock_.AdvanceBy(absl::Seconds(kTtlSeconds + 1));
  EXPECT_EQ(core_.proposals.size(), 1U);
}

TEST_F(LeasesTest, ASilentLeaderIsATimeoutAndNotALostLease) {
  Follow();
  Renew(kLease);
  clock_.AdvanceBy(kTimeout - absl::Seconds(1));
  EXPECT_FALSE(ttl_.has_value());
  EXPECT_GT(core_.asked_of_leader.size(), 1U);
  clock_.AdvanceBy(absl::Seconds(2));
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kTimeout)) << answer_;
}

TEST_F(LeasesTest, ARenewalWaitsForALeaderButNotForEver) {
  Follow(0);
  core_.leader_says = PeerReply{200, KeepAlivesReplyBody({42}), ""};
  Renew(kLease);
  clock_.AdvanceBy(absl::Seconds(3));
  EXPECT_FALSE(ttl_.has_value());
  Follow(3);
  strand_.RunReady();
  EXPECT_EQ(ttl_, 42);

  Follow(0);
  Renew(kLease);
  clock_.AdvanceBy(kTimeout);
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kNoLeader)) << answer_;
}

TEST_F(LeasesTest, AFailedRevocationIsRepeatedOnceTheLogIsApplied) {
  clock_.AdvanceBy(absl::Seconds(kTtlSeconds));
  core_.Take().done(base::ApiError(ErrorId::kTimeout), {});
  clock_.AdvanceBy(absl::Minutes(1));
  ASSERT_EQ(core_.proposals.size(), 1U);
  FakeCore::Proposal barrier = core_.Take();
  EXPECT_EQ(barrier.kind, RequestKind::kLeaseCheckpoint);
  barrier.done(absl::OkStatus(), {});
  strand_.RunReady();
  ApplyRevocation();
  EXPECT_EQ(metrics_.leases_expired.value(), 1U);
}

TEST_F(LeasesTest, ManyLeasesEndWindowByWindowWithoutWaitingForATick) {
  for (int64_t id = 100; id < 10'000; ++id) ASSERT_TRUE(lessor_.Grant(id, 10, *batch_).ok());
  clock_.AdvanceBy(absl::Seconds(kTtlSeconds));
  EXPECT_EQ(core_.proposals.size(), kRevocationsInFlightMax);
  while (!core_.proposals.empty()) {
    ASSERT_LE(core_.proposals.size(), kRevocationsInFlightMax);
    for (int i = 0; i < 100 && !core_.proposals.empty(); ++i) ApplyRevocation();
    strand_.RunReady();
  }
  EXPECT_EQ(lessor_.size(), 0U);
}

TEST_F(LeasesTest, ALeaseWithManyKeysFillsTheWindow) {
  for (uint64_t i = 0; i < kRevocationsInFlightMax * kKeysPerRevocation; ++i) {
    lessor_.Attach(kLease, std::to_string(i));
  }
  ASSERT_TRUE(lessor_.Grant(kLease + 1, kTtlSeconds, *batch_).ok());
  clock_.AdvanceBy(absl::Seconds(kTtlSeconds + 1));
  EXPECT_EQ(core_.proposals.size(), 1U);
}

TEST_F(LeasesTest, TimeCountsWhileApplyLagsButNotWhileItIsHeld) {
  core_.only_voter = false;
  const auto run = [this](int ticks, uint64_t applied_per_tick) {
    for (int i = 0; i < ticks; ++i) {
      progress_.committed += 10;
      progress_.applied += applied_per_tick;
      leases_.OnHeartbeatAnswer(2);
      clock_.AdvanceBy(kLeaseTickInterval);
    }
  };
  run(25, 1);
  EXPECT_EQ(SecondsLeft(kLease), 7);
  run(600, 0);
  EXPECT_EQ(SecondsLeft(kLease), 7);
  run(75, 1);
  EXPECT_EQ(core_.proposals.size(), 1U);
}

TEST_F(LeasesTest, TimesOfTheLastLeaderShortenOnlyWhatItKnewAllAbout) {
  Follow();
  ASSERT_TRUE(lessor_.Grant(1, 60, *batch_, kApplied).ok());
  ASSERT_TRUE(lessor_.Grant(2, 60, *batch_, kApplied).ok());
  ASSERT_TRUE(lessor_.Grant(3, 60, *batch_, kApplied + 1).ok());  // its id is used again
  Follow(kSelf);
  Renew(2);
  const LeaseTimes page = Page(2, {{1, 5000}, {2, 5000}, {3, 5000}, {4, 0}, {kLease, 99'000}});
  EXPECT_FALSE(TakeTimes(Page(1, page.times))) << "another leader came in between";
  EXPECT_FALSE(TakeTimes({page.cluster_id + 1, page.term, kApplied, page.times}));
  EXPECT_EQ(SecondsLeft(1), 60);
  EXPECT_TRUE(TakeTimes(page));
  clock_.AdvanceBy(absl::Seconds(2));
  EXPECT_TRUE(TakeTimes(page));
  EXPECT_EQ(SecondsLeft(1), 3);
  EXPECT_EQ(SecondsLeft(2), 58);
  EXPECT_EQ(SecondsLeft(3), 58);
  EXPECT_EQ(SecondsLeft(kLease), kTtlSeconds - 2);
}

TEST_F(LeasesTest, APageIsAnsweredOnlyWhenItsTimesHold) {
  Follow();
  core_.only_voter = false;
  core_.holds_reads = true;
  Follow(kSelf);
  std::optional<int64_t> left_at_the_answer;
  leases_.TakeTimes(Page(2, {{kLease, 5000}}), [&](bool wanted) {
    EXPECT_TRUE(wanted);
    left_at_the_answer = SecondsLeft(kLease);
  });
  EXPECT_EQ(left_at_the_answer, std::nullopt);
  for (auto& ready : std::exchange(core_.held_reads, {})) ready(absl::OkStatus());
  EXPECT_EQ(left_at_the_answer, 5);
}

TEST_F(LeasesTest, TimesGoToTheNextLeaderInPagesAndAStopWaitsForThem) {
  for (int64_t id = 100; id < 30'000; ++id) ASSERT_TRUE(lessor_.Grant(id, 10, *batch_).ok());
  clock_.AdvanceBy(absl::Seconds(4));
  peers_.answers[Url(2)[0]] = "";
  Follow();
  bool sent = false;
  leases_.WhenTimesAreHandedOver([&sent] { sent = true; });
  EXPECT_FALSE(sent);
  strand_.RunReady();
  EXPECT_TRUE(sent);
  size_t count = 0;
  for (const PeerRequest& request : peers_.requests) {
    EXPECT_LE(request.body.size(), size_t{64} << 10);
    const std::optional<LeaseTimes> page = ParseLeaseTimesRequest(request.body);
    ASSERT_TRUE(page.has_value());
    EXPECT_EQ(page->term, 1U);
    EXPECT_EQ(page->applied_index, kApplied);
    EXPECT_EQ(page->times.at(0).milliseconds, 6001);
    count += page->times.size();
    EXPECT_FALSE(ParseLeaseTimesRequest(request.body + "x").has_value());
  }
  EXPECT_EQ(count, lessor_.size());
}

TEST_F(LeasesTest, TimesAreGivenUpForALaterLeaderAndForOneThatIsAway) {
  Follow(0);
  Follow(2);
  EXPECT_TRUE(peers_.requests.empty());
  Follow(kSelf);
  Follow(3);
  strand_.RunReady();
  EXPECT_FALSE(peers_.requests.empty());
  bool sent = false;
  leases_.WhenTimesAreHandedOver([&sent] { sent = true; });
  EXPECT_TRUE(sent);
}

TEST_F(LeasesTest, TimesThatComeAfterTheTermArePassedOn) {
  Follow();
  ASSERT_TRUE(lessor_.Grant(1, 60, *batch_, kApplied).ok());
  Follow(kSelf);
  Renew(kLease);
  peers_.answers[Url(3)[0]] = "";
  Follow(3);
  strand_.RunReady();
  EXPECT_TRUE(TakeTimes(Page(2, {{1, 5000}, {kLease, 5000}})));
  const std::optional<LeaseTimes> page = ParseLeaseTimesRequest(peers_.requests.back().body);
  ASSERT_TRUE(page.has_value());
  EXPECT_EQ(page->term, 3U);
  ASSERT_EQ(page->times.size(), 1U);
  EXPECT_EQ(page->times[0].id, 1);
  EXPECT_EQ(page->times[0].milliseconds, 5000);
}

TEST_F(LeasesTest, KeysThatCannotFitAreRefusedAndTheTimeIsTold) {
  AttachKeys();
  budget_.reply_bytes_max = 70'000;
  TimeToLive(/*with_keys=*/true);
  EXPECT_EQ(info_.status().code(), absl::StatusCode::kResourceExhausted);
  TimeToLive(/*with_keys=*/false);
  ASSERT_TRUE(info_.ok()) << info_.status();
  EXPECT_EQ(info_->ttl_seconds, kTtlSeconds);
  EXPECT_EQ(info_->key_fields, "");
}

TEST_F(LeasesTest, LongAnswersWaitUntilClientsHaveRead) {
  AttachKeys();
  for (int64_t id = 100; id < 10'000; ++id) ASSERT_TRUE(lessor_.Grant(id, 100, *batch_).ok());
  clients_.open_bytes_max = clients_.reserve_bytes = 330'000;
  clients_.unread_text.Set(600'000);
  TimeToLive(/*with_keys=*/true);
  bool listed = false;
  leases_.ListForReply(
      [&listed](const absl::Status& status, const base::Reply&) { listed = status.ok(); });
  clock_.AdvanceBy(absl::Seconds(1));
  EXPECT_FALSE(info_.ok() || listed);
  clients_.unread_text.Set(0);
  clock_.AdvanceBy(absl::Seconds(1));
  EXPECT_TRUE(info_.ok() && listed);
  EXPECT_EQ(admission_.running_bytes(), 0U);
}

TEST_F(LeasesTest, AReaderSortsALongList) {
  std::vector<int64_t> by_end = {kLease};
  for (int64_t id = 10'000; id >= 100; --id) {
    ASSERT_TRUE(lessor_.Grant(id, 20'000 - id, *batch_).ok());
    by_end.push_back(id);
  }
  std::vector<int64_t> listed;
  leases_.ListForReply([&listed](const absl::Status&, const base::Reply& reply) {
    etcdserverpb::LeaseLeasesResponse response;
    ASSERT_TRUE(response.ParseFromString(reply.ToString()));
    for (const auto& lease : response.leases()) listed.push_back(lease.id());
  });
  strand_.RunReady();
  EXPECT_EQ(readers_.RunReady(), 1U);
  EXPECT_TRUE(listed.empty()) << "the answer comes from the strand";
  strand_.RunReady();
  EXPECT_EQ(listed, by_end);
}

TEST_F(LeasesTest, AFollowerPassesOnTheLeadersKeys) {
  AttachKeys();
  TimeToLive(/*with_keys=*/true);
  ASSERT_TRUE(info_.ok()) << info_.status();
  const std::string body = LeaseInfoReplyBody("", kLease, *info_);
  Follow();
  core_.leader_says = PeerReply{200, body, ""};
  TimeToLive(/*with_keys=*/true);
  ASSERT_TRUE(info_.ok()) << info_.status();
  etcdserverpb::LeaseTimeToLiveResponse response;
  ASSERT_TRUE(response.ParseFromString(LeaseInfoResponse("", kLease, *info_)));
  EXPECT_EQ(response.ttl(), kTtlSeconds);
  EXPECT_EQ(response.grantedttl(), kTtlSeconds);
  ASSERT_EQ(response.keys_size(), 100);
  EXPECT_EQ(response.keys(0), "0" + std::string(1000, 'k'));
  EXPECT_EQ(ParseLeaseInfoReply({200, body.substr(0, body.size() - 1), ""}).ttl_seconds, -1);
}

TEST_F(LeasesTest, RevokedLeasesAndTheirKeysLeaveNoMemoryBehind) {
  const uint64_t before = lessor_.bytes();
  for (int64_t id = 100; id < 10'000; ++id) {
    ASSERT_TRUE(lessor_.Grant(id, 1'000'000, *batch_).ok());
    lessor_.Attach(id, std::string(lease::kLargeLeaseKeyBytes, 'k'));
    ASSERT_EQ(lessor_.LargeLeases().size(), 1U);
    if (id % 2 == 0) lessor_.Detach(id, std::string(lease::kLargeLeaseKeyBytes, 'k'));
    lessor_.Remove(id, *batch_);
  }
  EXPECT_LT(lessor_.bytes(), before + 30'000);
  clock_.AdvanceBy(absl::Seconds(kTtlSeconds + 1));
  EXPECT_EQ(core_.proposals.size(), 1U) << "the lease that is left expires";
}

TEST_F(LeasesTest, ALeaderThatKnowsLaterRolesDoesNothingForACallerJudgedByEarlierOnes) {
  ASSERT_TRUE(auth_.UserAdd({"root", "hash"}, *batch_).ok());
  ASSERT_TRUE(auth_.UserGrantRole("root", "root", *batch_).ok());
  ASSERT_TRUE(auth_.Enable(*batch_).ok());
  clock_.AdvanceBy(absl::Seconds(4));
  Renew(kLease, {{"root", auth_.revision() - 1}});
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kAuthOldRevision)) << answer_;
  EXPECT_LT(lessor_.GetTimeToLive(kLease).ttl_seconds, kTtlSeconds - 2);
  lessor_.Attach(kLease, "secret");
  Renew(kLease, {{"stranger", auth_.revision()}});
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kAuthOldRevision)) << answer_;
  Renew(kLease, {{"root", auth_.revision()}});
  EXPECT_TRUE(answer_.ok()) << answer_;

  Follow();
  core_.leader_says = PeerReply{200, KeepAlivesReplyBody({kKeepAliveRefused}), {}};
  const LeaseCaller odd{{"a:\r\n\xff", 5, 6}, "token", true};
  Renew(kLease, odd);
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kAuthOldRevision)) << answer_;
  EXPECT_EQ(*ParseKeepAlivesRequest(core_.asked_of_leader.at(0).body).at(0).caller, odd);
}

TEST_F(LeasesTest, AnOnlyVoterAwaitsARevocationThatItsStandbyMayHaveAnswered) {
  Append(RequestKind::kLeaseRevoke, ++progress_.committed);
  core_.read_status = base::ApiError(ErrorId::kTimeout);  // apply does not catch up
  Renew(kLease);
  EXPECT_EQ(ttl_, kTtlSeconds);
  AddMember(4, /*is_learner=*/true);
  Renew(kLease);
  EXPECT_NE(ttl_, kTtlSeconds);
}

}  // namespace
}  // namespace etcdd::server
