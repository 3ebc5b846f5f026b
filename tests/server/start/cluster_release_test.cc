// A member of a cluster of etcd 3.5.16 restarts; the file that names that release may be damaged.

#include "server/start/cluster_release.h"

#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/config/config.h"
#include "server/config/data_dir.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/server/start/scripted_peers.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::server {
namespace {

class ClusterReleaseTest : public ::testing::Test {
 protected:
  ClusterReleaseTest() {
    config_.data_dir = dir_.root();
    for (uint64_t id : {1, 2}) Add(id);
    cluster_.SetVersion("3.5.0", *batch_);
    EXPECT_TRUE(InitDataDir(fs_, dir_).ok());
    EXPECT_TRUE(SetClusterRelease(fs_, dir_, "3.5.16").ok());
  }
  void Add(uint64_t id, bool is_learner = false) {
    membership::Member member;
    member.id = id;
    member.is_learner = is_learner;
    member.peer_urls = {"http://h:" + std::to_string(id)};
    cluster_.Add(member, *batch_);
  }
  std::string Read() { return base::ReadFile(fs_, dir_.EtcdClusterFile()).value(); }
  void Write(const std::string& text) {
    const auto file = fs_.Open(dir_.EtcdClusterFile(), base::OpenMode::kTruncate);
    ASSERT_TRUE((*file)->WriteAt(0, text).ok());
  }
  // The release, "own", or the error's text.
  std::string Restart(bool other_is_up) {
    ScriptedPeers peers([&](auto urls, auto) -> PeerAnswer {
      if (waiting_.contains(urls[0])) {
        return PeerReply{503, "", "", {.activity = membership::Activity::kWaitsForRelease}};
      }
      if (!other_is_up) return absl::UnavailableError("connection refused");
      return PeerReply{200, R"({"etcdserver":"3.5.16","etcdcluster":"3.5.0"})", ""};
    });
    const auto release =
        ReleaseToFollow(fs_, config_, cluster_, true, InAnyCluster(peers), [] { return false; });
    if (!release.ok()) return std::string(release.status().message());
    return release->has_value() ? membership::ReleaseText(**release) : "own";
  }

  etcdd::testing::FaultFileSystem fs_;
  const DataDir dir_{"/data"};
  Config config_;
  std::set<std::string> waiting_;  // peer URLs
  mvcc::MemBackend backend_;
  const std::unique_ptr<mvcc::Batch> batch_ = backend_.NewBatch();
  membership::Cluster cluster_{7, 1};
};

TEST_F(ClusterReleaseTest, NeedsNoOtherMemberWhileTheFileIsWhole) {
  EXPECT_EQ(Restart(/*other_is_up=*/false), "3.5.16");
  Write("3.5.16");  // without a checksum
  EXPECT_EQ(Restart(/*other_is_up=*/false), "3.5.16");
}

// One bit tells 3.5.16 from 3.5.36, which has other rules.
TEST_F(ClusterReleaseTest, EveryFlippedBitAndEveryCutIsRepaired) {
  const std::string whole = Read();
  for (size_t bit = 0; bit < 8 * whole.size(); ++bit) {
    std::string flipped = whole;
    flipped[bit / 8] = static_cast<char>(whole[bit / 8] ^ (1 << bit % 8));
    for (const std::string& damaged : {flipped, whole.substr(0, bit / 8)}) {
      Write(damaged);
      ASSERT_EQ(Restart(/*other_is_up=*/true), "3.5.16") << damaged;
      ASSERT_EQ(Read(), whole);
    }
  }
}

TEST_F(ClusterReleaseTest, ADamagedFileStaysUntilAnotherMemberAnswers) {
  for (const char* text : {"garbage", ""}) {
    Write(text);
    EXPECT_THAT(Restart(/*other_is_up=*/false), ::testing::HasSubstr("etcd-cluster is damaged"));
    EXPECT_EQ(Read(), text);
  }
}

TEST_F(ClusterReleaseTest, AnEmptyFileMeansEtcd34UnlessOthersRunANewerOne) {
  cluster_.SetVersion("", *batch_);
  Write("");
  EXPECT_EQ(Restart(/*other_is_up=*/false), "3.4.23");
  EXPECT_EQ(Restart(/*other_is_up=*/true), "3.5.16");
}

TEST_F(ClusterReleaseTest, WithoutTheFileItWaitsForAnAnswerOrAMajorityThatWaits) {
  for (uint64_t id : {3, 4, 5}) Add(id);
  ASSERT_TRUE(SetClusterRelease(fs_, dir_, "").ok());
  for (const char* url : {"http://h:2", "http://h:3"}) {
    EXPECT_EQ(Restart(/*other_is_up=*/false), "stopped while waiting for the other members");
    waiting_.insert(url);
  }
  EXPECT_EQ(Restart(/*other_is_up=*/false), "own");
  EXPECT_EQ(Restart(/*other_is_up=*/true), "3.5.16");
}

TEST_F(ClusterReleaseTest, TheOnlyVoterWaitsForNoLearner) {
  cluster_.Remove(2, *batch_);
  Add(3, /*is_learner=*/true);
  ASSERT_TRUE(SetClusterRelease(fs_, dir_, "").ok());
  EXPECT_EQ(Restart(/*other_is_up=*/false), "own");
  EXPECT_EQ(Restart(/*other_is_up=*/true), "3.5.16");
}

TEST_F(ClusterReleaseTest, TheOthersKnowBetterWhetherThereIsADowngrade) {
  cluster_.SetVersion("3.7.0", *batch_);
  const auto may_take_over = [this](const char* said, bool restored = false) {
    ScriptedPeers peers([said](auto, const PeerRequest& request) -> PeerAnswer {
      if (said == nullptr) return absl::UnavailableError("connection refused");
      return PeerReply{200, request.path == "/version" ? R"({"etcdserver":"3.7.4"})" : said, ""};
    });
    return ReleaseToTakeOver(config_, cluster_, restored, InAnyCluster(peers), [] { return false; })
        .ok();
  };
  EXPECT_TRUE(may_take_over(nullptr));
  EXPECT_FALSE(may_take_over("true"));
  cluster_.SetDowngrade({true, "3.6.0"}, *batch_);
  EXPECT_FALSE(may_take_over(nullptr));
  EXPECT_TRUE(may_take_over("false"));
  EXPECT_TRUE(may_take_over(nullptr, /*restored=*/true));
}

TEST_F(ClusterReleaseTest, NoRefusalOfTheOthersStopsTheirQuorum) {
  using ::testing::HasSubstr;
  using ::testing::Not;
  Add(3);
  ASSERT_TRUE(SetClusterRelease(fs_, dir_, "").ok());
  // What the members 2 and 3 run; an empty text is one that does not answer.
  const std::pair<std::string, std::string> cases[] = {
      {"3.7.0", "3.7.0"},   {"3.6.12", "3.6.12"}, {"3.8.0", "3.8.0"},  {"3.4.23", "3.4.23"},
      {"3.4.37", "3.4.37"}, {"3.5.16", "3.5.36"}, {"3.5.16", "3.6.4"}, {"3.7.0", ""}};
  for (const auto& releases : cases) {
    SCOPED_TRACE(releases.first + " and " + releases.second);
    ScriptedPeers peers([&releases](auto urls, auto) -> PeerAnswer {
      const std::string& release = urls[0].back() == '2' ? releases.first : releases.second;
      if (release.empty()) return absl::UnavailableError("connection refused");
      return PeerReply{200, R"({"etcdserver":")" + release + R"("})", ""};
    });
    const auto never = [] { return false; };
    const std::string before(
        ReleaseToTakeOver(config_, cluster_, false, InAnyCluster(peers), never).status().message());
    EXPECT_THAT(before, HasSubstr("Nothing was converted. Start etcd on this member again"));
    const std::string after(
        ReleaseToFollow(fs_, config_, cluster_, true, InAnyCluster(peers), never)
            .status()
            .message());
    EXPECT_THAT(after, HasSubstr("If the members of etcd have a quorum, replace this"));
    for (const char* wrong : {"all members of etcd", "--take-over-etcd-data", "backup"}) {
      EXPECT_THAT(before + after, Not(HasSubstr(wrong)));
    }
  }
}

TEST_F(ClusterReleaseTest, OnlyOldVotersThatTheQuorumNeedsStopAStart) {
  cluster_.SetVersion("3.7.0", *batch_);
  for (uint64_t id : {3, 4}) Add(id);
  Add(5, /*is_learner=*/true);
  const char* const old = R"({"etcdserver":"3.7.1","etcdd":"1.4.0"})";
  const char* const etcd = R"({"etcdserver":"3.7.1"})";
  const char* const silent = nullptr;
  // The answers are those of the members 2 to 5.
  const auto start_beside = [this](std::vector<const char*> answers) {
    ScriptedPeers peers([&answers](auto urls, auto) -> PeerAnswer {
      const char* const answer = answers[static_cast<size_t>(urls[0].back() - '2')];
      if (answer == nullptr) return absl::UnavailableError("connection refused");
      return PeerReply{200, answer, ""};
    });
    return ReleaseToTakeOver(config_, cluster_, false, InAnyCluster(peers), [] { return false; })
        .status();
  };
  EXPECT_EQ(start_beside({old, silent, silent, old}), absl::OkStatus());
  EXPECT_EQ(start_beside({etcd, etcd, old, old}), absl::OkStatus());
  for (const auto& refused :
       {start_beside({etcd, old, old, silent}), start_beside({old, old, etcd, silent})}) {
    EXPECT_THAT(std::string(refused.message()), ::testing::HasSubstr("no quorum without them"));
  }
}

TEST_F(ClusterReleaseTest, OldVotersThatStartDuringTheWaitStopATakeOver) {
  Add(3);
  bool has_waited = false;
  ScriptedPeers peers([&has_waited](auto, auto) -> PeerAnswer {
    if (!has_waited) return absl::UnavailableError("connection refused");
    return PeerReply{200, R"({"etcdserver":"3.5.16","etcdd":"1.4.0"})", ""};
  });
  const auto wait_once = [&has_waited] { return !std::exchange(has_waited, true); };
  const auto release = ReleaseToTakeOver(config_, cluster_, false, InAnyCluster(peers), wait_once);
  EXPECT_THAT(std::string(release.status().message()),
              ::testing::HasSubstr("no quorum without them"));
}

TEST_F(ClusterReleaseTest, OldMembersThatOnlyTheFlagsListStopNoStart) {
  config_.name = "a";
  config_.initial_cluster = ParseInitialCluster("a=http://h:1,b=http://h:2,c=http://h:3").value();
  ScriptedPeers peers([](auto, auto) -> PeerAnswer {
    return PeerReply{200, R"({"etcdserver":"3.7.1","etcdd":"1.4.0"})", ""};
  });
  const membership::Cluster without_members(7, 1);
  const auto release =
      ReleaseToTakeOver(config_, without_members, false, InAnyCluster(peers), [] { return false; });
  EXPECT_EQ(release.status(), absl::OkStatus());
}

TEST_F(ClusterReleaseTest, Etcd37StaysNamed) {
  cluster_.SetVersion("3.7.0", *batch_);
  ScriptedPeers nobody(
      [](auto, auto) -> PeerAnswer { return absl::UnavailableError("connection refused"); });
  const auto taken_over = [&](bool restored) {
    return ReleaseToTakeOver(config_, cluster_, restored, InAnyCluster(nobody),
                             [] { return false; })
        .value();
  };
  EXPECT_EQ(taken_over(/*restored=*/true), std::nullopt);
  ASSERT_EQ(taken_over(/*restored=*/false), membership::NewestRelease(membership::kOwnLevel));
  const std::string release = membership::ReleaseText(*taken_over(/*restored=*/false));
  ASSERT_TRUE(SetClusterRelease(fs_, dir_, release).ok());
  EXPECT_EQ(Restart(/*other_is_up=*/false), release);
}

TEST_F(ClusterReleaseTest, TheFileGoesWhenTheClusterHasRisen) {
  cluster_.SetVersion("3.7.0", *batch_);
  EXPECT_EQ(Restart(/*other_is_up=*/true), "own");
  EXPECT_FALSE(fs_.Exists(dir_.EtcdClusterFile()));
}

}  // namespace
}  // namespace etcdd::server
