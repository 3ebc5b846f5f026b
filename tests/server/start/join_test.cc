// What a member without a WAL asks the others (BOOT-003, BOOT-004, CLUS-013, CLUS-043).

#include "server/start/join.h"

#include <map>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/base/log.h"
#include "server/config/config.h"
#include "tests/server/start/scripted_peers.h"

namespace etcdd::server {
namespace {

// Peers that answer what the test says, by URL and path; all others are down.
class JoinTest : public ::testing::Test {
 protected:
  JoinTest() {
    config_.name = "c";
    config_.initial_cluster = ParseInitialCluster("a=http://h:1,b=http://h:2,c=http://h:3").value();
    config_.initial_advertise_peer_urls = {ParseUrl("http://h:3").value()};
    config_.initial_cluster_state = "existing";
  }
  static std::string MemberJson(uint64_t id, int port, bool learner = false,
                                const char* client_urls = "") {
    if (port <= 2) client_urls = R"(,"clientURLs":["http://h:11"])";  // these have started
    return absl::StrCat(R"({"id":)", id, R"(,"peerURLs":["http://h:)", port, R"("])",
                        learner ? R"(,"isLearner":true)" : "", client_urls, "}");
  }
  void Serve(const std::string& url, const std::string& path, std::string body) {
    PeerReply reply;
    reply.status = 200;
    reply.body = std::move(body);
    reply.sender.cluster_id = 0xbeef;
    answers_[url + path] = std::move(reply);
  }
  // Members 1 and 2 run, 3 was added.
  void ServeCluster(const std::string& version = "3.7.0") {
    for (const char* url : {"http://h:1", "http://h:2"}) {
      Serve(url, "/members",
            absl::StrCat("[", MemberJson(11, 1), ",", MemberJson(12, 2), ",", MemberJson(13, 3),
                         "]\n"));
      Serve(
          url, "/version",
          absl::StrCat(R"({"etcdserver":"3.7.1","etcdcluster":")", version, R"(","etcdd":"1.5"})"));
      Serve(url, "/downgrade/enabled", "false");
    }
  }
  absl::StatusOr<JoinedCluster> Join() {
    return JoinCluster(config_, InAnyCluster(peers_),
                       [](const auto& a, const auto& b) { return a == b; });
  }
  absl::Status NotBootstrapped() { return CheckNotBootstrapped(config_, InAnyCluster(peers_)); }
  void TellHistory(const std::string& url, uint64_t id) {
    for (const char* path : {"/members", "/version"}) {
      answers_[url + path].sender.bootstrap = {membership::BootstrapId::State::kKnown, id};
    }
  }
  // Refused, and told what to do about it with this member's own names.
  static void ExpectAdvice(const absl::Status& status, uint64_t member) {
    const std::string text(status.message());
    const std::string id = base::LogId(member);
    for (const std::string& part : {absl::StrCat("member ", id, " has already been bootstrapped"),
                                    absl::StrCat("`etcdctl member remove ", id, "`"),
                                    std::string("member add c --learner --peer-urls=http://h:3`"),
                                    std::string("`etcdctl member promote ID`")}) {
      EXPECT_TRUE(absl::StrContains(text, part)) << part << " is not in: " << text;
    }
  }
  absl::StatusOr<PeerReply> Ask(const std::vector<std::string>& urls, const PeerRequest& request) {
    for (const std::string& url : urls) {
      EXPECT_NE(url, "http://h:3") << "asked itself";
      ++asked_[request.path];
      auto found = answers_.find(url + request.path);
      if (found != answers_.end()) return found->second;
    }
    return absl::UnavailableError("connection refused");
  }

  Config config_;
  std::map<std::string, PeerReply> answers_;
  std::map<std::string, int> asked_;  // by path
  ScriptedPeers peers_{[this](auto urls, auto request) { return this->Ask(urls, request); }};
};

TEST_F(JoinTest, TakesOverTheIdsOfTheCluster) {
  ServeCluster();
  const auto joined = Join();
  ASSERT_TRUE(joined.ok()) << joined.status();
  EXPECT_EQ(joined->cluster_id, 0xbeefu);
  EXPECT_EQ(joined->member_id, 13u);
  EXPECT_EQ(joined->members.size(), 3u);
}

TEST_F(JoinTest, TakesTheHistoryOfThePeerThatListsItOrElseOfAnotherMember) {
  ServeCluster();
  EXPECT_EQ(Join().value().bootstrap_id.state, membership::BootstrapId::State::kMissing);
  TellHistory("http://h:2", 8);
  EXPECT_EQ(Join().value().bootstrap_id.value, 8u);
  TellHistory("http://h:1", 7);
  EXPECT_EQ(Join().value().bootstrap_id.value, 7u);
}

TEST_F(JoinTest, TheRefusalOfAnotherHistoryDoesNotCount) {
  ServeCluster();
  Serve("http://h:1", "/members", absl::StrCat("[", MemberJson(11, 1), "]"));
  TellHistory("http://h:1", 7);
  TellHistory("http://h:2", 8);
  EXPECT_EQ(Join().value().bootstrap_id.value, 8u);
}

TEST_F(JoinTest, ASilentMemberCostsOneShortQuestion) {
  ServeCluster();
  peers_.Silence("http://h:1");
  EXPECT_TRUE(Join().ok());
  EXPECT_EQ(peers_.waited(), config_.timeouts().QuestionAtStart());
}

TEST_F(JoinTest, TheSecondVoterDoesNotWaitLongForASilentLearner) {
  ServeCluster();
  Serve("http://h:2", "/members",
        absl::StrCat("[", MemberJson(11, 1, true), ",", MemberJson(12, 2), ",", MemberJson(13, 3),
                     "]"));
  peers_.Silence("http://h:1");
  EXPECT_TRUE(Join().ok());
  EXPECT_EQ(peers_.waited(), config_.timeouts().QuestionAtStart());
}

TEST_F(JoinTest, SilentMembersShareOneTimeoutAtAStart) {
  peers_.Silence("http://h:1");
  peers_.Silence("http://h:2");
  EXPECT_TRUE(NotBootstrapped().ok());
  EXPECT_TRUE(CheckFormerClusterStopped(config_, 13, InAnyCluster(peers_)).ok());
  EXPECT_TRUE(FindRunningRelease(OtherMembers(config_), Timeouts(), InAnyCluster(peers_)).ok());
  EXPECT_EQ(peers_.waited(), 3 * config_.timeouts().QuestionAtStart());
}

TEST_F(JoinTest, AsksTheNextPeerWhenOneIsDown) {
  ServeCluster();
  for (const char* path : {"/members", "/version", "/downgrade/enabled"}) {
    answers_.erase(std::string("http://h:1") + path);
  }
  EXPECT_TRUE(Join().ok());
}

TEST_F(JoinTest, AsksTheNextPeerWhenOneHasNotAppliedTheAddition) {
  ServeCluster();
  Serve("http://h:1", "/members",
        absl::StrCat("[", MemberJson(11, 1), ",", MemberJson(12, 2), "]"));
  answers_.erase("http://h:1/downgrade/enabled");
  const auto joined = Join();
  ASSERT_TRUE(joined.ok()) << joined.status();
  EXPECT_EQ(joined->member_id, 13u);
  EXPECT_EQ(joined->members.size(), 3u);

  answers_.erase("http://h:2/members");
  EXPECT_TRUE(absl::StrContains(Join().status().message(), "member count is unequal"));
}

// The second peer lags: it knows neither of the member's first start nor of a later addition.
TEST_F(JoinTest, APeerThatLagsDoesNotOverruleOneThatListsTheMember) {
  ServeCluster();
  Serve("http://h:1", "/members",
        absl::StrCat("[", MemberJson(11, 1), ",", MemberJson(12, 2), ",",
                     MemberJson(13, 3, false, R"(,"clientURLs":["http://h:33"])"), ",",
                     MemberJson(14, 4, true), "]"));
  EXPECT_TRUE(absl::StrContains(Join().status().message(), "member count is unequal"));
}

TEST_F(JoinTest, APeerThatIsCutOffStillListsTheMemberThatWasReplaced) {
  for (const char* client_urls : {R"(,"clientURLs":["http://h:33"])", ""}) {
    ServeCluster();
    Serve("http://h:1", "/members",
          absl::StrCat("[", MemberJson(11, 1), ",", MemberJson(12, 2), ",",
                       MemberJson(9, 3, false, client_urls), "]"));
    answers_.erase("http://h:1/downgrade/enabled");
    const auto joined = Join();
    ASSERT_TRUE(joined.ok()) << joined.status();
    EXPECT_EQ(joined->member_id, 13u);
  }
}

TEST_F(JoinTest, TheFirstPeerIsOfAnotherCluster) {
  ServeCluster();
  Serve("http://h:1", "/members",
        absl::StrCat("[", MemberJson(1, 1), ",", MemberJson(2, 2), ",",
                     MemberJson(3, 3, false, R"(,"clientURLs":["http://h:33"])"), "]"));
  answers_["http://h:1/members"].sender.cluster_id = 0xf00d;
  const auto joined = Join();
  ASSERT_TRUE(joined.ok()) << joined.status();
  EXPECT_EQ(joined->cluster_id, 0xbeefu);
  EXPECT_EQ(joined->member_id, 13u);
}

TEST_F(JoinTest, WithoutAMajorityOnlyAnIdThatNoPeerSawStartedCounts) {
  ServeCluster();
  answers_.erase("http://h:1/downgrade/enabled");
  answers_.erase("http://h:2/downgrade/enabled");
  const auto list_as_started = [this](uint64_t id) {
    Serve("http://h:1", "/members",
          absl::StrCat("[", MemberJson(11, 1), ",", MemberJson(12, 2), ",",
                       MemberJson(id, 3, false, R"(,"clientURLs":["http://h:33"])"), "]"));
  };
  list_as_started(9);
  EXPECT_EQ(Join().value().member_id, 13u);
  list_as_started(13);
  ExpectAdvice(Join().status(), 13);
}

TEST_F(JoinTest, TheSecondVoterWaitsForNoReadThatNeedsIt) {
  ServeCluster();
  config_.initial_cluster = ParseInitialCluster("a=http://h:1,c=http://h:3").value();
  for (const bool learner : {false, true}) {
    Serve("http://h:1", "/members",
          absl::StrCat("[", MemberJson(11, 1), ",", MemberJson(13, 3, learner), "]"));
    EXPECT_EQ(Join().value().member_id, 13u);
    EXPECT_EQ(asked_["/downgrade/enabled"], learner ? 1 : 0);
  }
}

TEST_F(JoinTest, NobodyAnswers) {
  const absl::Status status = Join().status();
  EXPECT_TRUE(absl::StrContains(status.message(), "cannot fetch cluster info from peer urls: "))
      << status;
}

TEST_F(JoinTest, AnotherNumberOfMembersIsRefused) {
  ServeCluster();
  config_.initial_cluster = ParseInitialCluster("a=http://h:1,c=http://h:3").value();
  EXPECT_EQ(Join().status().message(),
            "error validating peerURLs a=http://h:1,c=http://h:3: member count is unequal");
}

TEST_F(JoinTest, MembersElsewhereAreRefused) {
  ServeCluster();
  config_.initial_cluster = ParseInitialCluster("a=http://h:1,b=http://h:9,c=http://h:3").value();
  const absl::Status status = Join().status();
  EXPECT_TRUE(absl::StrContains(status.message(), "PeerURLs: no match found for existing member ("))
      << status;
}

TEST_F(JoinTest, TooManyLearnersForItsOwnLimit) {
  ServeCluster();
  Serve("http://h:1", "/members",
        absl::StrCat("[", MemberJson(11, 1), ",", MemberJson(12, 2, true), ",",
                     MemberJson(13, 3, true), "]"));
  EXPECT_TRUE(absl::IsFailedPrecondition(Join().status()));
  config_.learners_max = 2;
  EXPECT_TRUE(Join().ok());
}

TEST_F(JoinTest, VersionsOfTheClusterItCanLiveWith) {
  const std::pair<const char*, bool> cases[] = {
      {"3.7.0", true}, {"3.4.0", true}, {"3.0.0", true}, {"3.8.0", false}, {"2.3.0", false}};
  for (const auto& [version, accepted] : cases) {
    ServeCluster(version);
    const auto joined = Join();
    EXPECT_EQ(joined.ok(), accepted) << version;
    if (!accepted) {
      EXPECT_EQ(joined.status().message(), "incompatible with current running cluster");
    }
  }
}

TEST_F(JoinTest, MembersOfEtcdOnlyWhenAskedToAndOnlyTheReleaseThatWasTested) {
  const std::string tested = R"({"etcdserver":"3.4.23","etcdcluster":"3.4.0"})";
  ServeCluster();
  EXPECT_EQ(Join()->release, std::nullopt);
  Serve("http://h:1", "/version", tested);
  Serve("http://h:2", "/version", tested);
  EXPECT_TRUE(absl::StrContains(Join().status().message(), "--experimental-join-etcd-cluster"));

  config_.join_etcd_cluster = true;
  const auto joined = Join();
  ASSERT_TRUE(joined.ok()) << joined.status();
  EXPECT_EQ(joined->release->level, membership::kEtcd34);

  Serve("http://h:2", "/version", R"({"etcdserver":"3.4.24","etcdcluster":"3.4.0"})");
  EXPECT_TRUE(absl::StrContains(Join().status().message(), "runs etcd 3.4.24"));
  answers_.erase("http://h:2/version");
  EXPECT_TRUE(absl::StrContains(Join().status().message(), "does not say its version"));
}

TEST_F(JoinTest, NobodyGoesOnWithEtcdsDataWhileOthersRunEtcd) {
  const auto check = [this] {
    std::vector<membership::Member> others(2);
    others[0].peer_urls = {"http://h:1"};
    others[1].peer_urls = {"http://h:2"};
    return FindRunningRelease(others, Timeouts(), InAnyCluster(peers_));
  };
  EXPECT_EQ(check().value(), std::nullopt) << "all are stopped";
  ServeCluster("3.4.0");
  EXPECT_EQ(check().value()->level, membership::kOwnLevel) << "they were taken over as well";
  Serve("http://h:2", "/version", R"({"etcdserver":"3.4.23","etcdcluster":"3.4.0"})");
  EXPECT_TRUE(absl::StrContains(check().status().message(), "bring all members to one release"));
  Serve("http://h:1", "/version", R"({"etcdserver":"3.4.23","etcdcluster":"3.4.0"})");
  EXPECT_TRUE(absl::StrContains(check().status().message(), "has no rolling migration"));
  Serve("http://h:1", "/version", R"({"etcdserver":"3.6.17","etcdcluster":"3.6.0"})");
  Serve("http://h:2", "/version", R"({"etcdserver":"3.6.17","etcdcluster":"3.6.0"})");
  EXPECT_EQ(check().value()->level, membership::kEtcd36) << "it can be with them";
}

TEST_F(JoinTest, ReleasesOfEtcdThatCanBeJoined) {
  const std::tuple<const char*, const char*, const char*> cases[] = {
      {"3.5.36", "3.5.36", ""},
      {"3.6.14", "3.6.17", ""},
      {"3.7.4", "3.7.4", ""},
      {"3.5.16", "3.5.24", ""},
      {"3.5.16", "3.5.36", "bring all members to one release first"},
      {"3.6.4", "3.6.8", ""},
      {"3.6.9", "3.6.17", "first upgrade it to 3.6.14 or later"},
      {"3.5.15", "3.5.36", "first upgrade it to 3.5.33 or later"},
      {"3.5.32", "3.5.36", "first upgrade it to 3.5.33 or later"},
      {"3.6.17", "3.7.4", "bring all members to one release first"},
      {"3.8.0", "3.8.0", "was not tested in one cluster with etcdd: first downgrade it to 3.7."},
      {"3.6.14-rc.1", "3.6.17", "first upgrade it to 3.6.14"},
      {"3.3.27", "3.3.27", "was not tested in one cluster with etcdd: first upgrade it to 3.5."},
      {"3.4.37", "3.4.37", "first upgrade it to 3.5."},
  };
  for (const auto& [first, second, refusal] : cases) {
    ServeCluster("3.5.0");
    Serve("http://h:1", "/version",
          absl::StrCat(R"({"etcdserver":")", first, R"(","etcdcluster":"3.5.0"})"));
    Serve("http://h:2", "/version",
          absl::StrCat(R"({"etcdserver":")", second, R"(","etcdcluster":"3.5.0"})"));
    const auto joined = Join();
    EXPECT_EQ(joined.ok(), *refusal == '\0') << first << ": " << joined.status();
    EXPECT_TRUE(absl::StrContains(joined.status().message(), refusal)) << joined.status();
    if (!joined.ok()) continue;
    const auto release = joined->release.value_or(membership::NewestRelease({3, 7}));
    EXPECT_EQ(release.level, membership::ParseVersion(first));
    const bool is_old = std::string_view(first) == "3.5.16" || std::string_view(first) == "3.6.4";
    EXPECT_EQ(membership::IsLenient(release), is_old);
  }
}

TEST_F(JoinTest, UndecidedMembersAreSkippedButOneMustKnow) {
  ServeCluster("not_decided");
  EXPECT_FALSE(Join().ok());
  Serve("http://h:2", "/version", R"({"etcdserver":"3.7.1","etcdcluster":"3.7.0","etcdd":"1.5"})");
  EXPECT_TRUE(Join().ok());
}

TEST_F(JoinTest, AMemberBefore150IsTooOld) {
  ServeCluster();
  const auto join_beside = [this](const char* version) {
    Serve("http://h:2", "/version",
          absl::StrCat(R"({"etcdserver":"3.7.1","etcdcluster":"3.7.0","etcdd":")", version, "\"}"));
    return Join().status();
  };
  for (const char* version : {"0.1.0", "1.1.0", "1.4.9+1a2b3c4d"}) {
    const absl::Status refused = join_beside(version);
    EXPECT_TRUE(absl::IsFailedPrecondition(refused)) << version;
    EXPECT_TRUE(absl::StrContains(refused.message(), "(http://h:2) runs etcdd ")) << refused;
    EXPECT_TRUE(absl::StrContains(refused.message(), "to 1.5.0 first")) << refused;
  }
  EXPECT_TRUE(absl::StrContains(join_beside("0.1.0").message(), "runs etcdd 0.3 or older,"));
  for (const char* version : {"1.5.0", "1.5.0+1a580e3d", "1.10.0", "2.0.0"}) {
    EXPECT_EQ(join_beside(version), absl::OkStatus()) << version;
  }
}

TEST_F(JoinTest, TheFeatureLevelMustBeKnown) {
  ServeCluster();
  for (const mvcc::FeatureLevel level : {mvcc::kFeatureLevelMax, mvcc::kFeatureLevelMax + 1}) {
    Serve("http://h:2", "/version",
          absl::StrCat(R"({"etcdserver":"3.7.1","etcdcluster":")",
                       membership::FeatureLevelText(level),
                       R"(","etcdd":"1.5","etcdd-cluster":"3.7.0"})"));
    EXPECT_EQ(Join().status(), mvcc::CheckFeatureLevel(level));
  }
}

TEST_F(JoinTest, DuringADowngradeOnlyTheNextVersionFits) {
  ServeCluster("3.7.0");
  Serve("http://h:1", "/downgrade/enabled", "true");
  EXPECT_FALSE(Join().ok());
}

TEST_F(JoinTest, NewMemberThatWasHereBeforeIsRefused) {
  config_.initial_cluster_state = "new";
  const uint64_t own = membership::MakeMemberId({"http://h:3"}, config_.initial_cluster_token);
  EXPECT_TRUE(NotBootstrapped().ok()) << "nobody answers";
  Serve("http://h:1", "/members", absl::StrCat("[", MemberJson(own, 3), "]"));
  EXPECT_TRUE(NotBootstrapped().ok()) << "known, but never started";
  Serve("http://h:1", "/members",
        absl::StrCat("[", MemberJson(own, 3, false, R"(,"clientURLs":["http://h:4"])"), "]"));
  ExpectAdvice(NotBootstrapped(), own);
}

// etcd lets it in under its old id, and it stops at the leader's first message or, worse, votes
// anew.
TEST_F(JoinTest, MemberThatLostItsDataIsNotTakenBack) {
  ServeCluster();
  ASSERT_TRUE(Join().ok());
  Serve("http://h:1", "/members",
        absl::StrCat("[", MemberJson(11, 1), ",", MemberJson(12, 2), ",",
                     MemberJson(13, 3, false, R"(,"clientURLs":["http://h:4"])"), "]"));
  ExpectAdvice(Join().status(), 13);
}

}  // namespace
}  // namespace etcdd::server
