// Which refused clients are a condition, which get a note, and which are not worth a word.

#include "server/rpc/client_refusals.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/text/utf8.h"

namespace etcdd::rpc {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

class ClientRefusalsTest : public ::testing::Test {
 protected:
  using enum RefusalReason;
  static constexpr CallerFacts kApp = {"app", "10.0.0.5:4711", "Patroni/3.0.2"};
  static constexpr CallerFacts kAppWithoutLogin = {"", "10.0.0.5:4712", "Patroni/3.0.2"};

  void Refuse(const CallerFacts& caller, const std::string& method, RefusalReason reason,
              int times = 5, absl::Duration interval = absl::Seconds(5)) {
    for (int i = 0; i < times; ++i) {
      refusals_.OnRefusal(caller, sent_, MethodAt("/etcdserverpb." + method), reason,
                          now_ += interval);
    }
  }
  void LogIn(const CallerFacts& caller) {
    refusals_.OnLogin(caller, sent_, now_ += absl::Seconds(1));
  }
  // Empty: there is no condition.
  std::string Detail() const {
    base::Conditions found;
    refusals_.Report(now_, has_ended_exemption_, &found);
    return found.empty() ? "" : found.at(0).detail;
  }
  std::string Note() const { return refusals_.NoteOnStrangers(now_, has_ended_exemption_); }

  ClientRefusals refusals_;
  absl::Duration now_;
  ClientRefusals::Credentials sent_ = {"token", 7};
  bool has_ended_exemption_ = false;
};

TEST_F(ClientRefusalsTest, AUserWithoutPermissionIsAConditionUntilItStops) {
  Refuse(kApp, "KV/Put", kNoPermission, 4);
  EXPECT_EQ(Detail(), "");
  LogIn(kApp);
  Refuse(kApp, "KV/Put", kNoPermission, 1);
  EXPECT_THAT(Detail(), AllOf(HasSubstr("app at 10.0.0.5 (Patroni/3.0.2) has sent Put 5 times"),
                              HasSubstr("role grant-permission")));
  Refuse(kApp, "KV/Compact", kNoPermission);
  EXPECT_THAT(Detail(), HasSubstr("Compact 5 times in 20s without the role root"));
  EXPECT_EQ(Note(), "");
  now_ += ClientRefusals::kPause;
  EXPECT_EQ(Detail(), "");
}

TEST_F(ClientRefusalsTest, ABurstAndRareRefusalsAreNothing) {
  Refuse(kApp, "KV/Put", kNoPermission, 1000, absl::Milliseconds(1));
  EXPECT_EQ(Detail() + Note(), "");
  Refuse(kApp, "KV/Put", kNoPermission, 100, ClientRefusals::kGapMax);
  EXPECT_EQ(Detail() + Note(), "");
}

TEST_F(ClientRefusalsTest, AJobThatIsRefusedEveryFewMinutesIsAConditionBetweenItsRuns) {
  Refuse(kApp, "KV/Put", kNoPermission, 5, absl::Minutes(5));
  now_ += absl::Minutes(5);
  EXPECT_THAT(Detail(), HasSubstr("Put 5 times in 20m"));
  now_ += absl::Minutes(5);
  EXPECT_EQ(Detail(), "");
}

TEST_F(ClientRefusalsTest, AClientThatHasWorkedAndIsLockedOutIsACondition) {
  LogIn(kApp);
  Refuse(kAppWithoutLogin, "Cluster/MemberList", kNoLogin);
  EXPECT_THAT(Detail(), AllOf(HasSubstr("MemberList"), HasSubstr("--allow-etcd34-clients")));
  has_ended_exemption_ = true;
  EXPECT_THAT(Detail(), HasSubstr("remove --allow-replaced-etcd-clients=false"));
  LogIn(kApp);
  EXPECT_EQ(Detail(), "");
  ++sent_.auth_revision;  // a new password
  Refuse(kApp, "Auth/Authenticate", kWrongPassword);
  EXPECT_THAT(Detail(), AllOf(HasSubstr("app at"), HasSubstr("wrong user or password")));
}

TEST_F(ClientRefusalsTest, TokensThatExpireAndAreRenewedAreNothing) {
  std::string token;
  for (int i = 0; i < 20; ++i) {
    sent_.token = token = absl::StrCat("token", i);
    LogIn(kApp);
    Refuse(kAppWithoutLogin, "KV/Range", kDeadToken, 1);
    EXPECT_EQ(Detail() + Note(), "");
  }
  Refuse(kAppWithoutLogin, "KV/Range", kDeadToken);
  EXPECT_THAT(Detail(), HasSubstr("a token that has ended"));
}

TEST_F(ClientRefusalsTest, AStrangerGetsOnlyANote) {
  LogIn(kApp);
  Refuse({"", "10.0.0.6:1", kApp.user_agent}, "Cluster/MemberList", kNoLogin);
  Refuse({"", kApp.address, "curl"}, "KV/Range", kDeadToken);
  Refuse({"app", "10.0.0.6:1", kApp.user_agent}, "Auth/Authenticate", kWrongPassword);
  Refuse({"a-password", kApp.address, kApp.user_agent}, "Auth/Authenticate", kWrongPassword, 5,
         absl::Seconds(3));
  EXPECT_EQ(Detail(), "");
  EXPECT_THAT(Note(), AllOf(HasSubstr("10.0.0.5 (curl) has sent Range"),
                            HasSubstr("10.0.0.6 (Patroni/3.0.2) has sent Authenticate"),
                            Not(HasSubstr("a-password"))));
}

TEST_F(ClientRefusalsTest, AStrangerBehindTheAddressOfAWorkingClientGetsOnlyANote) {
  for (int i = 0; i < 20; ++i) {
    LogIn(kApp);
    Refuse(kAppWithoutLogin, "KV/Range", kNoLogin, 100, absl::Milliseconds(50));
    Refuse(kAppWithoutLogin, "KV/Put", kDeadToken, 1);
    EXPECT_EQ(Detail(), "");
  }
  EXPECT_THAT(Note(), AllOf(HasSubstr("has sent Range"), HasSubstr("has sent Put")));
}

TEST_F(ClientRefusalsTest, AStrangerBehindTheAddressOfAnIdleClientGetsOnlyANote) {
  LogIn(kApp);
  sent_.token = "invented";
  Refuse(kAppWithoutLogin, "KV/Put", kNoLogin, 5, absl::Seconds(3));
  Refuse(kAppWithoutLogin, "KV/Range", kDeadToken, 5, absl::Seconds(3));
  Refuse(kApp, "Auth/Authenticate", kWrongPassword, 5, absl::Seconds(3));
  EXPECT_EQ(Detail(), "");
  EXPECT_THAT(Note(), AllOf(HasSubstr("Put"), HasSubstr("Range"), HasSubstr("Authenticate")));
}

TEST_F(ClientRefusalsTest, ManyStrangersDisplaceNobodyAndFitIntoAReport) {
  Refuse(kApp, "KV/Put", kNoPermission);
  for (const int strangers : {10'000, 100, 100, 100, 100, 100}) {
    now_ += absl::Seconds(3);
    for (int i = 0; i < strangers; ++i) {
      const std::string agent = absl::StrCat(i, std::string(1000, '\xff'));
      Refuse({"", "10.0.0.6:1", agent}, "KV/Range", kNoLogin, 1, absl::ZeroDuration());
    }
  }
  EXPECT_THAT(Detail(), HasSubstr("app at"));
  EXPECT_THAT(Note(), HasSubstr("and 92 more"));
  EXPECT_LT(Note().size(), 5000U);
  EXPECT_TRUE(base::IsUtf8(Note()));
}

TEST(RecentTableTest, ItDropsTheRowThatWasUsedLongestAgo) {
  RecentTable<int, 2> table;
  table.Use("a") = 1;
  table.Use("b") = 2;
  EXPECT_EQ(table.Use("a"), 1);
  EXPECT_EQ(table.Use("c"), 0);
  EXPECT_EQ(table.Find("b"), nullptr);
  EXPECT_EQ(*table.Find("a"), 1);
  EXPECT_EQ(table.rows().size(), 2U);
}

}  // namespace
}  // namespace etcdd::rpc
