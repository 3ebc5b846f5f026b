// What an operator is told to do next when a cluster changes from etcd to etcdd.

#include "cmd/etcddutl/migration_plan.h"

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

TEST_F(MigrationPlanTest, LearnersGetTheirVoteFirst) {
  facts_.members[2].member.is_learner = true;
  Expect(true, "Next: etcdctl member promote a2");
}

TEST_F(MigrationPlanTest, StopsAtTheFirstDoubt) {
  const ClusterFacts good = facts_;
  const auto doubt = [&](const char* text, auto spoil) {
    facts_ = good;
    spoil(facts_.members[1]);
    Expect(false, text);
  };
  doubt("m2 does not answer", [](MemberFacts& m) { m.version.reset(); });
  doubt("m2: etcd 3.6.3 decides", [](MemberFacts& m) { m.version->release = "3.6.3"; });
  doubt("one release", [](MemberFacts& m) { m.version->release = "3.7.4"; });
  doubt("etcd 3.4", [](MemberFacts& m) { m.version->release = "3.4.23"; });
  doubt("m2 is not healthy: ALARM", [](MemberFacts& m) { m.health = "ALARM NOSPACE"; });
  doubt("m2 has not come to revision", [](MemberFacts& m) { m.hash.reset(); });
  doubt("the data of m2 differs from that of m1", [](MemberFacts& m) { m.hash = 8; });
  facts_ = good;
  facts_.downgrade = true;
  Expect(false, "is being downgraded");
}

}  // namespace
}  // namespace etcdd::utl
