// The feature level rises while members fail, lag and join.

#include <memory>
#include <optional>
#include <set>
#include <string>

#include "absl/strings/match.h"
#include "gtest/gtest.h"
#include "mvcc/backend/buckets.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class FeatureLevelScenario : public Scenario {
 protected:
  using Answer = std::shared_ptr<std::optional<absl::Status>>;
  using Levels = std::set<mvcc::FeatureLevel>;

  static Answer RequireLater(SimMember* through) {
    auto answer = std::make_shared<std::optional<absl::Status>>();
    through->strand().Post([through, answer] {
      through->server().versions().Require(
          1, [answer](const absl::Status& status, const base::Reply&) { *answer = status; });
    });
    return answer;
  }
  absl::Status Await(const Answer& answer) {
    EXPECT_TRUE(RunUntil(absl::Seconds(30), [&] { return answer->has_value(); }));
    return answer->value_or(absl::UnknownError("no answer"));
  }
  // Of all members, in memory and in the storage.
  Levels AllLevels() {
    Levels levels;
    for (SimMember* const each : sim_->cluster().Active()) {
      levels.insert(each->server().cluster().feature_level());
      levels.insert(mvcc::ReadFeatureLevel(*each->server().store().backend()->NewView()).value());
    }
    return levels;
  }
};

TEST_F(FeatureLevelScenario, ItWaitsForALearnerAndOutlivesAPowerLoss) {
  Start(3);
  SimMember* const learner = Grow(/*is_learner=*/true);
  ASSERT_NE(learner, nullptr);
  Crash(learner);
  const absl::Status refused = Await(RequireLater(Leader()));
  EXPECT_TRUE(absl::StrContains(refused.message(), learner->name() + ") does not answer"))
      << refused;
  Restart(learner);
  RunFor(absl::Seconds(20));
  EXPECT_EQ(AllLevels(), Levels{0});

  EXPECT_TRUE(Await(RequireLater(Follower())).ok());
  for (SimMember* const each : sim_->cluster().Active()) Crash(each, CrashKind::kPowerOff);
  Finish();
  EXPECT_EQ(AllLevels(), Levels{1});
}

TEST_F(FeatureLevelScenario, AnImageBringsItToANewMember) {
  Start(3, [](MemberSettings* settings) {
    settings->flags.snapshot_count_entries = 20;
    settings->flags.snapshot_catchup_entries = 5;
  });
  ASSERT_TRUE(Await(RequireLater(Leader())).ok());
  PutMany(Leader(), 60);
  SimMember* const joiner = Grow();
  ASSERT_NE(joiner, nullptr);
  EXPECT_GT(probe("image received"), 0);
  Crash(joiner, CrashKind::kPowerOff);
  Finish();
  EXPECT_EQ(AllLevels(), Levels{1});
}

// At each moment from the first question to the commit. An answer is the truth; without one the
// members agree all the same.
TEST_F(FeatureLevelScenario, AMemberIsAddedOrTheLeaderFailsMeanwhile) {
  for (const bool adds : {true, false}) {
    Levels outcomes;
    for (int milliseconds = 0; milliseconds < 300; milliseconds = milliseconds * 3 / 2 + 1) {
      SCOPED_TRACE(milliseconds);
      Start(3);
      SimMember* const leader = Leader();
      const Answer answer = RequireLater(Follower());
      RunFor(absl::Milliseconds(milliseconds));
      SimMember* const machine = adds ? sim_->cluster().AddMachine() : nullptr;
      if (adds) {
        ASSERT_NE(AddMember(leader, machine, /*is_learner=*/true), 0U);
      } else {
        Crash(leader, CrashKind::kPowerOff);
      }
      const absl::Status status = Await(answer);
      if (adds) Restart(machine);
      Finish();
      const Levels levels = AllLevels();
      ASSERT_EQ(levels.size(), 1U);
      if (status.ok() || absl::IsFailedPrecondition(status)) {
        EXPECT_EQ(levels, Levels{status.ok() ? 1U : 0U}) << status;
      }
      outcomes.insert(*levels.begin());
    }
    EXPECT_EQ(outcomes, (Levels{0, 1})) << "the moments must lie on both sides of the commit";
  }
}

}  // namespace
}  // namespace etcdd::sim
