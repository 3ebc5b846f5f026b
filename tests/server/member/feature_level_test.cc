// The feature level in a member's log and storage.

#include <string>

#include "gtest/gtest.h"
#include "mvcc/backend/buckets.h"
#include "proto/membership.pb.h"
#include "server/membership/cluster_version.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

class AppliedLevelTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(member_.Start().ok()); }

  // As any leader may write it.
  void Set(const std::string& version) {
    membershippb::ClusterVersionSetRequest request;
    request.set_ver(version);
    MemberCore& core = *member_.server;
    core.Propose(apply::RequestKind::kClusterVersionSet, request.SerializeAsString(),
                 [](const absl::Status&, const base::Reply&) {});
    member_.Run();
  }
  const membership::Cluster& cluster() const { return member_.server->cluster(); }

  MemberFixture member_;
};

TEST_F(AppliedLevelTest, ItRisesApartFromTheVersionAndNeverFalls) {
  Set(membership::FeatureLevelText(1));
  EXPECT_EQ(cluster().version(), "3.7.0");
  Set("3.6.0");  // a downgrade
  Set(membership::FeatureLevelText(1));
  Set(membership::FeatureLevelText(0));
  EXPECT_EQ(cluster().feature_level(), 1U);
  member_.Crash();
  ASSERT_TRUE(member_.Start().ok());
  EXPECT_EQ(cluster().feature_level(), 1U);
}

// After two downgrades the log has the form of etcd 3.5.
TEST_F(AppliedLevelTest, ItRisesInTheLogOfAnOlderVersionToo) {
  Set("3.5.0");
  member_.server->versions().Require(1, [](const absl::Status&, const base::Reply&) {});
  member_.Run();
  EXPECT_EQ(cluster().feature_level(), 1U);
  EXPECT_EQ(cluster().version(), "3.5.0");
}

TEST_F(AppliedLevelTest, AMemberStopsBeforeALevelThatItDoesNotKnow) {
  const uint64_t applied = ReadConsistentIndex(*member_.backend).value();
  Set(membership::FeatureLevelText(mvcc::kFeatureLevelMax + 1));
  EXPECT_FALSE(member_.fatal.ok());
  EXPECT_EQ(member_.fatal, mvcc::CheckFeatureLevel(mvcc::kFeatureLevelMax + 1));
  EXPECT_EQ(ReadConsistentIndex(*member_.backend).value(), applied);
}

}  // namespace
}  // namespace etcdd::server
