#include "server/daemon/root_user.h"

#include <utility>
#include <vector>

#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/member/local_member.h"
#include "server/member/requests/users.h"

namespace etcdd::server {
namespace {

using apply::AuthRequestKind;
using AuthChanges = std::vector<std::pair<AuthRequestKind, std::string>>;

constexpr char kRoot[] = "root";
constexpr absl::Duration kAuthRetryInterval = absl::Milliseconds(200);

// The user may exist with another password. One that was made without a password cannot get one.
AuthChanges RootChanges(const auth::AuthStore& auth, const std::string& hash) {
  if (auth.UserGet(kRoot).ok() && !auth.HasPassword(kRoot)) {
    etcdserverpb::AuthUserDeleteRequest deletion;
    deletion.set_name(kRoot);
    return {{AuthRequestKind::kUserDelete, deletion.SerializeAsString()}};
  }
  etcdserverpb::AuthUserAddRequest user;
  user.set_name(kRoot);
  user.set_hashedpassword(hash);
  etcdserverpb::AuthUserChangePasswordRequest password;
  password.set_name(kRoot);
  password.set_hashedpassword(hash);
  etcdserverpb::AuthRoleAddRequest role;
  role.set_name(kRoot);
  etcdserverpb::AuthUserGrantRoleRequest grant;
  grant.set_user(kRoot);
  grant.set_role(kRoot);
  return {{AuthRequestKind::kUserAdd, user.SerializeAsString()},
          {AuthRequestKind::kUserChangePassword, password.SerializeAsString()},
          {AuthRequestKind::kRoleAdd, role.SerializeAsString()},
          {AuthRequestKind::kUserGrantRole, grant.SerializeAsString()},
          {AuthRequestKind::kEnable, ""}};
}

void ChangeInTurn(Users* users, const AuthChanges& changes,
                  const std::function<void(const absl::Status&)>& done) {
  if (changes.empty()) return done(absl::OkStatus());
  users->Change(changes.front().first, changes.front().second, auth::kNobody,
                [=](const absl::Status& status, const base::Reply&) {
                  const bool exists = base::IsApiError(status, base::ErrorId::kUserAlreadyExist) ||
                                      base::IsApiError(status, base::ErrorId::kRoleAlreadyExist);
                  if (!status.ok() && !exists) return done(status);
                  ChangeInTurn(users, {changes.begin() + 1, changes.end()}, done);
                });
}

}  // namespace

void EnableAuthentication(LocalMember* server, Users* users, const std::string& password,
                          const std::function<void()>& done) {
  if (server->stopped()) return;
  if (server->auth().enabled()) return done();
  const auto finish = [=](const absl::Status& status) {
    if (server->stopped()) return;
    if (server->auth().enabled()) return done();
    if (!status.ok()) {
      ETCDD_LOG(kWarn, "failed to enable authentication for ETCD_ROOT_PASSWORD; trying again",
                {base::LogField(status)});
    }
    server->strand().PostAfter(kAuthRetryInterval,
                               [=] { EnableAuthentication(server, users, password, done); });
  };
  users->HashPassword(kRoot, password, [=](const absl::StatusOr<std::string>& hash) {
    if (!hash.ok()) return finish(hash.status());
    ChangeInTurn(users, RootChanges(server->auth(), *hash), finish);
  });
}

}  // namespace etcdd::server
