// What an operator is told to do next when a cluster changes from etcd to etcdd.

#include "cmd/etcddutl/migrate/migration_plan.h"

#include "absl/strings/match.h"
#include "gtest/gtest.h"

namespace etcdd::utl {
namespace {

class MigrationPlanTest : public ::testing::Test {
 protected:
  MigrationPlanTest() {
    for (const char* name : {"m1", "m2", "m3"}) {
      MemberFacts one;
      one.member.id = 0xa0 + facts_.members.size();
      one.member.name = name;
      one.version = {"3.6.17", membership::Version{3, 6}, false};
      one.hash = 7;
      facts_.members.push_back(one);
    }
  }
  void Expect(bool may_go_on, std::string_view text) {
    const NextStep next = PlanNextStep(facts_);
    EXPECT_EQ(next.may_go_on, may_go_on) << next.text;
    EXPECT_TRUE(absl::StrContains(next.text, absl::string_view(text.data(), text.size())))
        << next.text;
  }
  void Run(size_t member, const char* release, bool is_etcdd) {
    facts_.members[member].version = {release, membership::Version{3, 6}, is_etcdd};
  }

  ClusterFacts facts_;
};

TEST_F(MigrationPlanTest, TheDiskMustHaveRoomForACopy) {
  facts_.disk = {"m1.etcd", 1000, 999};
  Expect(false, "m1.etcd needs about 1000 bytes, and 999 are free");
  facts_.disk->free_bytes = 1000;
  Expect(true, "Next: stop m1,");
}

TEST_F(MigrationPlanTest, HashesBeforeAndAfterACompactionAreNotCompared) {
  facts_.members[2].hash = 8;
  facts_.members[2].compact_revision = 5;
  Expect(false, "a compaction came between");
}

TEST_F(MigrationPlanTest, OneMemberAfterTheOther) {
  Expect(true, "3 of 3 members run etcd. Next: stop m1,");
  Run(0, "3.6.17", true);
  Expect(true, "2 of 3 members run etcd. Next: stop m2,");
  Run(1, "3.6.17", true);
  Run(2, "3.6.17", true);
  Expect(true, "--finish");
  EXPECT_TRUE(PlanNextStep(facts_).can_finish);
  EXPECT_TRUE(absl::StrContains(PlanNextStep(facts_).finish_warning, "no member of etcd 3.6 can"));
  for (size_t i = 0; i < 3; ++i) Run(i, "3.7.1", true);
  Expect(true, "It is done");
  EXPECT_FALSE(PlanNextStep(facts_).can_finish);
}

TEST_F(MigrationPlanTest, ALearnerHoldsNothingUp) {
  facts_.members[2].member.is_learner = true;
  Expect(true, "etcdctl member promote a2");
  Expect(true, "Next: stop m1,");
  for (size_t i = 0; i < 3; ++i) Run(i, "3.6.17", true);
  EXPECT_TRUE(PlanNextStep(facts_).can_finish);
  for (size_t i = 0; i < 3; ++i) Run(i, "3.7.1", true);
  Expect(true, "etcdctl member promote a2");
  EXPECT_TRUE(PlanNextStep(facts_).is_done);
}

TEST_F(MigrationPlanTest, ASingleMemberIsWarned) {
  facts_.members.resize(1);
  Expect(true, "takes etcdd's own version at once");
}

TEST_F(MigrationPlanTest, AMemberOfEtcddCannotChangeItsRules) {
  Run(0, "3.6.4", true);
  Expect(false,
         "m2 runs etcd 3.6.17, and m1 runs etcdd by the rules of etcd 3.6.4. Remove m1 and add it "
         "anew as etcd 3.6.17");
}

TEST_F(MigrationPlanTest, AMemberThatMissedTheTakeOverOfItsClusterIsNext) {
  for (size_t i = 0; i < 2; ++i) Run(i, "3.7.1", true);
  Expect(false, "Stop m3, and start etcdd with its flags and --take-over-etcd-data");
}

TEST_F(MigrationPlanTest, AMemberThatHasBegunAnewBesideEtcdIsReplaced) {
  Run(0, "3.7.1", true);
  Expect(false, "Remove m1 and add it anew as etcd 3.6.17");
}

TEST_F(MigrationPlanTest, TheWayBack) {
  const auto says = [this](const char* text) {
    return absl::StrContains(PlanStepBack(facts_).text, text);
  };
  EXPECT_TRUE(says("All members run etcd. It is done"));
  Run(1, "3.6.17", true);
  EXPECT_TRUE(says("1 of 3 members run etcdd. Next: replace m2. Stop it first:\n"));
  EXPECT_TRUE(says("\n  etcdctl member remove a1\n"));
  EXPECT_TRUE(says("\n  etcdctl member add m2 --learner "));
  facts_.members[2].member.is_learner = true;
  EXPECT_TRUE(says("Next: promote or remove the learner")) << "two voters";
  facts_.members.push_back(facts_.members[0]);
  EXPECT_TRUE(says("\n  etcdctl member add m2 --peer-urls=")) << "a second learner is refused";
  facts_.members[0].hash = 8;
  EXPECT_FALSE(PlanStepBack(facts_).may_go_on);
  facts_.members = {facts_.members[1]};
  EXPECT_TRUE(says("m2 has the only vote"));
}

TEST_F(MigrationPlanTest, ARollbackIsNotDoneWhileItsLastMemberIsALearner) {
  facts_.members[2].member.is_learner = true;
  const NextStep step = PlanStepBack(facts_);
  EXPECT_TRUE(step.may_go_on);
  EXPECT_FALSE(step.is_done);
  EXPECT_TRUE(absl::StrContains(step.text, "etcdctl member promote a2")) << step.text;
  for (const char* end : {"It is done", "All members run etcd"}) {
    EXPECT_FALSE(absl::StrContains(step.text, end)) << step.text;
  }
  facts_.members[2].member.is_learner = false;
  EXPECT_TRUE(PlanStepBack(facts_).is_done);
}

TEST_F(MigrationPlanTest, AFeatureLevelEndsTheRollback) {
  for (size_t i = 0; i < 3; ++i) Run(i, "3.6.17", true);
  ASSERT_TRUE(PlanStepBack(facts_).may_go_on);
  facts_.members[2].version->feature_level = 3;
  EXPECT_FALSE(PlanStepBack(facts_).may_go_on);
  EXPECT_TRUE(absl::StrContains(PlanStepBack(facts_).text, "so etcd cannot join"));
  Expect(true, "members of etcd 3.6 can no longer join");
}

TEST_F(MigrationPlanTest, StopsAtTheFirstDoubt) {
  const ClusterFacts good = facts_;
  const auto doubt = [&](const char* text, auto spoil) {
    facts_ = good;
    spoil(facts_.members[1]);
    Expect(false, text);
  };
  doubt("m2 does not answer", [](MemberFacts& m) { m.version.reset(); });
  doubt("m2: etcd 3.6.3 applies", [](MemberFacts& m) { m.version->release = "3.6.3"; });
  doubt("one release", [](MemberFacts& m) { m.version->release = "3.7.4"; });
  doubt("etcd 3.4", [](MemberFacts& m) { m.version->release = "3.4.23"; });
  doubt("m2 is not healthy: ALARM", [](MemberFacts& m) { m.health = "ALARM NOSPACE"; });
  doubt("m2 has not come to revision", [](MemberFacts& m) { m.hash.reset(); });
  doubt("cannot ask m2 for its health: 404", [](MemberFacts& m) { m.health_error = "404"; });
  doubt("cannot get the hash of m2: timeout", [](MemberFacts& m) { m.hash_error = "timeout"; });
  doubt("m2 serves the v2 API", [](MemberFacts& m) { m.serves_v2 = true; });
  doubt("the data of m2 differs from that of m1", [](MemberFacts& m) { m.hash = 8; });
  facts_ = good;
  facts_.downgrade = true;
  Expect(false, "is being downgraded");
}

}  // namespace
}  // namespace etcdd::utl
