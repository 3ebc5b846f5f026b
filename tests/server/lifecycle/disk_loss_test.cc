#include "server/daemon/health/disk_loss.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace etcdd::server {
namespace {

// Member a of a, b and c.
class DiskLossTest : public ::testing::Test {
 protected:
  DiskLossTest() {
    config_.name = "a";
    config_.initial_cluster_state = "auto";
    config_.initial_cluster_token = "shop";
    config_.initial_advertise_peer_urls = *ParseUrlList("http://a:1");
    for (const char* name : {"a", "b", "c"}) {
      cluster_.members.push_back(
          {cluster_.members.size() + 1, name, {absl::StrCat("http://", name, ":1")}, {"served"}});
    }
  }

  // `names`: one letter for each entry of --initial-cluster.
  std::string With(const std::string& names) {
    config_.initial_cluster.clear();
    for (const char letter : names) {
      const std::string name(1, letter);
      config_.initial_cluster.push_back({name, *ParseUrlList(absl::StrCat("http://", name, ":1"))});
    }
    const v1::Rejoin rejoin = ForecastEmptyStart(config_, cluster_, unlisted_);
    if (rejoin.answer() == v1::Rejoin::YES) return "asks " + absl::StrJoin(rejoin.asks(), " ");
    return rejoin.is_mistake() ? "mistake" : v1::Rejoin::Answer_Name(rejoin.answer());
  }

  void AnswersAtX(SurveyedPeer::Kind kind, const membership::PeerIdentity& identity) {
    unlisted_ = {{.name = "x",
                  .urls = {"http://x:1"},
                  .kind = kind,
                  .identity = identity,
                  .members = cluster_.members,
                  .cluster_id = identity.cluster_id}};
  }

  Config config_;
  RunningCluster cluster_{7, 1, {}};
  Survey unlisted_;
};

TEST_F(DiskLossTest, TheListMustNameItAndAnother) {
  EXPECT_EQ(With("abc"), "asks 2 3");
  EXPECT_EQ(With("ac"), "asks 3");
  EXPECT_EQ(With("a"), "mistake");
  EXPECT_EQ(With("bc"), "mistake");
}

TEST_F(DiskLossTest, OneOfTwoDisksNeedsRepairs) {
  config_.wal_dir = "/wal";
  EXPECT_EQ(With("abc"), "asks 2 3");
  config_.auto_repair = false;
  EXPECT_EQ(With("abc"), "NO");
}

TEST_F(DiskLossTest, OtherUrlsCountByWhoAnswersThere) {
  EXPECT_EQ(With("abx"), "UNKNOWN");
  unlisted_ = {{"x", {"http://x:1"}}};
  EXPECT_EQ(With("abx"), "asks 2");
  EXPECT_EQ(With("ax"), "mistake");
  AnswersAtX(SurveyedPeer::Kind::kOtherCluster, {.cluster_id = 8, .member_id = 3});
  EXPECT_EQ(With("abx"), "mistake");
  AnswersAtX(SurveyedPeer::Kind::kOwnCluster, {.cluster_id = 7, .member_id = 3});
  EXPECT_EQ(With("ax"), "asks 3");
  config_.initial_cluster_token = Config().initial_cluster_token;
  EXPECT_EQ(With("ax"), "mistake");
}

TEST_F(DiskLossTest, AMemberOfTheOldSiteStillRuns) {
  cluster_.bootstrap_id = 1;
  AnswersAtX(SurveyedPeer::Kind::kOwnCluster, {.cluster_id = 7, .member_id = 9});
  unlisted_[0].bootstrap_id = 2;
  EXPECT_EQ(With("abx"), "mistake");
}

TEST_F(DiskLossTest, TheClusterMustListItsUrls) {
  cluster_.members[0].peer_urls = {"http://moved:1"};
  EXPECT_EQ(With("abc"), "mistake");
}

TEST_F(DiskLossTest, WithoutAutoOnlyAnEmptyClusterIsAMistake) {
  config_.initial_cluster_state = "existing";
  EXPECT_EQ(With("a"), "NO");
  config_.initial_cluster_state = "new";
  EXPECT_EQ(With("abc"), "NO");
  EXPECT_EQ(With("a"), "mistake");
  config_.discovery.srv_domain = "example.test";
  EXPECT_EQ(With("a"), "NO");
}

TEST_F(DiskLossTest, ASingleMemberIsNoMistake) {
  cluster_.members.resize(1);
  EXPECT_EQ(With("a"), "NO");
}

}  // namespace
}  // namespace etcdd::server
