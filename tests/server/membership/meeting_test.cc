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

std::vector<MeetingSide> AllSides(uint64_t history) {
  std::vector<MeetingSide> sides;
  for (const Origin origin : {kUnknown, kCreatedEmpty, kRestored, kFailedOver, kForced}) {
    for (const uint64_t first_revision : {0U, 1U, 50U}) {
      for (unsigned bits = 0; bits < 32; ++bits) {
        sides.push_back({.history = {BootstrapId::State::kKnown, history, first_revision, false,
                                     origin, /*began_at_seconds=*/bits},
                         .revision = bits,
                         .has_served = (bits & 1U) != 0,
                         .has_writes = (bits & 2U) != 0,
                         .has_quorum = (bits & 4U) != 0,
                         .leads = (bits & 8U) != 0,
                         .knows_other = (bits & 16U) != 0});
      }
    }
  }
  return sides;
}

// The promise of the manual that the verdict breaks; empty: none.
const char* Broken(const Meeting& meeting) {
  const Verdict verdict = DecideMeeting(meeting);
  const MeetingSide& own = meeting.own;
  const MeetingSide& other = meeting.other;
  if (verdict == kWaitAtStart && !meeting.expects_other && !meeting.has_same_past) {
    return "a member waits for a cluster that it does not list";
  }
  if (meeting.is_overruled && !meeting.has_same_past && verdict != kServe) {
    return "--serve-bootstrap-id does not make it serve";
  }
  if (WasChosen(own) && own.has_served && !WasChosen(other) && !meeting.has_same_past &&
      verdict != kServe) {
    return "a restore or a failover waits for members from before it";
  }
  if (WasChosen(own) || meeting.has_same_past || meeting.is_overruled || !other.knows_other) {
    return verdict == kYield ? "it stops for a stranger, or against a person's choice" : "";
  }
  const bool is_led =
      other.leads && meeting.has_same_cluster_id && !(own.has_writes && own.knows_other);
  const bool is_new = own.history.origin == kCreatedEmpty && !own.has_writes;
  const bool must_stop = is_led || (is_new && meeting.has_place_for_other);
  return must_stop == (verdict == kYield) ? "" : "it stops by another rule than the manual's";
}

TEST(MeetingTest, AllPairsKeepThePromises) {
  const std::vector<MeetingSide> others = AllSides(/*history=*/2);
  for (const MeetingSide& own : AllSides(/*history=*/1)) {
    for (const MeetingSide& other : others) {
      for (unsigned bits = 0; bits < 32; ++bits) {
        const char* const broken = Broken({own, other, (bits & 1U) != 0, (bits & 2U) != 0,
                                           (bits & 4U) != 0, (bits & 8U) != 0, (bits & 16U) != 0});
        if (*broken != 0) FAIL() << broken << ": " << own.revision << " " << other.revision;
      }
    }
  }
}

TEST(MeetingTest, AnOlderDiskOfARestoreOrAFailoverStopsForItsOwnLeader) {
  for (const Origin chosen : {kRestored, kFailedOver, kForced}) {
    const BootstrapId history{.state = BootstrapId::State::kKnown, .value = 7, .origin = chosen};
    Meeting meeting{.own = {.history = history},
                    .other = {.history = history, .knows_other = true},
                    .has_same_cluster_id = true};
    EXPECT_EQ(DecideMeeting(meeting), kServe);
    meeting.other.leads = true;
    EXPECT_EQ(DecideMeeting(meeting), kYield);
    meeting.is_overruled = true;
    EXPECT_EQ(DecideMeeting(meeting), kYield);
  }
}

TEST(MeetingTest, ARestoreOutlastsAClusterThatWasRestoredEarlier) {
  Meeting meeting{
      .own = {.history = {.first_revision = 90, .origin = kRestored}},
      .other = {.history = {.first_revision = 50, .origin = kRestored}, .knows_other = true},
      .expects_other = true};
  EXPECT_EQ(DecideMeeting(meeting), kServe);
  meeting.other.history.first_revision = 90;
  EXPECT_EQ(DecideMeeting(meeting), kServe);
  meeting.own.history.first_revision = 50;
  EXPECT_EQ(DecideMeeting(meeting), kWaitAtStart);
}

// The first member of a grown cluster has started empty, and the second one dials it.
class DialTest : public ::testing::Test {
 protected:
  Verdict Decide() const {
    Meeting meeting = MeetingOf(own_, other_);
    meeting.has_place_for_other = has_place_;
    return DecideMeeting(meeting);
  }

  PeerIdentity own_{
      .cluster_id = 7,
      .member_id = 1,
      .to = 2,
      .bootstrap = {BootstrapId::State::kKnown, 10ULL << 32, 1, false, kCreatedEmpty, 60},
      .published = Published::kYes,
      .revision = 1,
      .data = DataStatus::kUnused,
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
  bool has_place_ = true;
};

TEST_F(DialTest, TheSameClusterIdNeedsTheMembersIdOrName) {
  other_.to = 9;
  EXPECT_EQ(Decide(), kYield);
  other_.to_name_tag = NameTag("c");
  EXPECT_EQ(Decide(), kServe);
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
  own_.urls_tag = UrlsTag({"http://a:2380", "http://elsewhere:2380"});
  EXPECT_EQ(Decide(), kYield);
}

TEST_F(DialTest, AForgottenMachineStopsNoClusterOfSeveralThatDoesNotListIt) {
  has_place_ = false;
  EXPECT_EQ(Decide(), kServe);
  has_place_ = true;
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

TEST_F(DialTest, AClusterWithWritesStopsOnlyForALeaderOfItsClusterIdThatListsIt) {
  own_.data = DataStatus::kUntold;
  EXPECT_EQ(Decide(), kServe);
  other_.leads = true;
  EXPECT_EQ(Decide(), kYield);
  other_.cluster_id = 8;
  EXPECT_EQ(Decide(), kServe);
  other_.cluster_id = 7;
  other_.to = 0;  // the survivor of a failover has removed it
  EXPECT_EQ(Decide(), kServe);
}

TEST_F(DialTest, AFounderHasNoWrites) {
  own_.data = DataStatus::kUntold;
  own_.bootstrap.state = BootstrapId::State::kFounding;
  EXPECT_EQ(Decide(), kYield);
}

TEST_F(DialTest, TheLeaderOfAClusterThatBeganEmptyStopsNoMemberWithTheData) {
  own_.data = DataStatus::kUntold;
  other_.leads = true;
  other_.to_published = Published::kNo;
  EXPECT_EQ(Decide(), kServe);
}

TEST_F(DialTest, AnUpgradeStopsNoClusterOfAnOlderRelease) {
  own_.bootstrap.origin = kUnknown;
  EXPECT_EQ(Decide(), kServe);
}

TEST_F(DialTest, TheHeaderCarriesAllThatDecides) {
  other_.leads = true;
  EXPECT_EQ(ParsePeerIdentity(EncodePeerIdentity(own_)), own_);
  EXPECT_EQ(ParsePeerIdentity(EncodePeerIdentity(other_)), other_);
}

TEST_F(DialTest, TheTextHasBothRevisionsAndAges) {
  const std::string text = DescribeSides(MeetingOf(own_, other_));
  EXPECT_THAT(text, HasSubstr("created empty at 1970-01-01T00:01:00Z and has revision 1,"));
  EXPECT_THAT(text, HasSubstr("created empty at an unknown time and has revision 12"));
}

}  // namespace
}  // namespace etcdd::membership
