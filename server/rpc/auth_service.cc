#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/bolt/format.h"
#include "proto/rpc.pb.h"
#include "server/apply/auth_requests.h"
#include "server/base/status_macros.h"
#include "server/member/requests/users.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using apply::AuthRequestKind;

// --- Changes -------------------------------------------------------------------------------------

// Apply asks only whether the name is root's, so these are admitted as changes: then the login is
// known to be valid too.
void Propose(const RequestTo<AuthParts>& request, AuthRequestKind kind, std::string_view body) {
  const AuthParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  parts->users->Change(kind, body, request.who(), Request(request).Answer());
}

// One that goes into the log as it came.
template <typename Message, AuthRequestKind kKind>
void Change(const RequestTo<AuthParts>& request, const Message& /*valid*/) {
  Propose(request, kKind, request.body());
}

// One whose password is replaced by its hash. Only who may make the change may ask for that work.
template <typename Message>
void ChangeWithHash(const RequestTo<AuthParts>& request, AuthRequestKind kind, Message message) {
  const AuthParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  std::string password = std::move(*message.mutable_password());
  message.clear_password();
  parts->users->HashPassword(message.name(), std::move(password),
                             [request, kind, message](absl::StatusOr<std::string> hash) mutable {
                               if (!hash.ok()) return request.Finish(hash.status());
                               message.set_hashedpassword(*std::move(hash));
                               Propose(request, kind, message.SerializeAsString());
                             });
}

// A name is a key in snapshot files. With a longer one, no snapshot could be saved.
absl::Status CheckNewName(std::string_view name) {
  if (name.size() <= bolt::kKeyBytesMax) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("etcdserver: the name is too long for a snapshot file; use at most ",
                   bolt::kKeyBytesMax, " bytes"));
}

void RoleAdd(const RequestTo<AuthParts>& request, const etcdserverpb::AuthRoleAddRequest& add) {
  if (absl::Status fits = CheckNewName(add.name()); !fits.ok()) return request.Finish(fits);
  Propose(request, AuthRequestKind::kRoleAdd, request.body());
}

void UserAdd(const RequestTo<AuthParts>& request, etcdserverpb::AuthUserAddRequest& add) {
  if (absl::Status fits = CheckNewName(add.name()); !fits.ok()) return request.Finish(fits);
  add.clear_hashedpassword();  // the client's word is no hash
  if (!add.options().no_password()) {
    return ChangeWithHash(request, AuthRequestKind::kUserAdd, std::move(add));
  }
  add.clear_password();
  Propose(request, AuthRequestKind::kUserAdd, add.SerializeAsString());
}

// AUTH-012: a password wins over a hash.
void UserChangePassword(const RequestTo<AuthParts>& request,
                        etcdserverpb::AuthUserChangePasswordRequest& change) {
  constexpr auto kKind = AuthRequestKind::kUserChangePassword;
  if (!change.password().empty()) return ChangeWithHash(request, kKind, std::move(change));
  const AuthParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  auto hash = parts->users->GivenHash(change.name(), change.hashedpassword());
  if (!hash.ok()) return request.Finish(hash.status());
  change.set_hashedpassword(*std::move(hash));
  Propose(request, kKind, change.SerializeAsString());
}

void Authenticate(RequestTo<AuthParts> request, etcdserverpb::AuthenticateRequest& asked) {
  const AuthParts* const parts = request.Admit(Effect::kRead);
  if (parts == nullptr) return;
  server::Login login;
  login.name = std::move(*asked.mutable_name());
  login.password = std::move(*asked.mutable_password());
  login.wanted = [request] { return !request.cancelled(); };
  parts->users->Authenticate(std::move(login), std::move(request).Answer());
}

// --- Questions -----------------------------------------------------------------------------------

// Answers with `answer(store, question, response)` on what is committed now.
template <typename Question, typename Response>
auto Ask(absl::Status (*answer)(const auth::AuthStore&, const Question&, Response*)) {
  return [answer](const RequestTo<AuthParts>& request) {
    Question question;
    if (!request.Parse(&question)) return;
    const AuthParts* const parts = request.Admit(Effect::kRead);
    if (parts == nullptr) return;
    parts->member->LinearizableRead([parts, answer, request, question](absl::Status status) {
      Response response;
      if (status.ok()) status = answer(parts->member->auth(), question, &response);
      request.FinishWithHeader(std::move(status), response);
    });
  };
}

// AUTH-004.
absl::Status AuthStatus(const auth::AuthStore& store, const etcdserverpb::AuthStatusRequest&,
                        etcdserverpb::AuthStatusResponse* response) {
  response->set_enabled(store.enabled());
  response->set_authrevision(store.revision());
  return absl::OkStatus();
}

absl::Status UserList(const auth::AuthStore& store, const etcdserverpb::AuthUserListRequest&,
                      etcdserverpb::AuthUserListResponse* response) {
  for (std::string& name : store.UserList()) response->add_users(std::move(name));
  return absl::OkStatus();
}

absl::Status RoleList(const auth::AuthStore& store, const etcdserverpb::AuthRoleListRequest&,
                      etcdserverpb::AuthRoleListResponse* response) {
  for (std::string& name : store.RoleList()) response->add_roles(std::move(name));
  return absl::OkStatus();
}

absl::Status UserGet(const auth::AuthStore& store, const etcdserverpb::AuthUserGetRequest& request,
                     etcdserverpb::AuthUserGetResponse* response) {
  ETCDD_ASSIGN_OR_RETURN(auto roles, store.UserGet(request.name()));
  for (std::string& role : roles) response->add_roles(std::move(role));
  return absl::OkStatus();
}

absl::Status RoleGet(const auth::AuthStore& store, const etcdserverpb::AuthRoleGetRequest& request,
                     etcdserverpb::AuthRoleGetResponse* response) {
  ETCDD_ASSIGN_OR_RETURN(auto permissions, store.RoleGet(request.role()));
  for (authpb::Permission& permission : permissions) *response->add_perm() = std::move(permission);
  return absl::OkStatus();
}

}  // namespace

void RegisterAuth(const AuthParts& parts, ServiceDispatcher* dispatcher) {
  using Kind = AuthRequestKind;
  const auto serve = [&](const char* method, auto handler) {
    dispatcher->Serve(std::string("/etcdserverpb.Auth/") + method, parts, handler);
  };
  serve("AuthEnable", Change<etcdserverpb::AuthEnableRequest, Kind::kEnable>);
  serve("AuthDisable", Change<etcdserverpb::AuthDisableRequest, Kind::kDisable>);
  serve("AuthStatus", Ask(AuthStatus));
  serve("Authenticate", Authenticate);
  serve("UserAdd", UserAdd);
  serve("UserGet", Ask(UserGet));
  serve("UserList", Ask(UserList));
  serve("UserDelete", Change<etcdserverpb::AuthUserDeleteRequest, Kind::kUserDelete>);
  serve("UserChangePassword", UserChangePassword);
  serve("UserGrantRole", Change<etcdserverpb::AuthUserGrantRoleRequest, Kind::kUserGrantRole>);
  serve("UserRevokeRole", Change<etcdserverpb::AuthUserRevokeRoleRequest, Kind::kUserRevokeRole>);
  serve("RoleAdd", RoleAdd);
  serve("RoleGet", Ask(RoleGet));
  serve("RoleList", Ask(RoleList));
  serve("RoleDelete", Change<etcdserverpb::AuthRoleDeleteRequest, Kind::kRoleDelete>);
  serve("RoleGrantPermission",
        Change<etcdserverpb::AuthRoleGrantPermissionRequest, Kind::kRoleGrantPermission>);
  serve("RoleRevokePermission",
        Change<etcdserverpb::AuthRoleRevokePermissionRequest, Kind::kRoleRevokePermission>);
}

}  // namespace etcdd::rpc
