// Members compared by hash, under a fake clock, with peers that answer what the test says
// (BOOT-060..062).

#include "server/upkeep/corruption_checker.h"

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "tests/support/fake_clock.h"

namespace etcdd::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Pair;
using ::testing::UnorderedElementsAre;

// What a member says to GET /members/hashkv.
struct Says {
  int64_t revision = 100;  // of its store
  uint32_t hash = 7;
  int64_t compact_revision = -1;
  bool is_standby = false;
};

membership::Member Other(uint64_t id, const char* url) {
  membership::Member member;
  member.id = id;
  member.peer_urls = {url};
  return member;
}

class FakePeers final : public PeerClient {
 public:
  explicit FakePeers(base::Strand* strand) : strand_(strand) {}

  void Ask(std::vector<std::string> urls, PeerRequest request, absl::Duration timeout,
           Done done) override {
    requests.push_back(request);
    timeouts.push_back(timeout);
    PeerReply reply;
    const auto found = answers.find(urls.at(0));
    if (found != answers.end()) {
      const Says& says = found->second;
      reply.status = 200;
      reply.body =
          absl::StrCat("{\"header\":{\"revision\":", says.revision, "},\"hash\":", says.hash,
                       ",\"compact_revision\":", says.compact_revision, ",\"hash_revision\":100",
                       says.is_standby ? ",\"etcdd-standby\":true}" : "}");
    } else {
      reply.status = 400;
      reply.body = "mvcc: required revision is a future revision\n";
    }
    strand_->Post([done = std::move(done), reply]() mutable { done(reply); });
  }

  std::map<std::string, Says> answers;  // by URL; others have no hash
  std::vector<PeerRequest> requests;
  std::vector<absl::Duration> timeouts;

 private:
  base::Strand* const strand_;
};

class CorruptionCheckerTest : public ::testing::Test {
 protected:
  void Make(CorruptionCheckOptions options = {}) {
    CorruptionChecker::Parts parts;
    parts.strand = &strand_;
    parts.clock = &clock_;
    parts.peers = &peers_;
    parts.cluster_id = 0xc1;
    parts.member_id = 1;
    parts.is_leader = [this] { return leads_; };
    parts.others = [this] { return others_; };
    parts.hash_kv = [this](int64_t, CorruptionChecker::HashDone done) {
      ++hashed_;
      const uint32_t hash = hashed_ > 1 ? second_hash_ : own_.hash;
      strand_.Post([done = std::move(done),
                    result = mvcc::HashKvResult{hash, own_.compact_revision, 100,
                                                own_.revision}]() mutable { done(result); });
    };
    parts.compaction_hashes = [this] { return compactions_; };
    parts.compact_revision = [this] { return compact_revision_; };
    parts.linearizable_read = [this](absl::AnyInvocable<void(absl::Status)> done) { done(read_); };
    parts.raise_alarm = [this](uint64_t id) { alarms_.push_back(id); };
    parts.is_standby = [this] { return is_standby_; };
    parts.on_standby_compared = [this](int64_t revision, bool differs) {
      compared_.emplace_back(revision, differs);
    };
    checker_ = std::make_unique<CorruptionChecker>(std::move(parts), options);
  }
  void AddLearner() { others_.emplace_back(Other(4, "http://d")).is_learner = true; }
  // The outcome of the check at the start.
  absl::Status AtStart() {
    Make();
    absl::Status outcome = absl::UnknownError("no outcome");
    checker_->CheckAtStart([&](absl::Status status) { outcome = std::move(status); });
    clock_.RunReady();
    return outcome;
  }
  void RunPeriodic() {
    Make({.interval = absl::Minutes(5)});
    checker_->Start();
    clock_.AdvanceBy(absl::Minutes(5));
  }
  void StartCompactHashes() {
    CorruptionCheckOptions options;
    options.compact_hashes = true;
    options.compact_hash_interval = absl::Minutes(1);
    Make(options);
    checker_->Start();
    clock_.AdvanceBy(absl::Minutes(1));
  }

  testing::FakeClock clock_;
  testing::FakeStrand strand_{&clock_};
  FakePeers peers_{&strand_};
  std::vector<membership::Member> others_ = {Other(2, "http://b"), Other(3, "http://c")};
  Says own_;
  uint32_t second_hash_ = 7;
  int hashed_ = 0;
  int64_t compact_revision_ = -1;
  std::vector<mvcc::HashKvResult> compactions_;
  absl::Status read_;
  bool is_standby_ = false;
  std::vector<std::pair<int64_t, bool>> compared_;
  bool leads_ = true;
  std::vector<uint64_t> alarms_;
  std::unique_ptr<CorruptionChecker> checker_;
};

TEST_F(CorruptionCheckerTest, StartsWhenTheOthersHoldTheSame) {
  peers_.answers = {{"http://b", {}}, {"http://c", {}}};
  EXPECT_TRUE(AtStart().ok());
  ASSERT_EQ(peers_.requests.size(), 2u);
  EXPECT_EQ(peers_.requests[0].path, "/members/hashkv");
  EXPECT_EQ(peers_.requests[0].body, "{\"revision\":100}");
  EXPECT_THAT(peers_.requests[0].headers, ElementsAre(std::pair("X-Etcd-Cluster-ID", "c1")));
}

TEST_F(CorruptionCheckerTest, DoesNotStartWithOtherDataThanAPeer) {
  peers_.answers = {{"http://b", {}}, {"http://c", {.hash = 8}}};
  EXPECT_EQ(AtStart().message(), "1 found data inconsistency with peers");
}

TEST_F(CorruptionCheckerTest, AtStartWhoCannotBeComparedIsSkipped) {
  peers_.answers = {{"http://c", {.hash = 8, .compact_revision = 50}}};  // b is behind
  EXPECT_TRUE(AtStart().ok());
  peers_.answers.clear();
  EXPECT_TRUE(AtStart().ok());
  others_.clear();
  EXPECT_TRUE(AtStart().ok());
}

TEST_F(CorruptionCheckerTest, PeriodicCheckOfEqualMembersIsSilent) {
  peers_.answers = {{"http://b", {}}, {"http://c", {.revision = 90}}};
  RunPeriodic();
  EXPECT_EQ(hashed_, 2);
  EXPECT_THAT(alarms_, IsEmpty());
  clock_.AdvanceBy(absl::Minutes(5));
  EXPECT_EQ(hashed_, 4);
}

TEST_F(CorruptionCheckerTest, AFollowerWithAnotherHashIsNamed) {
  peers_.answers = {{"http://b", {}}, {"http://c", {.hash = 8}}};
  RunPeriodic();
  EXPECT_THAT(alarms_, ElementsAre(3));
}

TEST_F(CorruptionCheckerTest, OneAlarmForEachRun) {
  peers_.answers = {{"http://b", {.hash = 9}}, {"http://c", {.hash = 8}}};
  RunPeriodic();
  EXPECT_THAT(alarms_, ElementsAre(2));
}

TEST_F(CorruptionCheckerTest, HashesOfDifferentCompactionsAreNotCompared) {
  peers_.answers = {{"http://b", {.hash = 8, .compact_revision = 40}}};
  compact_revision_ = 40;  // known here as well, since the first hash
  RunPeriodic();
  EXPECT_THAT(alarms_, IsEmpty());
}

TEST_F(CorruptionCheckerTest, AFollowerCannotBeAheadOfTheLeader) {
  peers_.answers = {{"http://b", {.revision = 101}}};
  RunPeriodic();
  EXPECT_THAT(alarms_, ElementsAre(2));
  alarms_.clear();
  peers_.answers = {{"http://c", {.compact_revision = 41}}};
  compact_revision_ = 40;
  RunPeriodic();
  EXPECT_THAT(alarms_, ElementsAre(3));
}

TEST_F(CorruptionCheckerTest, ALeaderWhoseOwnHashChangesIsNamed) {
  peers_.answers = {{"http://b", {}}, {"http://c", {.hash = 8}}};
  second_hash_ = 9;
  RunPeriodic();
  EXPECT_THAT(alarms_, ElementsAre(1));
}

TEST_F(CorruptionCheckerTest, NothingIsJudgedWithoutALinearizableRead) {
  peers_.answers = {{"http://b", {.revision = 101, .hash = 8}}};
  read_ = base::ApiError(base::ErrorId::kTimeout);
  RunPeriodic();
  EXPECT_THAT(alarms_, IsEmpty());
  read_ = absl::OkStatus();
  clock_.AdvanceBy(absl::Minutes(5));
  EXPECT_THAT(alarms_, ElementsAre(2));
}

TEST_F(CorruptionCheckerTest, FollowersDoNotCheck) {
  peers_.answers = {{"http://b", {.hash = 8}}};
  leads_ = false;
  RunPeriodic();
  EXPECT_EQ(hashed_, 0);
  leads_ = true;
  clock_.AdvanceBy(absl::Minutes(5));
  EXPECT_THAT(alarms_, ElementsAre(2));
}

TEST_F(CorruptionCheckerTest, OffAndStoppedDoNothing) {
  Make();
  checker_->Start();
  EXPECT_EQ(strand_.timer_count(), 0u);
  Make({.interval = absl::Minutes(5), .compact_hashes = true});
  checker_->Start();
  checker_->Stop();
  clock_.AdvanceBy(absl::Hours(1));
  EXPECT_EQ(hashed_, 0);
  EXPECT_THAT(peers_.requests, IsEmpty());
}

TEST_F(CorruptionCheckerTest, CompactionHashesThatAllHaveAreCheckedOnce) {
  compactions_ = {{7, -1, 20}, {7, 20, 50}};
  peers_.answers = {{"http://b", {.compact_revision = 20}}, {"http://c", {.compact_revision = 20}}};
  StartCompactHashes();
  EXPECT_EQ(peers_.requests.size(), 2u);
  EXPECT_EQ(peers_.requests[0].body, "{\"revision\":50}");
  clock_.AdvanceBy(absl::Minutes(3));
  EXPECT_EQ(peers_.requests.size(), 2u);
  EXPECT_THAT(alarms_, IsEmpty());
}

TEST_F(CorruptionCheckerTest, AnOlderCompactionIsCheckedWhileSomebodyLacksTheNewest) {
  compactions_ = {{7, -1, 20}, {7, 20, 50}};
  peers_.answers = {{"http://b", {.compact_revision = 20}}};
  StartCompactHashes();
  ASSERT_EQ(peers_.requests.size(), 4u);
  EXPECT_EQ(peers_.requests[3].body, "{\"revision\":20}");
  EXPECT_THAT(alarms_, IsEmpty());
  clock_.AdvanceBy(absl::Minutes(1));  // not settled: asked again
  EXPECT_EQ(peers_.requests.size(), 8u);
}

TEST_F(CorruptionCheckerTest, TheMinorityIsNamedEvenIfItLeads) {
  compactions_ = {{7, 20, 50}};
  peers_.answers = {{"http://b", {.compact_revision = 20}},
                    {"http://c", {.hash = 8, .compact_revision = 20}}};
  StartCompactHashes();
  EXPECT_THAT(alarms_, ElementsAre(3));
  alarms_.clear();
  peers_.answers["http://b"].hash = 8;
  clock_.AdvanceBy(absl::Minutes(1));
  EXPECT_THAT(alarms_, ElementsAre(1));
}

TEST_F(CorruptionCheckerTest, SeveralInTheMinorityAreAllNamed) {
  others_.push_back(Other(4, "http://d"));
  others_.push_back(Other(5, "http://e"));
  compactions_ = {{7, 20, 50}};
  peers_.answers = {{"http://b", {.compact_revision = 20}},
                    {"http://c", {.hash = 8, .compact_revision = 20}},
                    {"http://d", {.hash = 9, .compact_revision = 20}},
                    {"http://e", {.compact_revision = 20}}};
  StartCompactHashes();
  EXPECT_THAT(alarms_, UnorderedElementsAre(3, 4));
}

TEST_F(CorruptionCheckerTest, WithoutAMajorityNobodyIsNamed) {
  compactions_ = {{7, 20, 50}};
  peers_.answers = {{"http://b", {.hash = 8, .compact_revision = 20}}};  // c does not answer
  StartCompactHashes();
  EXPECT_THAT(alarms_, IsEmpty());  // c may decide it
  clock_.AdvanceBy(absl::Minutes(1));
  EXPECT_THAT(alarms_, ElementsAre(0));
}

TEST_F(CorruptionCheckerTest, AStartAsksNoLearner) {
  AddLearner();
  peers_.answers = {{"http://b", {}}, {"http://d", {.hash = 8}}};
  EXPECT_TRUE(AtStart().ok());
  EXPECT_EQ(peers_.requests.size(), 2u);
}

TEST_F(CorruptionCheckerTest, ALearnerCausesAnAlarmUnlessItIsAStandby) {
  AddLearner();
  peers_.answers = {{"http://d", {.hash = 8, .is_standby = true}}};
  RunPeriodic();
  EXPECT_THAT(alarms_, IsEmpty());
  peers_.answers["http://d"].is_standby = false;
  clock_.AdvanceBy(absl::Minutes(5));
  EXPECT_THAT(alarms_, ElementsAre(4));
}

TEST_F(CorruptionCheckerTest, AStandbyCountsTowardsNoMajority) {
  AddLearner();
  compactions_ = {{7, 20, 50}};
  peers_.answers = {{"http://b", {.compact_revision = 20}},
                    {"http://c", {.hash = 8, .compact_revision = 20}},
                    {"http://d", {.hash = 8, .compact_revision = 20, .is_standby = true}}};
  StartCompactHashes();
  peers_.answers.erase("http://d");
  clock_.AdvanceBy(absl::Minutes(1));
  EXPECT_THAT(alarms_, ElementsAre(3, 3));
}

TEST_F(CorruptionCheckerTest, AStandbyBelievesOnlyAMajorityOfTheVoters) {
  leads_ = false;
  is_standby_ = true;
  peers_.answers = {{"http://b", {.hash = 8}}, {"http://c", {}}};
  RunPeriodic();
  EXPECT_THAT(compared_, IsEmpty());
  peers_.answers["http://c"].hash = 8;
  clock_.AdvanceBy(absl::Minutes(5));
  second_hash_ = 8;
  clock_.AdvanceBy(absl::Minutes(5));
  EXPECT_THAT(compared_, ElementsAre(Pair(100, true), Pair(100, false)));
  EXPECT_THAT(alarms_, IsEmpty());
}

TEST_F(CorruptionCheckerTest, AStandbyComparesItsLastCompaction) {
  leads_ = false;
  is_standby_ = true;
  compactions_ = {{8, 20, 50}};
  peers_.answers = {{"http://b", {.compact_revision = 20}}, {"http://c", {.compact_revision = 20}}};
  StartCompactHashes();
  EXPECT_THAT(compared_, ElementsAre(Pair(50, true)));
}

}  // namespace
}  // namespace etcdd::server
