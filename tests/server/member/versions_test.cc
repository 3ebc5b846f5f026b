// The cluster's version, decided and changed by a leader of three; the test plays the other two.

#include "server/member/cluster/versions.h"

#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "gtest/gtest.h"
#include "proto/membership.pb.h"
#include "server/base/api_error.h"
#include "tests/server/member/fake_peers.h"
#include "tests/server/member/part_fixture.h"

namespace etcdd::server {
namespace {

using apply::RequestKind;
using base::ErrorId;

std::string Says(std::string_view release, bool is_etcdd = true) {
  return absl::StrCat(R"({"etcdserver":")", std::string(release), R"(","etcdcluster":"3.7.0")",
                      is_etcdd ? R"(,"etcdd":"1"})" : "}");
}

class VersionsTest : public PartTest {
 protected:
  VersionsTest() { network_ = {nullptr, &peers_}; }
  void Answer(std::string_view second, std::string_view third) {
    peers_.answers = {{"http://h2:2380", std::string(second)},
                      {"http://h3:2380", std::string(third)}};
  }
  // What the leader proposes after a round of questions; "" when it has nothing to say.
  std::string Decide() {
    versions_.Ask();
    clock_.RunReady();
    if (core_.proposals.empty()) return "";
    FakeCore::Proposal proposal = core_.Take();
    EXPECT_EQ(proposal.kind, RequestKind::kClusterVersionSet);
    membershippb::ClusterVersionSetRequest request;
    EXPECT_TRUE(request.ParseFromString(proposal.body));
    cluster_.SetVersion(request.ver(), *batch_);
    proposal.done(absl::OkStatus(), {});
    return request.ver();
  }

  FakePeers peers_{&strand_};
  Versions versions_{{&strand_, &cluster_, &network_, &core_}, std::nullopt};
};

TEST_F(VersionsTest, TheLowestOfAllMembersCounts) {
  Answer(Says("3.6.14"), Says("3.7.1"));
  EXPECT_EQ(Decide(), "3.6.0");
  EXPECT_EQ(Decide(), "");
  Answer(Says("3.7.1"), Says("3.7.1"));
  EXPECT_EQ(Decide(), "3.7.0");
}

TEST_F(VersionsTest, NothingIsRaisedWhileAMemberDoesNotAnswer) {
  cluster_.SetVersion("3.6.0", *batch_);
  peers_.answers = {{"http://h2:2380", Says("3.7.1")}};
  EXPECT_EQ(Decide(), "");
}

TEST_F(VersionsTest, AMemberThatIsTooOldIsReportedOnce) {
  const auto log_beside = [this](const char* version) {
    Answer(
        Says("3.7.1", /*is_etcdd=*/false),
        absl::StrCat(R"({"etcdserver":"3.7.1","etcdcluster":"3.7.0","etcdd":")", version, "\"}"));
    ::testing::internal::CaptureStderr();
    Decide();
    return ::testing::internal::GetCapturedStderr();
  };
  EXPECT_EQ(log_beside("1.5.0").find("too old"), std::string::npos);
  EXPECT_NE(log_beside("1.4.0").find("member 3 runs etcdd 1.4, which is too old"),
            std::string::npos);
  EXPECT_EQ(log_beside("1.4.0").find("too old"), std::string::npos);
}

TEST_F(VersionsTest, AMemberBelowTheFeatureLevelIsReported) {
  cluster_.SetVersion("3.7.0", *batch_);
  cluster_.RaiseFeatureLevel(3, *batch_);
  const auto warns_beside = [this](int level_max) {
    Answer(R"({"etcdserver":"3.7.1","etcdd":"1.5.0","etcdd-feature-level-max":3})",
           absl::StrCat(R"({"etcdserver":"3.7.1","etcdd":"1.5.0","etcdd-feature-level-max":)",
                        level_max, "}"));
    ::testing::internal::CaptureStderr();
    Decide();
    return ::testing::internal::GetCapturedStderr().find(
               "too old for the cluster's feature level") != std::string::npos;
  };
  EXPECT_FALSE(warns_beside(3));
  EXPECT_TRUE(warns_beside(2));
}

TEST_F(VersionsTest, OnlyALeaderAsksEveryFourSeconds) {
  core_.leads = false;
  versions_.Start();
  clock_.AdvanceBy(absl::Seconds(9));
  EXPECT_TRUE(peers_.requests.empty());
  core_.leads = true;
  clock_.AdvanceBy(absl::Seconds(8));
  EXPECT_EQ(peers_.requests.size(), 4u);
  versions_.Stop();
  clock_.AdvanceBy(absl::Seconds(8));
  EXPECT_EQ(peers_.requests.size(), 4u);
}

TEST_F(VersionsTest, AFollowerLearnsWhoRunsEtcdOnceForEachConnection) {
  core_.leads = false;
  network_.transport = &transport_;
  Answer(Says("3.7.1"), Says("3.7.4", /*is_etcdd=*/false));
  versions_.Start();
  clock_.AdvanceBy(absl::Seconds(20));
  EXPECT_TRUE(versions_.beside_etcd());
  EXPECT_EQ(peers_.requests.size(), 2u);

  peers_.answers.clear();
  transport_.active_since = absl::Seconds(20);
  clock_.AdvanceBy(absl::Seconds(20));
  EXPECT_TRUE(versions_.beside_etcd()) << "a silent member may come back as it was";
  Answer(Says("3.7.1"), Says("3.7.1"));
  clock_.AdvanceBy(absl::Seconds(20));
  EXPECT_FALSE(versions_.beside_etcd());
  EXPECT_TRUE(core_.proposals.empty());
}

TEST_F(VersionsTest, ADowngradeIsOverOnceAllRunItsTarget) {
  cluster_.SetVersion("3.7.0", *batch_);
  absl::StatusOr<std::string> enabled;
  versions_.EnableDowngrade("3.5", [&](auto version) { enabled = std::move(version); });
  EXPECT_TRUE(base::IsApiError(enabled.status(), ErrorId::kInvalidDowngradeTargetVersion));
  EXPECT_TRUE(core_.proposals.empty());

  versions_.EnableDowngrade("3.6", [&](auto version) { enabled = std::move(version); });
  clock_.RunReady();
  FakeCore::Proposal proposal = core_.Take();
  EXPECT_EQ(proposal.kind, RequestKind::kDowngradeInfoSet);
  cluster_.SetDowngrade({true, "3.6.0"}, *batch_);
  proposal.done(absl::OkStatus(), {});
  EXPECT_EQ(enabled.value_or(""), "3.7");
  Answer(Says("3.6.14"), Says("3.6.14"));
  EXPECT_EQ(Decide(), "3.6.0");
}

TEST_F(VersionsTest, NoDowngradeBesideEtcd) {
  cluster_.SetVersion("3.7.0", *batch_);
  Answer(Says("3.7.1"), Says("3.7.4", /*is_etcdd=*/false));
  absl::StatusOr<std::string> enabled;
  versions_.EnableDowngrade("3.6", [&](auto version) { enabled = std::move(version); });
  clock_.RunReady();
  EXPECT_TRUE(absl::IsFailedPrecondition(enabled.status())) << enabled.status();
  EXPECT_TRUE(core_.proposals.empty());
}

TEST_F(VersionsTest, MembersOfAnotherLineOfPatchesAreNoticed) {
  cluster_.SetVersion("3.5.0", *batch_);
  Versions versions({&strand_, &cluster_, &network_, &core_},
                    membership::Release{membership::kEtcd35, 16});
  const auto differs = [&](const char* release, bool is_etcdd) {
    Answer(Says("3.5.16"), Says(release, is_etcdd));
    versions.Ask();
    clock_.RunReady();
    return versions.beside_other_rules();
  };
  EXPECT_TRUE(differs("3.5.36", false));
  EXPECT_FALSE(differs("3.5.27", false));
  EXPECT_TRUE(differs("3.5.30", false));
  EXPECT_FALSE(differs("3.7.1", true)) << "it has applied the finish first";
  EXPECT_TRUE(differs("3.5.36", true));
}

TEST_F(VersionsTest, ACancelSucceedsWhenThereIsNothingToCancel) {
  cluster_.SetVersion("3.7.0", *batch_);
  absl::StatusOr<std::string> answer;
  versions_.CancelDowngrade([&](auto version) { answer = std::move(version); });
  core_.Take().done(absl::UnknownError("no downgrade"), {});
  EXPECT_EQ(answer.value_or(""), "3.7");
}

TEST_F(VersionsTest, AnOlderLevelIsLeftOnceNobodyRunsEtcd) {
  cluster_.SetVersion("3.6.0", *batch_);
  Versions versions({&strand_, &cluster_, &network_, &core_},
                    membership::NewestRelease(membership::kEtcd36));
  absl::Status left = absl::UnknownError("not answered");
  const auto leave = [&] {
    versions.LeaveOldLevel([&](absl::Status status, const base::Reply&) { left = status; });
    clock_.RunReady();
  };
  core_.leads = false;
  leave();
  EXPECT_TRUE(base::IsApiError(left, ErrorId::kNotLeader)) << left;
  core_.leads = true;
  Answer(Says("3.6.14"), Says("3.6.14", /*is_etcdd=*/false));
  leave();
  EXPECT_EQ(left.message(), "member 3 (m3) runs etcd 3.6.14: all members must run etcdd");
  Answer(Says("3.6.14"), Says("3.6.14"));
  leave();
  FakeCore::Proposal proposal = core_.Take();
  EXPECT_EQ(proposal.proposer, Proposer::kLeaderOnly);
  proposal.done(absl::OkStatus(), {});
  EXPECT_TRUE(left.ok()) << left;
}

class FeatureLevelTest : public VersionsTest {
 protected:
  static constexpr char kCurrent[] =
      R"({"etcdserver":"3.7.1","etcdcluster":"3.7.0","etcdd":"1","etcdd-feature-level-max":1})";

  FeatureLevelTest() {
    cluster_.SetVersion("3.7.0", *batch_);
    Answer(kCurrent, kCurrent);
  }
  // The reason, behind what all refusals begin with.
  std::string Refusal() {
    clock_.RunReady();
    EXPECT_TRUE(core_.proposals.empty());
    EXPECT_TRUE(absl::IsFailedPrecondition(answer_)) << answer_;
    return std::string(
        absl::StripPrefix(answer_.message(), "etcdserver: this needs feature level 1, but "));
  }
};

TEST_F(FeatureLevelTest, ItRisesOnlyWhenAskedFor) {
  EXPECT_EQ(Decide(), "");
  core_.leads = false;
  versions_.Require(1, Record());
  clock_.RunReady();
  FakeCore::Proposal proposal = core_.Take();
  membershippb::ClusterVersionSetRequest request;
  ASSERT_TRUE(request.ParseFromString(proposal.body));
  EXPECT_EQ(request.ver(), "1000.1.0+etcdd-feature-level");
  EXPECT_FALSE(answer_.ok());
  cluster_.RaiseFeatureLevel(1, *batch_);
  proposal.done(absl::OkStatus(), {});
  EXPECT_TRUE(answer_.ok()) << answer_;

  peers_.answers.clear();
  versions_.Require(1, Record());
  EXPECT_TRUE(answer_.ok()) << "nobody is asked again";
}

TEST_F(FeatureLevelTest, ARefusalNamesTheMember) {
  Answer(kCurrent, Says("3.7.4", /*is_etcdd=*/false));
  versions_.Require(1, Record());
  EXPECT_EQ(Refusal(), "member 3 (m3) runs etcd 3.7.4; all members must run etcdd");
  Answer(Says("3.7.1"), kCurrent);
  versions_.Require(1, Record());
  EXPECT_EQ(Refusal(), "member 2 (m2) runs an older etcdd; upgrade it");
  Answer(kCurrent, kCurrent);
  AddMember(4, /*is_learner=*/true);
  versions_.Require(1, Record());
  EXPECT_EQ(Refusal(), "member 4 (m4) does not answer; start it or remove it");
}

TEST_F(FeatureLevelTest, AMemberThatIsAddedDuringTheQuestionsCounts) {
  versions_.Require(1, Record());
  AddMember(4, /*is_learner=*/true);
  EXPECT_EQ(Refusal(), "member 4 (m4) was just added; try again");
}

TEST_F(FeatureLevelTest, AChangeFromEtcdMustBeFinishedFirst) {
  cluster_.SetVersion("3.6.0", *batch_);
  Versions versions({&strand_, &cluster_, &network_, &core_},
                    membership::NewestRelease(membership::kEtcd36));
  versions.Require(1, Record());
  EXPECT_EQ(Refusal(),
            "members of etcd 3.6 may still come back; run etcddutl migrate-cluster --finish first");
}

TEST_F(FeatureLevelTest, AStopDuringTheQuestionsIsAnswered) {
  versions_.Require(1, Record());
  core_.is_stopped = true;
  core_.read_status = base::ApiError(ErrorId::kStopped);
  clock_.RunReady();
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kStopped)) << answer_;
}

TEST_F(FeatureLevelTest, OthersSupportWhatTheyLastSaid) {
  EXPECT_FALSE(versions_.OthersSupport(1));
  Decide();
  EXPECT_TRUE(versions_.OthersSupport(1));
  Answer(kCurrent, Says("3.7.1"));
  Decide();
  EXPECT_FALSE(versions_.OthersSupport(1));
}

}  // namespace
}  // namespace etcdd::server
