#include "server/membership/meeting.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

namespace etcdd::membership {
namespace {

using enum Origin;
using enum Verdict;
using ::testing::HasSubstr;

bool WasChosen(const MeetingSide& side) { return OriginOf(side.history) >= kRestored; }

std::vector<MeetingSide> AllSides() {
  std::vector<MeetingSide> sides;
  for (const Origin origin : {kUnknown, kCreatedEmpty, kRestored, kFailedOver, kForced}) {
    for (const uint64_t first_revision : {0U, 1U, 50U, 90U}) {
      for (unsigned bits = 0; bits < 16; ++bits) {
        sides.push_back({.history = {.first_revision = first_revision, .origin = origin},
                         .has_served = (bits & 1U) != 0,
                         .has_writes = (bits & 2U) != 0,
                         .has_quorum = (bits & 4U) != 0,
                         .knows_other = (bits & 8U) != 0});
      }
    }
  }
  return sides;
}

// The promise that the verdicts of the two sides break; empty: none.
const char* Broken(const MeetingSide& own, const MeetingSide& other, bool expects_other) {
  const Verdict verdict = DecideMeeting({Kinship::kSameMembers, own, other, expects_other});
  const Verdict its = DecideMeeting({Kinship::kSameMembers, other, own, expects_other});
  const bool is_forgetful = own.history.origin == kCreatedEmpty && other.knows_other &&
                            !own.knows_other && (other.has_writes || !own.has_writes);
  if (is_forgetful != (verdict == kYield)) return "it yields by another rule than the records";
  if (verdict == kYield && its > kWaitAtStart) return "both sides stop";
  if (WasChosen(own) && verdict > kWaitAtStart) return "a restore or a failover stops serving";
  if (WasChosen(own) && own.has_served && !WasChosen(other) && verdict != kServe) {
    return "a restore or a failover waits for members from before it";
  }
  if (DecideMeeting({Kinship::kStranger, own, other, expects_other}) != kServe) {
    return "a stranger stops it";
  }
  if (DecideMeeting({Kinship::kSamePast, own, other, expects_other}) > kWaitAtStart) {
    return "a rehearsed failover stops the cluster that serves";
  }
  return "";
}

TEST(MeetingTest, AnUnlistedSenderStopsAMemberWithWritesOnlyIfItLeads) {
  for (const Origin chosen : {kRestored, kFailedOver, kForced}) {
    const MeetingSide own{.history = {.origin = chosen}};
    EXPECT_EQ(DecideOnUnlistedSender(own, {.leads = true}), kServe);
    EXPECT_EQ(DecideOnUnlistedSender(own, {.has_own_history = true}), kServe);
    EXPECT_EQ(DecideOnUnlistedSender(own, {.leads = true, .has_own_history = true}), kYield);
  }
  for (const Origin origin : {kUnknown, kCreatedEmpty}) {
    const MeetingSide own{.history = {.origin = origin}};
    EXPECT_EQ(DecideOnUnlistedSender(own, {.leads = true}), kYield);
    EXPECT_EQ(DecideOnUnlistedSender(own, {.leads = false}), kServe);
  }
  const MeetingSide empty{.history = {.origin = kCreatedEmpty}, .has_writes = false};
  EXPECT_EQ(DecideOnUnlistedSender(empty, {.leads = false}), kYield);
}

TEST(MeetingTest, AllPairsKeepThePromises) {
  const std::vector<MeetingSide> sides = AllSides();
  for (size_t own = 0; own < sides.size(); ++own) {
    for (size_t other = 0; other < sides.size(); ++other) {
      for (const bool expects_other : {false, true}) {
        ASSERT_STREQ(Broken(sides[own], sides[other], expects_other), "") << own << " " << other;
      }
    }
  }
}

TEST(MeetingTest, ARestoreOutlastsAClusterThatWasRestoredEarlier) {
  Meeting meeting{Kinship::kSameMembers,
                  {.history = {.first_revision = 90, .origin = kRestored}},
                  {.history = {.first_revision = 50, .origin = kRestored}, .knows_other = true}};
  EXPECT_EQ(DecideMeeting(meeting), kServe);
  meeting.other.history.first_revision = 90;
  EXPECT_EQ(DecideMeeting(meeting), kServe);
  meeting.own.history.first_revision = 50;
  EXPECT_EQ(DecideMeeting(meeting), kWaitAtStart);
}

// The first member of a grown cluster has started empty, and the second one dials it.
class DialTest : public ::testing::Test {
 protected:
  Verdict Decide() const { return DecideMeeting(MeetingOf(own_, other_, local_)); }

  PeerIdentity own_{
      .cluster_id = 7,
      .member_id = 1,
      .to = 2,
      .bootstrap = {BootstrapId::State::kKnown, 10ULL << 32, 1, false, kCreatedEmpty, 60},
      .published = Published::kYes,
      .revision = 3,
      .name_tag = NameTag("a"),
      .token_tag = TokenTag("shop"),
      .urls_tag = UrlsTag({"http://a:2380", "http://a:2381"})};
  PeerIdentity other_{.cluster_id = 7,
                      .member_id = 2,
                      .to = 1,
                      .bootstrap = {BootstrapId::State::kKnown, 20ULL << 32, 1},
                      .published = Published::kYes,
                      .to_published = Published::kYes,
                      .revision = 12,
                      .name_tag = NameTag("b"),
                      .to_name_tag = NameTag("a"),
                      .token_tag = TokenTag("shop"),
                      .urls_tag = UrlsTag({"http://b:2380"}),
                      .to_urls_tag = UrlsTag({"http://a:2381", "http://a:2380"})};
  LocalFacts local_{.is_alone = true};
};

TEST_F(DialTest, TheSameClusterIdNeedsTheMembersIdOrName) {
  other_.to = 9;
  EXPECT_EQ(Decide(), kYield);
  other_.to_name_tag = NameTag("c");
  EXPECT_EQ(Decide(), kServe);
  EXPECT_EQ(MeetingOf(own_, other_, local_).kinship, Kinship::kSameNames);
  other_.to = 1;
  EXPECT_EQ(Decide(), kYield);
}

TEST_F(DialTest, AnotherClusterIdNeedsTheNameAndTheToken) {
  other_.cluster_id = 8;
  other_.to = 9;
  EXPECT_EQ(Decide(), kYield);
  other_.token_tag = TokenTag("bank");
  EXPECT_EQ(Decide(), kServe);
  other_.token_tag = own_.token_tag;
  other_.to_name_tag = NameTag("c");
  EXPECT_EQ(Decide(), kServe);
}

TEST_F(DialTest, ANameAndATokenNeedOneCommonPeerUrl) {
  other_.cluster_id = 8;
  other_.to = 9;
  own_.urls_tag = UrlsTag({"http://elsewhere:2380"});
  EXPECT_EQ(Decide(), kServe);
  EXPECT_EQ(MeetingOf(own_, other_, local_).kinship, Kinship::kSameNames);
  own_.urls_tag = UrlsTag({"http://a:2380", "http://elsewhere:2380"});
  EXPECT_EQ(Decide(), kYield);
}

TEST_F(DialTest, AForgottenMachineStopsNoClusterOfSeveralThatDoesNotListIt) {
  local_.is_alone = false;
  EXPECT_EQ(Decide(), kServe);
  EXPECT_EQ(MeetingOf(own_, other_, local_).kinship, Kinship::kSameNames);
  local_.lists_other = true;
  EXPECT_EQ(Decide(), kYield);
}

TEST_F(DialTest, ARestoredPeerKnowsItsListedMembersOnceItHasServed) {
  other_.to_published = Published::kNo;
  EXPECT_EQ(Decide(), kServe);
  other_.bootstrap.origin = kRestored;
  EXPECT_EQ(Decide(), kYield);
  other_.published = Published::kNo;
  EXPECT_EQ(Decide(), kServe);
}

TEST_F(DialTest, ADiskThatReturnsDoesNotYieldToAYoungerCluster) {
  EXPECT_EQ(Decide(), kYield);
  other_.bootstrap.began_at_seconds = 90;
  other_.bootstrap.origin = kForced;
  EXPECT_EQ(Decide(), kYield);
  other_.bootstrap.origin = kCreatedEmpty;
  own_.revision = 20;
  EXPECT_EQ(Decide(), kServe);
  own_.data = DataStatus::kUnused;  // nothing is at stake, and its clock may have been wrong
  EXPECT_EQ(Decide(), kYield);
}

TEST_F(DialTest, AClockThatIsBehindSparesNoEmptiedMember) {
  other_.bootstrap.began_at_seconds = 90;
  own_.revision = 2;
  other_.revision = 11;
  EXPECT_EQ(Decide(), kYield);
}

TEST_F(DialTest, AnUpgradeStopsNoClusterOfAnOlderRelease) {
  own_.bootstrap.origin = kUnknown;
  EXPECT_EQ(Decide(), kServe);
}

TEST_F(DialTest, TheHeaderCarriesAllThatDecides) {
  EXPECT_EQ(ParsePeerIdentity(EncodePeerIdentity(own_)), own_);
  EXPECT_EQ(ParsePeerIdentity(EncodePeerIdentity(other_)), other_);
}

TEST_F(DialTest, TheTextHasBothRevisionsAndAges) {
  const std::string text = DescribeSides(MeetingOf(own_, other_, local_));
  EXPECT_THAT(text, HasSubstr("created empty at 1970-01-01T00:01:00Z and has revision 3,"));
  EXPECT_THAT(text, HasSubstr("created empty at an unknown time and has revision 12"));
}

}  // namespace
}  // namespace etcdd::membership
