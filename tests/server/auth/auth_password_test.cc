// The forms in which a password is changed (AUTH-012).

#include <string>

#include "server/apply/auth_requests.h"
#include "server/auth/password_hash.h"
#include "tests/server/auth/auth_service_fixture.h"

namespace etcdd::server {
namespace {

class PasswordChangeTest : public AuthServiceTest {
 protected:
  void SetUp() override {
    AuthServiceTest::SetUp();
    AddUser("alice", {});
    EnableAuth();
  }
  struct Change {
    std::string password = {};
    std::string hash = {};
    std::string user = "alice";
    std::string as = "root";
  };
  absl::Status Send(const Change& change) {
    etcdserverpb::AuthUserChangePasswordRequest request;
    request.set_name(change.user);
    request.set_password(change.password);
    request.set_hashedpassword(change.hash);
    return CallAs(change.as, "Auth/UserChangePassword", request);
  }
  static std::string HashOf(const std::string& password) {
    return apply::EncodePasswordHash(
        *auth::HashPassword(password, auth::kBcryptCostMin, std::string(auth::kSaltBytes, 's')));
  }
};

TEST_F(PasswordChangeTest, AHashSetsItsPasswordAndNoOther) {
  for (const char* line_end : {"", "\r\n"}) {
    ASSERT_TRUE(Send({.hash = HashOf("chosen") + line_end}).ok());
    EXPECT_TRUE(LogIn("alice", "chosen").ok());
    EXPECT_THAT(LogIn("alice", ""), Fails(ErrorId::kAuthFailed));
    EXPECT_THAT(LogIn("alice", "alice"), Fails(ErrorId::kAuthFailed));
  }
}

TEST_F(PasswordChangeTest, APasswordWinsOverAHash) {
  ASSERT_TRUE(Send({.password = "typed", .hash = HashOf("chosen")}).ok());
  EXPECT_TRUE(LogIn("alice", "typed").ok());
  EXPECT_THAT(LogIn("alice", "chosen"), Fails(ErrorId::kAuthFailed));
}

TEST_F(PasswordChangeTest, WithoutAUsableHashNoPasswordLogsIn) {
  for (const char* hash : {"", "\n", "bm8gYmNyeXB0"}) {
    ASSERT_TRUE(Send({.hash = hash}).ok());
    for (const char* password : {"", "alice", "*", "no bcrypt"}) {
      EXPECT_THAT(LogIn("alice", password), Fails(ErrorId::kAuthFailed)) << hash << password;
    }
  }
}

TEST_F(PasswordChangeTest, AHashThatIsNoBase64ChangesNothing) {
  const uint64_t before = auth_revision();
  for (const char* hash : {"$2a$04$", "YQ", "YQ..", "YW Jj   ", "YQ==YQ==", "-_-_"}) {
    EXPECT_THAT(Send({.hash = hash}), Fails(ErrorId::kNoPasswordUser)) << hash;
  }
  EXPECT_THAT(Send({.hash = "!", .user = "ghost"}), Fails(ErrorId::kUserNotFound));
  EXPECT_THAT(Send({.hash = "!", .user = "ghost", .as = "alice"}),
              Fails(ErrorId::kPermissionDenied));
  EXPECT_EQ(auth_revision(), before);
  EXPECT_TRUE(LogIn("alice", "alice").ok());
}

}  // namespace
}  // namespace etcdd::server
