#include "server/lifecycle/start_decision.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <utility>

#include "server/start/peer_survey.h"

namespace etcdd::server {
namespace {

using enum StartAction;
using Kind = SurveyedPeer::Kind;
using Layout = DirectoryState::Layout;
using Log = DirectoryState::Log;
using Stage = FailoverRecord::Stage;
using membership::Origin;
using ::testing::HasSubstr;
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
    peer.identity.member_id = 2 + at;
    peer.members = {{peer.identity.member_id, peer.name, peer.urls, {"served"}},
                    {1, "a", {"http://a:1"}, {"served"}}};
    return peer;
  }
  StartAction Next() const { return DecideStart(config_, facts_).action; }

  static constexpr int kFailoverCases = 9;
  void SetFailover(int number) {
    dir_.failover.reset();
    facts_.failover_refusal.reset();
    const bool has_log = dir_.log == Log::kPresent;
    if (number < 4 && has_log) dir_.failover.emplace().stage = static_cast<Stage>(number);
    dir_.has_stale_failover = number == 4;
    dir_.has_no_force_mark = number == 5;
    if (number == 5 || number == 6) facts_.failover_refusal = absl::OkStatus();
    if (number == 7) facts_.failover_refusal = absl::FailedPreconditionError("");
  }

  std::string BrokenFailover(StartAction action) const {
    if (dir_.failover.has_value()) {
      const Stage stage = dir_.failover->stage;
      if (action == kReady && stage != Stage::kClaimed) return "it serves before its claim";
      if (action == kClaimFailover && stage != Stage::kWritten) return "it claims unfinished files";
      return action == kWriteFailover && stage != Stage::kPrepared ? "it forces twice" : "";
    }
    if (action != kWriteFailover) return "";
    if (!facts_.obeys_force_flag) return "it forces without the flag";
    if (config_.IsAuto() && dir_.has_no_force_mark) return "it obeys a leftover flag";
    return facts_.failover_refusal == absl::OkStatus() ? "" : "it forces without a plan";
  }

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
    const int members = take(3);
    SetAlone(members > 0);
    dir_.members.has_writes = members < 2;
    config_.initial_cluster_state = take(2) == 1 ? "auto" : "new";
    facts_.obeys_force_flag = take(2) == 1;
    SetFailover(take(kFailoverCases));
    const int applied = take(3);
    facts_.has_applied = applied == 2 ? std::nullopt : std::optional(applied == 1);
    dir_.history.origin = take(2) == 1 ? Origin::kCreatedEmpty : Origin::kUnknown;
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
    const bool restarts = action == kReady && ChooseCase(config_, dir_) == StartCase::kRestart;
    const bool starts_as_listed = action == kReady && !restarts;
    const bool is_new = action == kJoinOrFound || starts_as_listed;
    const bool uses_log = action == kWriteFailover || restarts;
    const bool opens = is_new || uses_log || action == kOpenDatabase;
    const bool deletes =
        action == kDropHalfFounded || action == kDropNote || action == kSetAsideUnused;
    const bool had_data = dir_.log == Log::kPresent || dir_.log == Log::kLost ||
                          facts_.has_applied != false || dir_.note == Note::kUnconfirmed ||
                          dir_.note == Note::kLogFails;
    const bool is_half_gone = dir_.note == Note::kDeleting || dir_.note == Note::kSettingAside;
    const bool is_leftover = dir_.log == Log::kPresent && dir_.HasOneVoter() && !dir_.failover &&
                             peers_are(Kind::kOtherCluster);
    if ((opens || deletes) && !dir_.is_locked) return "it lacks the lock";
    if (opens && (dir_.layout != Layout::kOurs || is_half_gone)) return "it opens unusable files";
    if (opens && is_leftover) return "it opens leftover data";
    if (action == kDropHalfFounded && dir_.layout != Layout::kHalfFounded) return "it deletes data";
    if (action == kDropNote && dir_.note != Note::kOfOtherMember) return "it forgets a repair";
    if (restarts && dir_.note == Note::kRemoved && !dir_.failover && !facts_.obeys_force_flag) {
      return "it serves after its removal";
    }
    if (is_new && had_data) return "it starts empty in place of data";
    if (starts_as_listed && config_.IsAuto()) return "it founds without its peers";
    if (uses_log && (dir_.log == Log::kNone || dir_.log == Log::kLost)) return "it has no WAL";
    if (action == kSetAsideUnused && dir_.members.has_writes) return "it sets data aside";
    if ((action == kWait || action == kYield) && !is_leftover && !dir_.failover)
      return "a restart waits";
    const bool repeats = (action == kAskPeers && facts_.peers) ||
                         (action == kOpenDatabase && facts_.has_applied) ||
                         (action == kIgnoreForce && !facts_.obeys_force_flag);
    return repeats ? "it repeats a step" : BrokenFailover(action);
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
  // OnlyANewClusterWithoutWritesYieldsToMembersFromBefore has the case with --serve-bootstrap-id.
  EXPECT_FALSE(seen.contains(kDropYieldMark));
  EXPECT_EQ(seen.size(), static_cast<size_t>(kReady));
}

TEST_F(StartDecisionTest, TheFlagChoosesTheCaseOnlyWithoutAWal) {
  config_.initial_cluster_state = "existing";
  EXPECT_EQ(ChooseCase(config_, dir_), StartCase::kRestart);
  dir_.log = Log::kNone;
  EXPECT_EQ(ChooseCase(config_, dir_), StartCase::kJoinCluster);
  config_.initial_cluster_state = "new";
  EXPECT_EQ(ChooseCase(config_, dir_), StartCase::kNewCluster);
}

TEST_F(StartDecisionTest, OneAddressStopsOnlyDataFromOtherSettings) {
  SetAlone(true);
  dir_.members.removed_ids = {9};
  SurveyedPeer& peer = Answers(0, Kind::kOtherCluster);
  EXPECT_EQ(Next(), kReady);
  dir_.members.own_urls = {"http://localhost:2380"};
  EXPECT_EQ(Next(), kWait);
  peer.members[0].name = "stranger";
  EXPECT_EQ(Next(), kReady);
}

TEST_F(StartDecisionTest, AClusterThatDoesNotListTheMemberDoesNotStopIt) {
  SetAlone(true);
  dir_.members.removed_ids = {9};
  Answers(0, Kind::kOtherCluster).members.pop_back();
  Answers(1, Kind::kOtherCluster).members.pop_back();
  EXPECT_EQ(Next(), kReady);
}

TEST_F(StartDecisionTest, AnAddedMachineThatRanAloneWaitsEvenWithALearner) {
  SetAlone(true);
  dir_.members.others.resize(1);
  dir_.members.own_urls = {"http://localhost:2380"};
  Answers(0, Kind::kOtherCluster).members.pop_back();
  EXPECT_EQ(Next(), kReady);
  Answers(1, Kind::kOtherCluster).members.pop_back();
  EXPECT_EQ(Next(), kWait);
}

TEST_F(StartDecisionTest, ARequestToRestoreStopsOnlyDataFromOtherSettings) {
  SetAlone(true);
  dir_.members.removed_ids = {9};
  config_.backup.restores_if_empty = true;
  EXPECT_EQ(Next(), kReady);
  dir_.members.own_urls = {"http://localhost:2380"};
  EXPECT_EQ(Next(), kWait);
}

TEST_F(StartDecisionTest, AClusterOfOneWithDataGrowsOnlyBesideEmptyPeers) {
  SetAlone(true);
  Answers(0, Kind::kWithoutLog);
  EXPECT_EQ(Next(), kReady);
  SurveyedPeer& peer = Answers(1, Kind::kOtherCluster);
  peer.members.pop_back();
  EXPECT_EQ(Next(), kWait);
  peer.members.clear();
  peer.identity.activity = membership::Activity::kWaitsWithData;
  EXPECT_EQ(Next(), kWait);
}

TEST_F(StartDecisionTest, AClusterOfOneIgnoresAnUnusedOneAndWaitsForAPausedPeer) {
  SetAlone(true);
  SurveyedPeer& peer = Answers(0, Kind::kOtherCluster);
  peer.members.pop_back();
  peer.identity.data = membership::DataStatus::kUnused;
  EXPECT_EQ(Next(), kReady);
  facts_.peers->back().is_undecided = true;
  EXPECT_EQ(Next(), kWait);
}

TEST_F(StartDecisionTest, OnlyANewClusterWithoutWritesYieldsToMembersFromBefore) {
  SetAlone(true);
  for (const size_t at : {0U, 1U}) Answers(at, Kind::kOtherCluster).has_quorum = true;
  for (const Origin origin : {Origin::kRestored, Origin::kFailedOver, Origin::kForced}) {
    dir_.history.origin = origin;
    EXPECT_EQ(Next(), kReady);
  }
  dir_.history.origin = Origin::kCreatedEmpty;
  dir_.history.value = 0xab;
  EXPECT_EQ(Next(), kWait);
  dir_.members.has_writes = false;
  dir_.has_archive = true;
  const StartStep step = DecideStart(config_, facts_);
  EXPECT_EQ(step.action, kYield);
  dir_.yielded = step.mark;
  facts_.peers = PeersToSurvey(config_, {});
  config_.initial_cluster_state = "new";
  config_.initial_cluster.resize(1);
  EXPECT_THAT(DecideStart(config_, facts_).reason.message(), HasSubstr("--serve-bootstrap-id=ab "));
  config_.served_bootstrap_id = 0xac;
  EXPECT_EQ(Next(), kWait);
  config_.served_bootstrap_id = 0xab;
  EXPECT_EQ(Next(), kDropYieldMark);
}

TEST_F(StartDecisionTest, ARestoreThatHasNotServedWaitsOnlyForAQuorumOfItsFormerCluster) {
  SetAlone(true);
  dir_.is_unserved_restore = true;
  Answers(0, Kind::kOtherCluster);
  SurveyedPeer& peer = Answers(1, Kind::kOtherCluster);
  EXPECT_EQ(Next(), kReady);
  peer.has_quorum = true;
  EXPECT_EQ(Next(), kWait);
}

TEST_F(StartDecisionTest, OfTwoRestoresTheOneThatStartsWaitsAndShowsBoth) {
  SetAlone(true);
  dir_.history.origin = Origin::kRestored;
  dir_.members.last_index = 9;
  facts_.stored_index = 7;
  facts_.stored_revision = 30;
  SurveyedPeer& peer = Answers(0, Kind::kOtherCluster);
  peer.members.pop_back();
  peer.identity.bootstrap.origin = Origin::kRestored;
  peer.identity.revision = 40;
  const StartStep step = DecideStart(config_, facts_);
  EXPECT_EQ(step.action, kWait);
  EXPECT_THAT(step.reason.message(), HasSubstr("revision 30 plus 2 later WAL entries"));
  EXPECT_THAT(step.reason.message(), HasSubstr("revision 40"));
}

TEST_F(StartDecisionTest, AClusterOfOneFromOtherSettingsWaitsOrStepsAside) {
  SetAlone(true);
  dir_.members.own_urls = {"http://localhost:2380"};
  EXPECT_EQ(Next(), kWait);
  dir_.members.has_writes = false;
  EXPECT_EQ(Next(), kSetAsideUnused);
  config_.initial_cluster.resize(1);
  EXPECT_EQ(Next(), kReady);
}

}  // namespace
}  // namespace etcdd::server
