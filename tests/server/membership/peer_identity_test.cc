#include "server/membership/peer_identity.h"

#include <string>

#include "gtest/gtest.h"

namespace etcdd::membership {
namespace {

using IdState = BootstrapId::State;

// Two members of one history that address each other.
class PeerIdentityTest : public ::testing::Test {
 protected:
  // Both ends must decide alike.
  absl::StatusCode Verdict() const {
    EXPECT_EQ(VerifyPeer(a_, b_).code(), VerifyPeer(b_, a_).code());
    return VerifyPeer(a_, b_).code();
  }
  bool Accepted() const { return Verdict() == absl::StatusCode::kOk; }
  bool Foreign() const { return Verdict() == absl::StatusCode::kFailedPrecondition; }

  static constexpr uint64_t kId = 0x1111111122222222;
  PeerIdentity a_{0xc1, 0xa, 0xb, {IdState::kKnown, kId, 1}, Published::kYes, Published::kYes};
  PeerIdentity b_{0xc1, 0xb, 0xa, {IdState::kKnown, kId, 1}, Published::kYes, Published::kYes};
};

TEST_F(PeerIdentityTest, TheHeaderHasAFixedFormThatLaterReleasesMayExtend) {
  const std::string text = "c1 a b 4 1111111122222222 1 2 2 0";
  EXPECT_EQ(EncodePeerIdentity(a_), text);
  EXPECT_EQ(ParsePeerIdentity(text + " more"), a_);
  for (const char* bad : {"", "c1 a b 4 1 1 2 2", "c1 a b 5 1 1 2 2 0", "c1 a x 4 1 1 2 2 0"}) {
    EXPECT_FALSE(ParsePeerIdentity(bad).has_value()) << bad;
  }
}

TEST_F(PeerIdentityTest, AnEmptyMemberTellsItsConsentAndAnUnknownOneAllowsNothing) {
  const PeerIdentity seeker{.activity = Activity::kSeeksCluster,
                            .empty = {0xd1, 0xf00, Consent::kWithoutIt}};
  const std::string text = "0 0 0 0 0 0 0 0 0 1 0 0 d1 f00 ";
  EXPECT_EQ(EncodePeerIdentity(seeker), text + "3");
  EXPECT_EQ(ParsePeerIdentity(text + "3"), seeker);
  EXPECT_EQ(ParsePeerIdentity(text + "102").value().empty.consent, Consent::kNothing);
}

TEST_F(PeerIdentityTest, PeersOfTwoHistoriesHaveNoCommonId) {
  EXPECT_EQ(CommonBootstrapId({a_.bootstrap, {}, b_.bootstrap}), a_.bootstrap);
  ++b_.bootstrap.value;
  EXPECT_EQ(CommonBootstrapId({a_.bootstrap, b_.bootstrap}).state, IdState::kMissing);
}

TEST_F(PeerIdentityTest, AnotherMemberMayOnlyTellOfARemoval) {
  EXPECT_TRUE(Accepted());
  b_.member_id = 0xc;
  EXPECT_EQ(Verdict(), absl::StatusCode::kUnavailable);
  EXPECT_FALSE(VerifyAnswer(a_, b_, 404).ok());
  EXPECT_TRUE(VerifyAnswer(a_, b_, kHttpRemoved).ok());
}

TEST_F(PeerIdentityTest, EtcdIsKnownByItsClusterAlone) {
  EXPECT_TRUE(VerifyPeer(a_, IdentityInHeaders("", "c1")).ok());
  EXPECT_FALSE(VerifyAnswer(a_, IdentityInHeaders("", "c2"), kHttpRemoved).ok());
  EXPECT_FALSE(VerifyAnswer(a_, IdentityInHeaders("", ""), kHttpRemoved).ok());
}

TEST_F(PeerIdentityTest, OnlyAForcedClusterRemovesMembersOfAnotherHistory) {
  b_.bootstrap.value = kId + 1;
  EXPECT_TRUE(Foreign());
  EXPECT_TRUE(SharesRemovals(a_, b_));
  b_.bootstrap.value = ~kId;
  EXPECT_TRUE(Foreign());
  EXPECT_FALSE(SharesRemovals(a_, b_));
}

TEST_F(PeerIdentityTest, NewDataIsRefusedOfAMemberThatHasServedUnlessItIsTheFounder) {
  b_.bootstrap = {IdState::kFounding, 5, 1};
  EXPECT_TRUE(Foreign());
  b_.bootstrap.value = kId;
  EXPECT_TRUE(Accepted());
}

TEST_F(PeerIdentityTest, ALateFounderMustBeginAtTheSameRevision) {
  a_.to_published = Published::kNo;
  b_.bootstrap = {IdState::kFounding, 5, 1};
  EXPECT_TRUE(Accepted());
  b_.bootstrap.first_revision = 2;
  EXPECT_TRUE(Foreign());
}

TEST_F(PeerIdentityTest, UpgradedDataIsRefusedWhereItHasNeverServed) {
  b_.bootstrap = {IdState::kMissing};
  EXPECT_TRUE(Accepted());
  a_.to_published = Published::kUnknown;
  EXPECT_TRUE(Accepted());
  a_.to_published = Published::kNo;
  EXPECT_TRUE(Foreign());
}

TEST_F(PeerIdentityTest, UpgradedDataIsRefusedWhereNoOlderProgramHasRun) {
  b_.bootstrap = {.state = IdState::kMissing, .upgraded = true};
  EXPECT_TRUE(Foreign());
  a_.bootstrap.first_revision = 0;
  EXPECT_TRUE(Accepted());
}

TEST_F(PeerIdentityTest, TheFoundingIdIsFoundOnlyAfterItsTag) {
  EXPECT_EQ(FoundingIdIn("request" + FoundingIdField(7)), 7);
  EXPECT_FALSE(FoundingIdIn("http://0123456789abcdef").has_value());
  EXPECT_FALSE(FoundingIdIn("").has_value());
}

}  // namespace
}  // namespace etcdd::membership
