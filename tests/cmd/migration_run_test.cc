// migrate-cluster --run never stops a second member while there is a doubt about the first.

#include "cmd/etcddutl/migrate/migration_run.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace etcdd::utl {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class MigrationRunTest : public ::testing::Test {
 protected:
  MigrationRunTest() {
    for (const char* name : {"m0", "m1", "m2"}) {
      MemberFacts one;
      one.member.id = facts_.members.size();
      one.member.name = name;
      one.version = Runs(/*is_etcdd=*/false);
      one.hash = 7;
      facts_.members.push_back(one);
    }
  }
  static membership::PeerVersion Runs(bool is_etcdd) {
    return {"3.6.17", membership::Version{3, 6}, is_etcdd};
  }
  // A changed member is away for three seconds; then `spoil` may alter it. Returns the error.
  std::string Migrate(const std::function<void(MemberFacts&)>& spoil = [](MemberFacts&) {}) {
    MigrationSteps steps;
    steps.look = [&](uint64_t) { return facts_; };
    steps.change = [&](const membership::Member& member) {
      changes_.emplace_back(member.id, seconds_);
      facts_.members[member.id].version.reset();
      return command_;
    };
    steps.report = [](const std::string&) {};
    steps.pause = [&] {
      const auto [id, since] = changes_.back();
      if (++seconds_ != since + 3) return;
      facts_.members[id].version = Runs(/*is_etcdd=*/true);
      spoil(facts_.members[id]);
    };
    steps.now = [&] { return absl::Seconds(seconds_); };
    return std::string(ChangeAllMembers(facts_, steps, absl::Seconds(10)).status().message());
  }

  using Change = std::pair<uint64_t, int>;  // member, second
  ClusterFacts facts_;
  absl::Status command_;
  std::vector<Change> changes_;
  int seconds_ = 0;
};

TEST_F(MigrationRunTest, WaitsForEachMemberAndSkipsThoseThatAreDone) {
  facts_.members[1].version = Runs(/*is_etcdd=*/true);
  EXPECT_EQ(Migrate(), "");
  EXPECT_THAT(changes_, ElementsAre(Change(0, 0), Change(2, 3)));
}

TEST_F(MigrationRunTest, DoesNotBeginWithADoubt) {
  facts_.members[1].health = "ALARM NOSPACE";
  EXPECT_THAT(Migrate(), HasSubstr("m1 is not healthy"));
  EXPECT_THAT(changes_, IsEmpty());
}

TEST_F(MigrationRunTest, NeverTakesTheMajorityAway) {
  facts_.members[2].member.is_learner = true;
  EXPECT_THAT(Migrate(), HasSubstr("fewer than three"));
  facts_.members.pop_back();
  EXPECT_THAT(Migrate(), HasSubstr("fewer than three"));
  EXPECT_THAT(changes_, IsEmpty());
}

TEST_F(MigrationRunTest, StopsAtOnceAtDifferentData) {
  EXPECT_THAT(Migrate([](MemberFacts& one) { one.hash = 8; }), HasSubstr("differs"));
  EXPECT_EQ(seconds_, 3);
  EXPECT_EQ(changes_.size(), 1u);
}

TEST_F(MigrationRunTest, StopsWhenTheMemberComesBackAsEtcd) {
  EXPECT_THAT(Migrate([](MemberFacts& one) { one.version = Runs(/*is_etcdd=*/false); }),
              HasSubstr("within 10s: m0 still runs etcd"));
  EXPECT_EQ(changes_.size(), 1u);
}

TEST_F(MigrationRunTest, StopsWhenTheCommandFails) {
  command_ = absl::AbortedError("exit code 3");
  EXPECT_EQ(Migrate(), "exit code 3");
  EXPECT_EQ(changes_.size(), 1u);
}

}  // namespace
}  // namespace etcdd::utl
