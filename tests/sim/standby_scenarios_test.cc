// What clients get from a standby. The checkers judge its answers as they judge a follower's.

#include <cstdint>
#include <string>

#include "gtest/gtest.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class StandbyScenario : public Scenario {
 protected:
  SimMember* StartWithStandby(int voters) {
    Start(voters);
    SimMember* const standby = Grow(/*is_learner=*/true);
    standby->settings().flags.standby = true;
    Reboot(standby);
    return standby;
  }
  void Reboot(SimMember* one) {
    Crash(one);
    Restart(one);
    EXPECT_TRUE(RunUntil(absl::Seconds(30), [one] { return one->ready(); }));
  }
  Operation TryRead(SimMember* through, bool serializable) {
    return sim_->Ask(through, Client::Read("k", "", serializable));
  }
};

TEST_F(StandbyScenario, ItServesRandomClientsWhileLeadersCrash) {
  for (const int voters : {1, 3}) {
    SimMember* const standby = StartWithStandby(voters);
    Grant(standby, 7, 5);
    EXPECT_EQ(Renew(standby, 7).result, Result::kOk);
    StartClients();
    for (int round = 0; round < 3; ++round) {
      RunFor(absl::Seconds(2));
      Reboot(Leader());
    }
    Finish();
  }
}

TEST_F(StandbyScenario, ItServesNoStaleReadWhileItIsCutOff) {
  for (const int voters : {1, 3}) {
    SimMember* const standby = StartWithStandby(voters);
    Put(standby, "k", "old");
    Cut(standby, true);
    const int64_t revision = Put(Leader(), "k", "new").revision;
    ASSERT_TRUE(standby->server().has_leader());
    EXPECT_NE(TryRead(standby, /*serializable=*/false).result, Result::kOk);
    EXPECT_EQ(TryRead(standby, /*serializable=*/false).error, "etcdserver: no leader");
    EXPECT_EQ(TryRead(standby, /*serializable=*/true).revision, revision - 1);
    Cut(standby, false);
    ASSERT_TRUE(RunUntil(absl::Seconds(10), [standby] { return standby->server().has_leader(); }));
    EXPECT_EQ(Get(standby, "k").revision, revision);
    Finish();
  }
}

TEST_F(StandbyScenario, ItServesNoStaleReadBesideADeposedLeader) {
  SimMember* const standby = StartWithStandby(3);
  Put(standby, "k", "old");
  SimMember* const deposed = Leader();
  Cut(deposed, true);
  Cut(standby, true);
  sim_->network().Cut(deposed->index(), standby->index(), false);
  sim_->network().Cut(standby->index(), deposed->index(), false);
  Put(Leader(deposed), "k", "new");
  EXPECT_NE(TryRead(standby, /*serializable=*/false).result, Result::kOk);
  EXPECT_FALSE(standby->server().has_leader());
  Finish();
}

TEST_F(StandbyScenario, APutAboveItsQuotaStopsNoVoter) {
  SimMember* const standby = StartWithStandby(3);
  standby->settings().flags.quota_backend_bytes = 10'000;
  Reboot(standby);
  EXPECT_EQ(sim_->Ask(standby, Client::Put("k", std::string(20'000, 'v'))).error,
            "etcdserver: mvcc: database space exceeded");
  Put(Leader(), "k", "v");
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
