// Logins and passwords; the test applies changes of users itself.

#include "server/member/requests/users.h"

#include <string>

#include "gtest/gtest.h"
#include "proto/raft_internal.pb.h"
#include "server/auth/password_hash.h"
#include "server/auth/simple_token.h"
#include "server/base/api_error.h"
#include "tests/server/member/part_fixture.h"

namespace etcdd::server {
namespace {

using base::ErrorId;

std::string HashOf(std::string_view password) {
  return *auth::HashPassword(password, auth::kBcryptCostMin, std::string(auth::kSaltBytes, 's'));
}

class UsersTest : public PartTest {
 protected:
  UsersTest() {
    EXPECT_TRUE(auth_.UserAdd({"root", HashOf("secret")}, *batch_).ok());
    EXPECT_TRUE(auth_.UserGrantRole("root", "root", *batch_).ok());
    EXPECT_TRUE(auth_.Enable(*batch_).ok());
  }
  // The password is compared when the strand runs.
  void LogIn(const std::string& password) {
    users_.Authenticate({"root", password, [] { return true; }}, Record());
  }

  std::unique_ptr<base::Random> random_ = base::NewSeededRandom(1);
  auth::SimpleTokens tokens_{clock_, *random_, absl::ZeroDuration()};
  auth::AuthStore auth_{&tokens_};
  Users users_{{&strand_, nullptr, random_.get(), &auth_, &core_}, auth::kBcryptCostMin};
};

TEST_F(UsersTest, ALoginIsProposedWithoutItsPassword) {
  LogIn("secret");
  clock_.RunReady();
  ASSERT_EQ(core_.proposals.size(), 1U);
  etcdserverpb::InternalAuthenticateRequest request;
  ASSERT_TRUE(request.ParseFromString(core_.Take().body));
  EXPECT_EQ(request.name(), "root");
  EXPECT_EQ(request.password(), "");
  EXPECT_NE(request.simple_token(), "");
}

TEST_F(UsersTest, APasswordThatIsChangedDuringTheComparisonIsRefused) {
  LogIn("secret");
  ASSERT_TRUE(auth_.UserChangePassword("root", HashOf("other"), *batch_).ok());
  clock_.RunReady();
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kAuthFailed)) << answer_;
  EXPECT_TRUE(core_.proposals.empty());
}

TEST_F(UsersTest, LoginsWithOnePasswordShareItsComparison) {
  const size_t logins = 2 * kHashesWaitingPerUserMax;
  for (size_t i = 0; i < logins; ++i) LogIn("secret");
  LogIn("secreT");
  clock_.RunReady();
  EXPECT_EQ(core_.proposals.size(), logins);
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kAuthFailed)) << answer_;
}

TEST_F(UsersTest, LoginsWithALongPasswordDoNotPileUp) {
  const std::string password(kSharedPasswordBytesMax + 1, 'x');
  for (size_t i = 0; i < 2 * kHashesWaitingPerUserMax; ++i) LogIn(password);
  while (!base::IsApiError(answer_, ErrorId::kTooManyRequests)) ASSERT_TRUE(strand_.RunOne());
}

TEST_F(UsersTest, AMemberThatMayBeBehindLetsNoUserIn) {
  core_.read_status = base::ApiError(ErrorId::kNoLeader);
  LogIn("secret");
  clock_.RunReady();
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kNoLeader)) << answer_;
  EXPECT_TRUE(core_.proposals.empty());
}

TEST_F(UsersTest, APasswordThatIsChangedBeforeTheLoginIsAppliedGivesNoToken) {
  LogIn("secret");
  clock_.RunReady();
  ASSERT_TRUE(auth_.UserChangePassword("root", HashOf("other"), *batch_).ok());
  core_.Take().done(absl::OkStatus(), std::string("a token"));
  clock_.RunReady();
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kAuthFailed)) << answer_;
}

}  // namespace
}  // namespace etcdd::server
