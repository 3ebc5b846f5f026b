#include "server/start/peer_survey.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/server/start/scripted_peers.h"

namespace etcdd::server {
namespace {

class SurveyorTest : public ::testing::Test {
 protected:
  void AskMembers() {
    surveyor_.AskMembers(&peer_, nullptr);
    questions_.WaitForAll();
  }
  void AskQuorum() {
    surveyor_.AskQuorum(&peer_, nullptr);
    questions_.WaitForAll();
  }

  PeerAnswer members_ =
      PeerReply{200, R"([{"id":1,"peerURLs":["http://a:1"]}])", "", {.cluster_id = 7}};
  PeerAnswer quorum_ = PeerReply{200, "false", ""};
  std::vector<uint64_t> named_clusters_;
  ScriptedPeers network_{[this](const std::vector<std::string>&, const PeerRequest& request) {
    named_clusters_.push_back(request.cluster_id);
    return request.path == "/members" ? members_ : quorum_;
  }};
  PeerQuestions questions_{InAnyCluster(network_)};
  Surveyor surveyor_{&questions_, absl::Seconds(1)};
  SurveyedPeer peer_{"a", {"http://a:1"}};
};

TEST_F(SurveyorTest, OnlyAListThatWasAskedForAfterTheProofIsCurrent) {
  surveyor_.AskQuorum(&peer_, nullptr);
  AskMembers();
  EXPECT_TRUE(peer_.has_quorum);
  EXPECT_FALSE(peer_.is_current);
  AskMembers();
  EXPECT_TRUE(peer_.is_current);
}

TEST_F(SurveyorTest, LaterQuestionsAreForTheClusterThatThePeerHasListed) {
  AskMembers();
  AskQuorum();
  members_ = absl::FailedPreconditionError("another cluster");
  AskMembers();
  EXPECT_EQ(named_clusters_, (std::vector<uint64_t>{0, 7, 7}));
  EXPECT_TRUE(peer_.is_stranger);
  EXPECT_TRUE(peer_.members.empty());
  EXPECT_FALSE(peer_.is_current);
}

TEST_F(SurveyorTest, ThePageOfAWebServerProvesNoQuorum) {
  quorum_ = PeerReply{200, "<html>", ""};
  AskQuorum();
  EXPECT_FALSE(peer_.has_quorum);
}

}  // namespace
}  // namespace etcdd::server
