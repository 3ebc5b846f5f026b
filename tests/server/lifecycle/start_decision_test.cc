#include "server/lifecycle/start_decision.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <utility>

namespace etcdd::server {
namespace {

using enum StartAction;
using Kind = SurveyedPeer::Kind;
using Layout = DirectoryState::Layout;
using Log = DirectoryState::Log;
using Note = DirectoryState::Note;

// Member a of a, b and c, with data. Its peers are silent.
class StartDecisionTest : public ::testing::Test {
 protected:
  StartDecisionTest() {
    config_.name = "a";
    config_.initial_cluster_state = "auto";
    config_.initial_cluster = *ParseInitialCluster("a=http://a:1,b=http://b:1,c=http://c:1");
    config_.initial_advertise_peer_urls = config_.initial_cluster[0].peer_urls;
    dir_.layout = Layout::kOurs;
    dir_.is_locked = true;
    dir_.log = Log::kPresent;
    dir_.members.member_id = 1;
    dir_.members.own_urls = {"http://a:1"};
    SetAlone(false);
    facts_.peers = PeersToSurvey(config_, {});
    facts_.has_applied = true;
  }

  void SetAlone(bool is_alone) {
    dir_.members.voters = is_alone ? std::set<uint64_t>{1} : std::set<uint64_t>{1, 2, 3};
    dir_.members.others.resize(is_alone ? 0 : 2);
  }
  SurveyedPeer& Answers(size_t at, Kind kind) {
    SurveyedPeer& peer = (*facts_.peers)[at];
    peer.kind = kind;
    peer.member_id = 2 + at;
    peer.members = {{peer.member_id, peer.name, peer.urls, {"served"}},
                    {1, "a", {"http://a:1"}, {}}};
    return peer;
  }
  StartAction Next() const { return DecideStart(config_, facts_).action; }

  // False: there are not so many.
  bool SetCombination(int number) {
    const auto take = [&number](int count) {
      return std::exchange(number, number / count) % count;
    };
    dir_.layout = static_cast<Layout>(take(static_cast<int>(Layout::kUnusable) + 1));
    dir_.log = static_cast<Log>(take(static_cast<int>(Log::kPresent) + 1));
    dir_.note = static_cast<Note>(take(static_cast<int>(Note::kRejoins) + 1));
    dir_.is_locked = take(2) == 1;
    dir_.noted.new_id = static_cast<uint64_t>(take(2));
    SetAlone(take(2) == 1);
    config_.initial_cluster_state = take(2) == 1 ? "auto" : "new";
    config_.force_new_cluster = take(2) == 1;
    config_.force_bump_revisions = static_cast<uint64_t>(take(2));
    facts_.has_applied_forced_log = take(2) == 1;
    const int applied = take(3);
    facts_.has_applied = applied == 2 ? std::nullopt : std::optional(applied == 1);
    const int peers = take(5);
    if (std::exchange(peers_, peers) == peers) return number == 0;
    facts_.peers.reset();
    if (peers < 4) {
      facts_.peers = PeersToSurvey(config_, {});
      Answers(0, static_cast<Kind>(peers));
      Answers(1, static_cast<Kind>(peers));
    }
    return number == 0;
  }

  // The promise that `action` breaks; empty: none.
  std::string Broken(StartAction action) const {
    const auto peers_are = [this](Kind kind) {
      return config_.IsAuto() && facts_.peers && facts_.peers->front().kind == kind;
    };
    const bool is_new = action == kFindPlace || action == kStartAsListed;
    const bool forces = action == kForce || action == kApplyForcedLog || action == kBumpRevision;
    const bool uses_log = forces || action == kRestart;
    const bool opens = is_new || uses_log || action == kOpenDatabase;
    const bool deletes = action == kDropHalfFounded || action == kDropNote;
    const bool had_data = dir_.log == Log::kPresent || dir_.log == Log::kLost ||
                          facts_.has_applied != false || dir_.note == Note::kUnconfirmed ||
                          dir_.note == Note::kLogFails;
    const bool is_half_gone = dir_.note == Note::kDeleting || dir_.note == Note::kSettingAside;
    const bool is_leftover =
        dir_.log == Log::kPresent && dir_.IsAlone() && peers_are(Kind::kOtherCluster);
    if ((opens || deletes) && !dir_.is_locked) return "it lacks the lock";
    if (opens && (dir_.layout != Layout::kOurs || is_half_gone)) return "it opens unusable files";
    if (opens && is_leftover) return "it opens leftover data";
    if (action == kDropHalfFounded && dir_.layout != Layout::kHalfFounded) return "it deletes data";
    if (action == kDropNote && dir_.note != Note::kOfOtherMember) return "it forgets a repair";
    if (is_new && had_data) return "it starts empty in place of data";
    if (action == kStartAsListed && config_.IsAuto()) return "it founds without its peers";
    if (uses_log && (dir_.log == Log::kNone || dir_.log == Log::kLost)) return "it has no WAL";
    if (forces && !config_.force_new_cluster) return "it forces without the flag";
    if (forces && !dir_.IsAlone() && !facts_.has_applied_forced_log &&
        peers_are(Kind::kOwnCluster)) {
      return "it forces beside a quorum";
    }
    if (action == kBumpRevision && !facts_.has_applied_forced_log) return "it bumps too early";
    if (action == kWait && !is_leftover && !config_.force_new_cluster) return "a restart waits";
    const bool repeats = (action == kAskPeers && facts_.peers) ||
                         (action == kOpenDatabase && facts_.has_applied) ||
                         (action == kIgnoreForce && !config_.force_new_cluster);
    return repeats ? "it repeats a step" : "";
  }

  int peers_ = -1;  // of the last combination
  Config config_;
  StartFacts facts_;
  DirectoryState& dir_ = facts_.directory;
};

TEST_F(StartDecisionTest, AllCombinationsKeepTheInvariants) {
  std::set<StartAction> seen;
  for (int number = 0; SetCombination(number); ++number) {
    ASSERT_EQ(Broken(*seen.insert(Next()).first), "") << "combination " << number;
  }
  EXPECT_EQ(seen.size(), static_cast<size_t>(kBumpRevision) + 1);
}

TEST_F(StartDecisionTest, OneAddressStopsOnlyDataFromOtherSettings) {
  SetAlone(true);
  SurveyedPeer& peer = Answers(0, Kind::kOtherCluster);
  EXPECT_EQ(Next(), kRestart);
  dir_.members.own_urls = {"http://localhost:2380"};
  EXPECT_EQ(Next(), kWait);
  peer.members[0].name = "stranger";
  EXPECT_EQ(Next(), kRestart);
}

TEST_F(StartDecisionTest, AClusterThatDoesNotListTheMemberDoesNotStopIt) {
  SetAlone(true);
  Answers(0, Kind::kOtherCluster).members.pop_back();
  Answers(1, Kind::kOtherCluster).members.pop_back();
  EXPECT_EQ(Next(), kRestart);
}

TEST_F(StartDecisionTest, AnAddedMachineThatRanAloneWaitsEvenWithALearner) {
  SetAlone(true);
  dir_.members.others.resize(1);
  dir_.members.own_urls = {"http://localhost:2380"};
  Answers(0, Kind::kOtherCluster).members.pop_back();
  EXPECT_EQ(Next(), kRestart);
  Answers(1, Kind::kOtherCluster).members.pop_back();
  EXPECT_EQ(Next(), kWait);
}

TEST_F(StartDecisionTest, ARequestToRestoreStopsOnlyDataFromOtherSettings) {
  SetAlone(true);
  config_.backup.restores_if_empty = true;
  EXPECT_EQ(Next(), kRestart);
  dir_.members.own_urls = {"http://localhost:2380"};
  EXPECT_EQ(Next(), kWait);
}

TEST_F(StartDecisionTest, ForcingWaitsBrieflyForSilentPeers) {
  config_.force_new_cluster = true;
  EXPECT_EQ(Next(), kWait);
  facts_.waited = absl::Seconds(5);
  EXPECT_EQ(Next(), kForce);
}

TEST_F(StartDecisionTest, AStandbyFailsOverOnceAndOnlyWithAllItsData) {
  config_.standby = config_.force_new_cluster = true;
  facts_.waited = absl::Seconds(5);
  dir_.members.voters = {2, 3};
  EXPECT_EQ(Next(), kIgnoreForce);
  dir_.owner.emplace().peer_urls = dir_.members.own_urls;
  EXPECT_EQ(Next(), kForce);
  SetAlone(false);  // others have joined it
  EXPECT_EQ(Next(), kIgnoreForce);
  SetAlone(true);  // the failover was interrupted
  EXPECT_EQ(Next(), kForce);
  dir_.owner->peer_urls.clear();
  EXPECT_EQ(Next(), kIgnoreForce);
}

TEST_F(StartDecisionTest, AFlagThatIsKnownToBeLeftOverNeverForcesAStandby) {
  config_.force_new_cluster = dir_.has_no_force_mark = true;
  facts_.waited = absl::Seconds(5);
  dir_.members.voters = {2, 3};
  dir_.owner.emplace().peer_urls = dir_.members.own_urls;
  EXPECT_EQ(Next(), kForce);
  config_.standby = true;
  EXPECT_EQ(Next(), kIgnoreForce);
}

TEST_F(StartDecisionTest, OnlyVotersOrALinearizableReadProveAQuorum) {
  config_.force_new_cluster = true;
  Answers(0, Kind::kWithoutLog);
  SurveyedPeer& peer = Answers(1, Kind::kOwnCluster);
  EXPECT_EQ(Next(), kIgnoreForce);
  peer.member_id = 9;
  EXPECT_EQ(Next(), kForce);
  peer.has_quorum = true;
  EXPECT_EQ(Next(), kIgnoreForce);
}

}  // namespace
}  // namespace etcdd::server
