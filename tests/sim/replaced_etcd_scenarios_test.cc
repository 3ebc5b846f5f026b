// The record of the replaced etcd reaches all members, although only one of them was told.

#include <set>
#include <string>

#include "gtest/gtest.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class ReplacedEtcdScenario : public Scenario {
 protected:
  using Records = std::set<std::string>;

  void RestartWith(SimMember* member, const std::string& release) {
    Crash(member);
    member->settings().flags.replaced_etcd_release = release;
    Restart(member);
  }
  Records AllRecords() {
    Records records;
    for (SimMember* const each : sim_->cluster().Active()) {
      records.insert(each->server().cluster().replaced_etcd());
    }
    return records;
  }
};

TEST_F(ReplacedEtcdScenario, ItOutlivesItsMemberAndComesWithAnImage) {
  Start(3, SmallLogs);
  EXPECT_EQ(AllRecords(), Records{""});
  SimMember* const told = Follower();
  RestartWith(told, "3.5.16");
  RunFor(absl::Seconds(10));
  RemoveAndWait(told);
  PutMany(Leader(), 60);
  RunFor(absl::Seconds(10));
  ASSERT_NE(Grow(), nullptr);
  EXPECT_GT(probe("image received"), 0);
  for (SimMember* const each : sim_->cluster().Active()) Crash(each, CrashKind::kPowerOff);
  Finish();
  EXPECT_EQ(AllRecords(), Records{"3.5.16 stated"});
}

TEST_F(ReplacedEtcdScenario, AMemberThatMissedACorrectionDoesNotUndoIt) {
  Start(3);
  SimMember* const told = Follower(0);
  SimMember* const absent = Follower(1);
  RestartWith(told, "3.5.16");
  RunFor(absl::Seconds(10));
  RestartWith(absent, "");
  RunFor(absl::Seconds(10));
  Crash(absent);
  RestartWith(told, "3.5.33");
  RunFor(absl::Seconds(10));
  Restart(absent);
  Finish();
  EXPECT_EQ(AllRecords(), Records{"3.5.33 stated"});
}

// At each moment from the proposals to their commit.
TEST_F(ReplacedEtcdScenario, MembersThatAreToldDifferentReleasesAgreeOnOne) {
  for (int milliseconds = 0; milliseconds < 300; milliseconds = milliseconds * 2 + 1) {
    SCOPED_TRACE(milliseconds);
    Start(5);
    SimMember* const leader = Leader();
    SimMember* const one = Follower(0);
    SimMember* const other = Follower(1);
    RestartWith(one, "3.5.16");
    RestartWith(other, "3.5.33");
    RunFor(absl::Milliseconds(milliseconds));
    Crash(leader, CrashKind::kPowerOff);
    Finish();
    ASSERT_EQ(AllRecords().size(), 1U);
    EXPECT_NE(AllRecords(), Records{""});
  }
}

}  // namespace
}  // namespace etcdd::sim
