// Leases are fair: outages do not count against them, renewals follow the leader, handovers carry
// the remaining times along, and any number of them end on time. In each scenario the checker also
// sees to it that none ends early.

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

using absl::Milliseconds;
using absl::Seconds;

class LeaseScenario : public Scenario {
 protected:
  // A client that keeps a lease alive through one member, with one renewal at a time.
  struct Holder {
    SimMember* through = nullptr;
    int64_t lease = 0;
    absl::Duration interval;
    bool stopped = false;
    int renewed = 0;
    int failed = 0;
    absl::Duration longest_wait;
  };

  static Operation About(OperationKind kind, int64_t lease) {
    Operation operation;
    operation.kind = kind;
    operation.lease = lease;
    operation.patience = absl::Minutes(10);
    return operation;
  }

  // The key lets the checker see when the lease ends.
  void GrantWithKey(int64_t lease, int64_t ttl_seconds) {
    Grant(Leader(), lease, ttl_seconds);
    Put(Leader(), absl::StrCat("k0", lease), absl::StrCat("leased-", ++puts_), lease);
  }

  Holder* Hold(SimMember* through, int64_t lease, int64_t ttl_seconds) {
    GrantWithKey(lease, ttl_seconds);
    holders_.push_back(std::make_unique<Holder>());
    Holder* const holder = holders_.back().get();
    holder->through = through;
    holder->lease = lease;
    holder->interval = Seconds(ttl_seconds) / 3;
    KeepRenewing(holder);
    return holder;
  }

  void KeepRenewing(Holder* holder) {
    if (holder->stopped) return;
    sim_->Send(holder->through, About(OperationKind::kLeaseRenew, holder->lease),
               [this, holder](const Operation& renewal) {
                 const bool renewed = renewal.result == Result::kOk && renewal.ttl_seconds > 0;
                 ++(renewed ? holder->renewed : holder->failed);
                 holder->longest_wait = std::max(holder->longest_wait, Now() - renewal.call);
                 sim_->world().PostAfter(holder->interval,
                                         [this, holder] { KeepRenewing(holder); });
               });
  }

  // No holder has lost its lease. Then they let go, and Finish sees the leases end.
  void FinishWithAllHeld() {
    for (const auto& holder : holders_) {
      EXPECT_TRUE(Has(holder->lease)) << "lease " << holder->lease;
      holder->stopped = true;
    }
    Finish();
  }

  // Some member has applied the revocation if it does not.
  bool Has(int64_t lease) {
    return std::ranges::all_of(sim_->cluster().Active(), [lease](SimMember* member) {
      return !member->running() || member->server().lessor().Exists(lease);
    });
  }
  bool EndsWithin(int64_t lease, absl::Duration time) {
    return RunUntil(time, [&] { return !Has(lease); });
  }
  int64_t SecondsLeft(SimMember* through, int64_t lease) {
    const Operation told = sim_->Ask(through, About(OperationKind::kLeaseTimeToLive, lease));
    EXPECT_EQ(told.result, Result::kOk) << told.Describe();
    return told.ttl_seconds;
  }

  // Ids from `first` on, without clients: the checkers' time grows with the history.
  void GrantMany(int64_t first, int64_t count, int64_t ttl_seconds) {
    constexpr int64_t kTogether = 1000;
    SimMember* const leader = Leader();
    const size_t before = leader->server().lessor().size();
    for (int64_t done = 0; done < count; done += kTogether) {
      leader->strand().Post([=] {
        for (int64_t id = first + done; id < first + done + kTogether; ++id) {
          leader->server().leases().Grant(id, ttl_seconds,
                                          [](const absl::Status&, const base::Reply&) {});
        }
      });
      const size_t wanted = before + static_cast<size_t>(done + kTogether);
      ASSERT_TRUE(RunUntil(Seconds(5), [&] { return leader->server().lessor().size() == wanted; }));
    }
  }

  // One of them is 3 s from its end, the other is held through a follower.
  void StartWithTwoLeases() {
    Start(3);
    Hold(Follower(), 2, 3);
    GrantWithKey(1, 20);
    RunFor(Seconds(17));
  }
  void ExpectTheTimeWasCarried() {
    EXPECT_FALSE(EndsWithin(1, Seconds(1)));
    EXPECT_TRUE(EndsWithin(1, Seconds(4)));
    EXPECT_EQ(holders_[0]->failed, 0);
  }

  std::vector<std::unique_ptr<Holder>> holders_;
  int puts_ = 0;
};

void WithLongElections(MemberSettings* settings) { settings->flags.election_timeout_ms = 5000; }
// Members of the simulator otherwise have room for a few entries only.
void WithUsualLimits(MemberSettings* settings) {
  settings->log = {};
  settings->store = {};
  settings->segment_bytes = 8 << 20;
  settings->flags.snapshot_count_entries = 100'000;
}

// --- Outages do not count ---

TEST_F(LeaseScenario, LeadersDiskStalls) {
  Start(3);
  SimMember* const old = Leader();
  for (int i = 0; i < 6; ++i) Hold(&member(i % 3), i + 1, 5);
  StallDisk(old, Seconds(30));
  Put(Follower(), "k", "the leader cannot apply this");
  RunFor(Seconds(35));
  EXPECT_NE(Leader(), old);
  for (const auto& holder : holders_) {
    EXPECT_EQ(holder->failed, 0);
    EXPECT_LT(holder->longest_wait, Seconds(2));
  }
  FinishWithAllHeld();
}

TEST_F(LeaseScenario, AllDisksStall) {
  Start(3);
  for (int i = 0; i < 3; ++i) Hold(&member(i), i + 1, 3);
  for (int i = 0; i < 3; ++i) StallDisk(&member(i), Seconds(20));
  sim_->Send(Leader(), Client::Put("k", "nobody can store this", 0), nullptr);
  RunFor(Seconds(30));
  FinishWithAllHeld();
}

TEST_F(LeaseScenario, OnlyMemberIsPaused) {
  Start(1);
  GrantWithKey(1, 5);
  RunFor(Seconds(2));
  member(0).SetPaused(true);
  RunFor(absl::Minutes(1));
  member(0).SetPaused(false);
  EXPECT_FALSE(EndsWithin(1, Seconds(2)));
  EXPECT_TRUE(EndsWithin(1, Milliseconds(1500)));
  Finish();
}

TEST_F(LeaseScenario, LeaderLosesItsMajorityForLessThanAnElection) {
  Start(3, WithLongElections);
  SimMember* const leader = Leader();
  GrantWithKey(1, 8);
  RunFor(Seconds(6));
  Cut(leader, true);
  RunFor(Seconds(4));
  Cut(leader, false);
  EXPECT_FALSE(EndsWithin(1, Seconds(1)));
  EXPECT_TRUE(EndsWithin(1, Milliseconds(1500)));
  EXPECT_EQ(Leader(), leader);
  Finish();
}

// The others commit the revocation. Nobody may tell the client that the lease lives.
TEST_F(LeaseScenario, LeaseEndsJustAsTheLeadersDiskStalls) {
  Start(3);
  for (int64_t lease = 1; lease <= 10; ++lease) {
    SimMember* const old = Leader();
    SimMember* const follower = Follower();
    GrantWithKey(lease, 2);
    RunFor(Milliseconds(1700 + 50 * lease));
    StallDisk(old, Seconds(3));
    sim_->Send(follower, Client::Put("k", absl::StrCat("stall-", lease), 0), nullptr);
    RunFor(Milliseconds(50));
    const Operation renewal = Renew(follower, lease);
    EXPECT_EQ(renewal.result, Result::kOk) << renewal.Describe();
    if (lease < 4) {
      EXPECT_EQ(renewal.ttl_seconds, 2) << "it came in time";
    }
    EXPECT_TRUE(EndsWithin(lease, Seconds(4)));
    RunFor(Seconds(4));
  }
  Finish();
}

TEST_F(LeaseScenario, LeaseEndsOnTimeUnderSteadyLoadOnSlowDisks) {
  Start(3);
  for (int i = 0; i < 3; ++i) SlowDisk(&member(i), Milliseconds(100));
  StartClients();
  GrantWithKey(1, 10);
  EXPECT_TRUE(EndsWithin(1, Seconds(11)));
  Finish();
}

TEST_F(LeaseScenario, MembersAreTwoSecondsApart) {
  for (const absl::Duration election : {Seconds(10), Seconds(50)}) {
    holders_.clear();
    StartFar(3, {Seconds(2), election});
    const int64_t ttl = absl::ToInt64Seconds(3 * election);
    const Holder* const holder = Hold(Follower(), 2, ttl);
    GrantWithKey(1, ttl);
    EXPECT_TRUE(EndsWithin(1, Seconds(ttl + 3)));
    ASSERT_TRUE(MoveLeader(Leader(), IdOf(Follower(1))).ok());
    RunFor(Seconds(2 * ttl));
    EXPECT_GT(holder->renewed, 3);
    EXPECT_EQ(holder->failed, 0);
    FinishWithAllHeld();
  }
}

// One by one, they would take 20 s.
TEST_F(LeaseScenario, RenewalsOfOneStreamOverlapWhenTheLeaderIsFarAway) {
  constexpr int64_t kRenewals = 50;
  Start(3);
  Grant(Leader(), 7, 10);
  SetRoundTrip(Milliseconds(200));
  const auto request = [](int64_t lease) {
    etcdserverpb::LeaseKeepAliveRequest renewal;
    renewal.set_id(lease);
    return renewal.SerializeAsString();
  };
  int64_t answered = 0;
  RequestOptions options;
  options.method = "/etcdserverpb.Lease/LeaseKeepAlive";
  options.message = request(1);
  options.has_more = true;
  options.on_message = [&answered](const std::string& message, const Position&) {
    etcdserverpb::LeaseKeepAliveResponse reply;
    ASSERT_TRUE(reply.ParseFromString(message));
    EXPECT_EQ(reply.id(), ++answered);
    EXPECT_EQ(reply.ttl(), reply.id() == 7 ? 10 : 0);
  };
  const auto stream = Follower()->requests().Start(std::move(options));
  for (int64_t lease = 2; lease <= kRenewals; ++lease) stream->Write(request(lease));
  EXPECT_TRUE(RunUntil(Seconds(4), [&] { return answered == kRenewals; }));
  stream->Cancel();
  Finish();
}

// --- Renewals follow the leader ---

TEST_F(LeaseScenario, RenewalsLeaveAPausedLeaderAsSoonAsThereIsAnother) {
  Start(3);
  SimMember* const old = Leader();
  SimMember* const follower = Follower();
  Hold(follower, 1, 3);
  Hold(Follower(1), 2, 3);
  old->SetPaused(true);
  std::vector<Operation> answers;
  for (const auto kind : {OperationKind::kLeaseRenew, OperationKind::kLeaseTimeToLive}) {
    sim_->Send(follower, About(kind, 1), [&](const Operation& done) { answers.push_back(done); });
  }
  Leader(old);
  RunFor(Milliseconds(100));
  ASSERT_EQ(answers.size(), 2U);
  for (const Operation& answer : answers) EXPECT_GT(answer.ttl_seconds, 0) << answer.Describe();
  RunFor(Seconds(10));
  old->SetPaused(false);
  RunFor(Seconds(5));
  for (const auto& holder : holders_) EXPECT_EQ(holder->failed, 0);
  FinishWithAllHeld();
}

TEST_F(LeaseScenario, RenewalWaitsWhileThereIsNoLeader) {
  Start(3);
  SimMember* const follower = Follower();
  GrantWithKey(1, 10);
  Cut(follower, true);
  ASSERT_TRUE(RunUntil(Seconds(5), [&] { return !follower->server().has_leader(); }));
  sim_->world().PostAfter(Seconds(2), [&] { Cut(follower, false); });
  EXPECT_EQ(Renew(follower, 1).ttl_seconds, 10);

  Cut(follower, true);
  RunFor(Seconds(6));
  const Operation refused = Renew(follower, 1);
  EXPECT_EQ(refused.error, "etcdserver: no leader");
  EXPECT_GE(refused.end - refused.call, Seconds(7));  // only a timeout makes Patroni move
  Finish();
}

// --- Handovers ---

TEST_F(LeaseScenario, MoveLeaderCarriesTheTimes) {
  StartWithTwoLeases();
  SimMember* const next = Follower(1);
  ASSERT_TRUE(MoveLeader(Leader(), IdOf(next)).ok());
  EXPECT_EQ(SecondsLeft(next, 1), 2);
  ExpectTheTimeWasCarried();
  FinishWithAllHeld();
}

// With slow disks a page reaches the new leader long before a majority has confirmed it.
TEST_F(LeaseScenario, TheTimesHoldWhenMoveLeaderAnswers) {
  Start(3);
  GrantWithKey(1, 100);
  RunFor(Seconds(10));
  for (int i = 0; i < 3; ++i) SlowDisk(&member(i), Milliseconds(50));
  for (int move = 0; move < 10; ++move) {
    SimMember* const next = Follower();
    ASSERT_TRUE(MoveLeader(Leader(), IdOf(next)).ok());
    EXPECT_LE(next->server().lessor().GetTimeToLive(1).ttl_seconds, 90) << move;
    RunFor(Seconds(1));
  }
  EXPECT_TRUE(EndsWithin(1, Seconds(85)));
  Finish();
}

TEST_F(LeaseScenario, StopCarriesTheTimes) {
  StartWithTwoLeases();
  GrantMany(100, 1000, 5);
  SimMember* const old = Leader();
  bool may_stop = false;
  old->strand().Post([&] { old->server().leadership().HandOver([&] { may_stop = true; }); });
  ASSERT_TRUE(RunUntil(Seconds(1), [&] { return may_stop; }));
  Crash(old);
  ExpectTheTimeWasCarried();
  FinishWithAllHeld();
}

TEST_F(LeaseScenario, RemovalOfTheLeaderCarriesTheTimes) {
  StartWithTwoLeases();
  ASSERT_TRUE(Remove(Follower(), IdOf(Leader())).ok());
  ExpectTheTimeWasCarried();
  FinishWithAllHeld();
}

TEST_F(LeaseScenario, LeaderWithAStalledDiskCarriesTheTimes) {
  StartWithTwoLeases();
  SimMember* const old = Leader();
  StallDisk(old, Seconds(20));
  Put(Follower(), "k", "the leader cannot apply this");
  ExpectTheTimeWasCarried();
  FinishWithAllHeld();
}

TEST_F(LeaseScenario, LeaseEndsHoweverOftenTheLeadershipMoves) {
  Start(3);
  const Holder* const holder = Hold(Follower(), 10, 2);
  int64_t lease = 0;
  for (const absl::Duration stay : {Seconds(5), Milliseconds(500), Milliseconds(30)}) {
    GrantWithKey(++lease, 8);
    const absl::Duration granted = Now();
    while (!EndsWithin(lease, stay)) {
      ASSERT_LT(Now() - granted, Seconds(16)) << stay;
      ASSERT_TRUE(MoveLeader(Leader(), IdOf(Follower())).ok());
    }
  }
  EXPECT_EQ(holder->failed, 0);
  FinishWithAllHeld();
}

// The old leader has not heard that the id was revoked and granted again when it sends its times.
TEST_F(LeaseScenario, TimesOfAnOldLeaseDoNotShortenANewOneWithItsId) {
  Start(3);
  SimMember* const old = Leader();
  SimMember* const follower = Follower();
  const auto ignore = [](const absl::Status&, const base::Reply&) {};
  follower->strand().Post([&] { follower->server().leases().Grant(1, 3, ignore); });
  RunFor(Milliseconds(500));
  ASSERT_TRUE(Has(1));
  StallDisk(old, Seconds(20));
  follower->strand().Post([&] {
    follower->server().leases().Revoke(1, ignore);
    follower->server().leases().Grant(1, 15, ignore);
  });
  SimMember* const next = Leader(old);
  RunFor(Seconds(5));
  EXPECT_GE(SecondsLeft(next, 1), 9);
  Finish();
}

TEST_F(LeaseScenario, CheckpointsEndALeaseWhileLeadersKeepCrashing) {
  Start(3, [](MemberSettings* settings) { settings->flags.features.lease_checkpoint = true; });
  GrantWithKey(1, 12);
  for (int crashes = 0; !EndsWithin(1, Seconds(6)); ++crashes) {
    ASSERT_LT(crashes, 8);
    SimMember* const old = Leader();
    Crash(old);
    Leader(old);
    Restart(old);
  }
  Finish();
}

// --- Many leases ---

TEST_F(LeaseScenario, ManyLeasesEndTogetherAndWritesPass) {
  Start(3, WithUsualLimits);
  GrantMany(100, 10'000, 5);
  ASSERT_TRUE(MoveLeader(Leader(), IdOf(Follower())).ok());
  GrantWithKey(1, 5);
  const absl::Duration due = Now() + Seconds(5);
  SimMember* const leader = Leader();
  ASSERT_TRUE(RunUntil(Seconds(5), [&] { return leader->server().lessor().size() <= 10'000; }));
  while (leader->server().lessor().size() > 0) {
    ASSERT_LT(Now(), due + Milliseconds(500));
    const Operation put = Put(Follower(), "k", absl::StrCat("meanwhile-", ++puts_));
    EXPECT_LT(put.end - put.call, Milliseconds(50));
  }
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
