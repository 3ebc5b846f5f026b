// A peer URL that leads to something else than the intended member.

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "server/transport/http_peer_client.h"
#include "tests/server/transport/transport_fixture.h"

namespace etcdd::transport {
namespace {

// The test plays the server at the URL of member 2.
class WrongPeerTest : public ::testing::Test {
 protected:
  WrongPeerTest() {
    played_.handler = [this](const std::shared_ptr<net::Http1Exchange>& exchange) {
      const std::string& target = exchange->request().target;
      ++asked_[target];
      connections_.insert(exchange->request().remote);
      exchange->Respond(pages_.contains(target) ? pages_[target] : other_pages_);
    };
  }

  absl::StatusOr<server::PeerReply> AskMemberTwo(const std::string& url) {
    std::optional<absl::StatusOr<server::PeerReply>> result;
    client_.Ask({url}, {"POST", "/leases", "", "", {}, true, kClusterId, 2}, absl::Seconds(15),
                [&](absl::StatusOr<server::PeerReply> reply) { result = std::move(reply); });
    EXPECT_TRUE(net_.Await([&] { return result.has_value(); }));
    return result.value_or(absl::UnknownError("no result"));
  }
  bool IsAnswered() { return AskMemberTwo(played_.url()).ok(); }

  std::map<std::string, net::Http1Response> pages_;
  net::Http1Response other_pages_{404, "", {}, "lease not found"};
  std::map<std::string, int> asked_;
  std::set<std::string> connections_;
  Network net_;
  Member& played_ = net_.Add(9);
  HttpPeerClient client_{&net_.dialer};
};

TEST_F(WrongPeerTest, OnlyTheIntendedMemberAnswers) {
  EXPECT_TRUE(AskMemberTwo(net_.Add(2).url()).ok());
  EXPECT_TRUE(absl::IsUnavailable(AskMemberTwo(net_.Add(3).url()).status()));
  EXPECT_TRUE(absl::IsFailedPrecondition(AskMemberTwo(net_.Add(2, 0xc2).url()).status()));
}

TEST_F(WrongPeerTest, TheConnectionToAWebServerIsNotUsedAgain) {
  for (const int status : {200, 400, 404, 410}) {
    other_pages_.status = status;
    EXPECT_FALSE(IsAnswered()) << status;
  }
  EXPECT_EQ(connections_.size(), 4);
}

TEST_F(WrongPeerTest, AnOlderReleaseIsAskedWhoItIsOncePerConnection) {
  pages_["/etcdd/identity"] = {200, "", {}, "member 3 of cluster c1"};
  EXPECT_FALSE(IsAnswered());
  pages_["/etcdd/identity"].body = "member 2 of cluster c1";
  EXPECT_TRUE(IsAnswered());
  EXPECT_EQ(AskMemberTwo(played_.url()).value_or(server::PeerReply()).body, "lease not found");
  EXPECT_EQ(asked_["/etcdd/identity"], 2);
}

TEST_F(WrongPeerTest, EtcdIsAskedForItsClusterAndLeftAfterARefusal) {
  pages_["/members"] = {200, "", {{"X-Etcd-Cluster-ID", "c2"}}, "[]"};
  EXPECT_FALSE(IsAnswered());
  pages_["/members"].headers = {{"X-Etcd-Cluster-ID", "c1"}};
  EXPECT_TRUE(IsAnswered());
  pages_["/leases"] = {400, "", {}, "not a primary lessor"};
  EXPECT_TRUE(IsAnswered());
  EXPECT_EQ(connections_.size(), 2);
  EXPECT_TRUE(IsAnswered());
  EXPECT_EQ(connections_.size(), 3);
}

TEST_F(WrongPeerTest, AWebServerRemovesNobodyAndConfirmsNothing) {
  Member& member = net_.Add(1);
  member.transport->AddPeer(2, {played_.url()});
  for (const int status : {200, 403, 410}) {
    SCOPED_TRACE(status);
    other_pages_.status = status;
    asked_.clear();
    member.events.sent.clear();
    member.events.unreachable.clear();
    member.transport->Send(Heartbeat(1, 2, 5));
    member.transport->SendSnapshot(SnapshotMessage(1, 2, 9), std::make_unique<PatternSource>(10));
    ASSERT_TRUE(net_.Await([&] {
      return asked_["/raft/stream/message/1"] >= 2 && !member.events.sent.empty() &&
             member.events.unreachable.contains(2);
    }));
    EXPECT_FALSE(member.events.sent[0].second);
    EXPECT_FALSE(member.transport->ActiveSince(2).has_value());
    EXPECT_EQ(member.events.removed_by_others, 0);
  }
}

}  // namespace
}  // namespace etcdd::transport
