// Hundreds of leases on one stream outlive backlog, distance, stalls and changes of users. A caller
// without permission keeps none alive, and an expiry ends only the lease whose time is over.

#include <deque>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "server/rpc/keepalive_stream.h"
#include "tests/sim/keepalive_client.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class KeepAliveScenario : public Scenario {
 protected:
  using Change = AuthChange::Kind;
  static constexpr size_t kLeases = 300;
  static constexpr int64_t kTtlSeconds = 5;
  static constexpr absl::Duration kTtl = absl::Seconds(kTtlSeconds);

  static void Ignore(const absl::Status&, const base::Reply&) {}

  // Three members with authentication. The user u may write the keys from k to l.
  void StartWithUsers(bool jwt = false) {
    Start(3, [jwt](MemberSettings* settings) {
      settings->log = {};
      settings->flags.snapshot_count_entries = 100'000;
      settings->flags.features.fast_lease_keep_alive = true;
      settings->short_range_keys_max = 1;
      settings->requests.jwt = jwt;
      settings->requests.token_ttl = absl::Minutes(5);
    });
    PutMany(Leader(), 5);
    ChangeUsers({.kind = Change::kUserAdd, .user = kRoot, .password = "secret"});
    ChangeUsers({.kind = Change::kGrantRole, .user = kRoot, .role = kRoot});
    ChangeUsers({.kind = Change::kUserAdd, .user = "u", .password = "first"});
    ChangeUsers({.kind = Change::kRoleAdd, .role = "r"});
    ChangeUsers({.kind = Change::kGrantPermission, .role = "r", .span = {"k", "l"}});
    ChangeUsers({.kind = Change::kGrantRole, .user = "u", .role = "r"});
    ChangeUsers({.kind = Change::kEnable});
  }
  const Operation& AsRoot(SimMember* through, Operation operation) {
    operation.caller = {kRoot};
    const Operation done = sim_->Ask(through, std::move(operation));
    EXPECT_EQ(done.result, Result::kOk) << done.Describe();
    return sim_->history().operations.at(done.id - 1);
  }
  void ChangeUsers(AuthChange change) {
    Operation operation;
    operation.kind = OperationKind::kAuthChange;
    operation.change = std::move(change);
    AsRoot(Leader(), std::move(operation));
  }
  Caller LogIn() {
    Operation login;
    login.kind = OperationKind::kLogin;
    login.read_only = true;
    login.name = "u";
    login.value = "first";
    return {"u", &AsRoot(Leader(), std::move(login))};
  }
  void GrantWithKey(int64_t lease) {
    Operation grant;
    grant.kind = OperationKind::kLeaseGrant;
    grant.lease = lease;
    grant.ttl_seconds = kTtlSeconds;
    AsRoot(Leader(), std::move(grant));
    AsRoot(Leader(), Client::Put("k0", "leased", lease));
  }

  // Grants kLeases more, beside the history, and renews them.
  KeepAliveClient& Hold(SimMember* through, const Caller& caller) {
    std::vector<int64_t> leases(kLeases);
    std::iota(leases.begin(), leases.end(), 1000 * (clients_.size() + 1));
    SimMember* const leader = Leader();
    leader->strand().Post([leader, leases] {
      for (const int64_t id : leases) leader->server().leases().Grant(id, kTtlSeconds, Ignore);
    });
    EXPECT_TRUE(RunUntil(kTtl, [&] { return Has(leases.back()); }));
    return clients_.emplace_back(sim_.get(), through, leases, kTtl, caller);
  }
  bool Has(int64_t lease) { return Leader()->server().lessor().Exists(lease); }
  void ExpectAllHeld() {
    for (const KeepAliveClient& client : clients_) {
      EXPECT_EQ(client.held(), kLeases);
      EXPECT_THAT(client.errors(), ::testing::IsEmpty());
    }
    EXPECT_EQ(Leader()->server().lessor().size(), kLeases * clients_.size());
    clients_.clear();
  }

  // The member applies nothing after a Txn whose compare waits for its threads.
  void HoldApply(SimMember* held, SimMember* through) {
    held->requests().SetPaused(true);
    Operation txn = Client::Put("k9", "compared");
    etcdserverpb::Compare* const compare = txn.request.add_compare();
    compare->set_key("k");
    compare->set_range_end("l");
    compare->set_result(etcdserverpb::Compare::LESS);
    compare->set_version(1000);
    AsRoot(through, std::move(txn));
    ASSERT_TRUE(RunUntil(kTtl, [held] { return held->server().apply_loop().suspended(); }));
  }

  std::deque<KeepAliveClient> clients_;
};

TEST_F(KeepAliveScenario, AnswersDoNotWaitForTheLeadersApply) {
  StartWithUsers();
  const Caller user = LogIn();
  for (int i = 0; i < 3; ++i) Hold(&member(i), user);
  SimMember* const leader = Leader();
  HoldApply(leader, Follower());
  RunFor(3 * kTtl);
  EXPECT_EQ(Leader(), leader);
  ExpectAllHeld();
  leader->requests().SetPaused(false);
  Finish();
}

TEST_F(KeepAliveScenario, OnlyTheKeepAliveOfARevokedLeaseWaitsForApply) {
  StartWithUsers();
  GrantWithKey(1);
  SimMember* const leader = Leader();
  Hold(Follower(), {"u"});
  // It sends at the same moments, and so shares the batches.
  const KeepAliveClient revoked(sim_.get(), Follower(), std::vector<int64_t>{1}, kTtl, {"u"});
  HoldApply(leader, Follower());
  Operation revoke;
  revoke.kind = OperationKind::kLeaseRevoke;
  revoke.lease = 1;
  AsRoot(Follower(), std::move(revoke));
  RunFor(absl::Milliseconds(200));
  const int64_t renewed = revoked.renewed();
  RunFor(2 * kTtl);
  leader->requests().SetPaused(false);
  RunFor(absl::Seconds(1));
  EXPECT_EQ(revoked.renewed(), renewed);
  ExpectAllHeld();
  Finish();
}

TEST_F(KeepAliveScenario, MembersAreFarApartAndTheLeaderChanges) {
  StartWithUsers();
  const Caller user = LogIn();
  SetRoundTrip(absl::Milliseconds(200));
  for (int i = 0; i < 3; ++i) Hold(&member(i), user);
  RunFor(2 * kTtl);
  ASSERT_TRUE(MoveLeader(Leader(), IdOf(Follower())).ok());
  RunFor(2 * kTtl);
  ExpectAllHeld();
  Finish();
}

TEST_F(KeepAliveScenario, FollowerAppliesNothingWhileUsersChange) {
  for (const bool jwt : {false, true}) {
    StartWithUsers(jwt);
    SimMember* const lagging = Follower();
    Hold(lagging, LogIn());
    Hold(lagging, {"u"});
    HoldApply(lagging, Leader());
    ChangeUsers({.kind = Change::kRoleAdd, .role = "other"});
    Hold(lagging, LogIn());
    RunFor(3 * kTtl);
    ExpectAllHeld();
    lagging->requests().SetPaused(false);
    Finish();
  }
}

TEST_F(KeepAliveScenario, WalStallsWhileUsersChange) {
  for (const bool leads : {false, true}) {
    StartWithUsers();
    SimMember* const stalled = leads ? Leader() : Follower();
    SimMember* const other = Follower(1);
    Hold(stalled, LogIn());
    StallDisk(stalled, 5 * kTtl);
    AsRoot(other, Client::Put("k1", "not in the stalled WAL"));
    RunFor(kTtl);
    ChangeUsers({.kind = Change::kRoleAdd, .role = "other"});
    Hold(stalled, LogIn());
    RunFor(3 * kTtl);
    ExpectAllHeld();
    Finish();
  }
}

TEST_F(KeepAliveScenario, LostPermissionCountsThroughALaggingFollower) {
  for (const AuthChange& change :
       std::vector<AuthChange>{{.kind = Change::kRevokeRole, .user = "u", .role = "r"},
                               {.kind = Change::kPassword, .user = "u", .password = "second"},
                               {.kind = Change::kUserDelete, .user = "u"}}) {
    StartWithUsers();
    const Caller user = LogIn();
    GrantWithKey(1);
    SimMember* const lagging = Follower();
    HoldApply(lagging, Leader());
    ChangeUsers(change);
    for (const Caller& caller : {user, Caller{}, Caller{"stranger"}}) {
      for (int i = 0; i < 3; ++i) {
        clients_.emplace_back(sim_.get(), &member(i), std::vector<int64_t>{1}, 10 * kTtl, caller);
      }
    }
    EXPECT_TRUE(RunUntil(kTtl + absl::Seconds(1), [this] { return !Has(1); })) << change.Describe();
    for (const KeepAliveClient& client : clients_) EXPECT_EQ(client.renewed(), 0);
    clients_.clear();
    lagging->requests().SetPaused(false);
    Finish();
  }
}

TEST_F(KeepAliveScenario, DeniedRevocationStaysOutOfTheLog) {
  StartWithUsers();
  GrantWithKey(1);
  const uint64_t index = Leader()->server().applied_index();
  Operation revoke;
  revoke.kind = OperationKind::kLeaseRevoke;
  revoke.lease = 1;
  revoke.caller = {"stranger"};
  EXPECT_EQ(sim_->Ask(Leader(), revoke).error, "etcdserver: permission denied");
  EXPECT_EQ(Leader()->server().applied_index(), index);
  Finish();
}

TEST_F(KeepAliveScenario, LeaderWithoutQuorumAcknowledgesNoneAndBoundsItsMemory) {
  Start(3);
  SimMember* const old = Leader();
  Grant(old, 1, kTtlSeconds);
  Cut(old, true);
  RunFor(absl::Milliseconds(250));
  std::vector<int64_t> leases(50'000);
  std::iota(leases.begin(), leases.end(), 1);
  const KeepAliveClient& client =
      clients_.emplace_back(sim_.get(), old, leases, absl::Milliseconds(400), Caller{});
  RunFor(absl::Milliseconds(300));
  const base::MemoryAccount& held = old->server().client_memory()->transient;
  EXPECT_GT(held.bytes(), rpc::kKeepAliveStreamBytesMax);
  EXPECT_LT(held.bytes(), rpc::kKeepAliveStreamBytesMax * 5 / 4);
  RunFor(2 * kTtl);
  EXPECT_EQ(client.renewed(), 0);
  EXPECT_THAT(client.errors(), ::testing::ElementsAre("etcdserver: no leader"));
  EXPECT_EQ(held.bytes(), 0);
  Finish();
}

// The old lease runs out before, while and after the two entries wait for the disks.
TEST_F(KeepAliveScenario, ExpirySparesALaterLeaseOfTheSameId) {
  Start(3);
  for (int i = 0; i < 3; ++i) SlowDisk(&member(i), absl::Milliseconds(100));
  for (int id = 1; id <= 30; ++id) {
    SimMember* const through = &member(id % 3);
    server::Leases& leases = through->server().leases();
    through->strand().Post([&leases, id] { leases.Grant(id, 3, Ignore); });
    ASSERT_TRUE(RunUntil(kTtl, [&] { return Has(id); }));
    RunFor(absl::Milliseconds(2850 + 10 * id));
    through->strand().Post([&leases, id] {
      leases.Revoke(id, Ignore);
      leases.Grant(id, kTtlSeconds, Ignore);
    });
    RunFor(absl::Seconds(1));
    EXPECT_TRUE(Has(id)) << id;
  }
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
