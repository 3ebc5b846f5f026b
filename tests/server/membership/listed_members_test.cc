#include "server/membership/listed_members.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "tests/mvcc/mem_backend.h"

namespace etcdd::membership {
namespace {

// Each letter is a member. The founders are a, b and c.
class ListedMembersTest : public ::testing::Test {
 protected:
  ListedMembersTest() {
    for (const char letter : {'a', 'b', 'c'}) cluster_.Add(Founder(letter), *batch_);
  }

  static Member Founder(char letter) {
    const std::string name(1, letter);
    const std::string url = "http://" + name + ":1";
    return {MakeMemberId({url}, "token"), name, {url}, {}};
  }
  void Join(char letter, uint64_t id, bool is_learner = false) {
    const Member member = Founder(letter);
    cluster_.Add({id, member.name, member.peer_urls, {}, is_learner}, *batch_);
  }
  // The settings of the first letter's member.
  static ListedMembers Listed(const std::string& letters) {
    ListedMembers listed{Founder(letters[0]), {}, "token"};
    for (const char letter : letters.substr(1)) listed.others.push_back(Founder(letter));
    return listed;
  }
  ListMatch Match(const std::string& letters, bool is_newest = false) const {
    return CompareList(Listed(letters), cluster_, is_newest);
  }
  std::string LearnersAmong(const std::string& letters) const {
    std::string names;
    for (const Member& member : WithRolesOf(cluster_, Listed(letters).All())) {
      if (member.is_learner) names += member.name;
    }
    return names;
  }

  mvcc::MemBackend backend_;
  std::unique_ptr<mvcc::Batch> batch_ = backend_.NewBatch();
  Cluster cluster_{MakeClusterId({Founder('a').id, Founder('b').id, Founder('c').id}), 0};
};

TEST_F(ListedMembersTest, NewMachinesAndAClusterOfOneAreTheOperatorsChoice) {
  EXPECT_EQ(Match("abc"), ListMatch::kCurrent);
  for (const char* letters : {"abx", "xyz", "abcx", "a"}) {
    EXPECT_EQ(Match(letters, /*is_newest=*/true), ListMatch::kOther) << letters;
  }
}

TEST_F(ListedMembersTest, AFormerAddressShowsAnOutdatedList) {
  cluster_.UpdatePeerUrls(Founder('c').id, {"http://x:1"}, *batch_);
  EXPECT_EQ(Match("abc"), ListMatch::kOutdated);
  cluster_.Remove(Founder('c').id, *batch_);
  EXPECT_EQ(Match("abc"), ListMatch::kOutdated);
  EXPECT_EQ(Match("cab"), ListMatch::kOther);
  Join('d', 4);
  cluster_.UpdatePeerUrls(4, {"https://d:1"}, *batch_);
  EXPECT_EQ(Match("abd"), ListMatch::kOutdated);
  Join('e', 5);
  cluster_.Remove(5, *batch_, /*keep_out=*/true);
  EXPECT_EQ(Match("abe"), ListMatch::kOutdated);
}

TEST_F(ListedMembersTest, AShorterListMayBeNewerThanAnOldBackup) {
  Join('d', 4);
  Join('e', 5);
  EXPECT_EQ(Match("abc"), ListMatch::kOutdated);
  EXPECT_EQ(Match("cde"), ListMatch::kOther);
  EXPECT_EQ(Match("cde", /*is_newest=*/true), ListMatch::kOutdated);
}

TEST_F(ListedMembersTest, AStandbyVotesOnlyWithoutItsVoters) {
  Join('s', 4, /*is_learner=*/true);
  EXPECT_EQ(LearnersAmong("abcs"), "s");
  EXPECT_EQ(LearnersAmong("saxy"), "s");
  EXPECT_EQ(LearnersAmong("sxy"), "");
}

}  // namespace
}  // namespace etcdd::membership
