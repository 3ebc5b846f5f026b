#include "server/apply/auth_requests.h"

#include <optional>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "proto/raft_internal.pb.h"
#include "server/auth/password_hash.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"

namespace etcdd::apply {
namespace {

absl::Status Unreadable(const char* what) {
  return base::RequestError(
      absl::StatusCode::kInternal,
      absl::StrCat("the log holds a ", what, " request that cannot be read; it was skipped"));
}

template <typename Request>
std::optional<Request> Parse(std::string_view body) {
  Request request;
  if (!request.ParseFromArray(body.data(), static_cast<int>(body.size()))) return std::nullopt;
  return request;
}

// nullopt: it cannot be read. Members of etcd 3.4 put the password itself into the log, and each
// hashes it for itself, with a salt of its own. Here the entry gives the salt: nobody else has it,
// and whoever applies the entry gets the same hash. It takes a while, but it is seldom.
template <typename Request>
std::optional<std::string> PasswordHashOf(const Request& request, AuthPosition position) {
  if (!request.hashedpassword().empty()) {
    std::string hash;
    if (!absl::Base64Unescape(request.hashedpassword(), &hash)) return std::nullopt;
    return hash;
  }
  std::string salt;
  base::AppendBigEndian64(position.cluster_id, &salt);
  base::AppendBigEndian64(position.index, &salt);
  const std::string_view password = request.password();
  auto hash = auth::HashPassword(password.substr(0, auth::kPasswordBytesMax),
                                 auth::kBcryptCostDefault, salt);
  if (!hash.ok()) return std::nullopt;
  return *std::move(hash);
}

absl::Status Authenticate(std::string_view body, uint64_t token_index, auth::AuthStore& store,
                          std::string* reply) {
  const auto request = Parse<etcdserverpb::InternalAuthenticateRequest>(body);
  if (!request) return Unreadable("authenticate");
  const auth::Authentication login{request->name(), request->simple_token(), token_index};
  ETCDD_ASSIGN_OR_RETURN(const std::string token, store.Authenticate(login));
  base::AppendBytesField(2, token, reply);
  return absl::OkStatus();
}

absl::Status UserAdd(std::string_view body, AuthPosition position, auth::AuthStore& store,
                     mvcc::Batch& batch) {
  const auto request = Parse<etcdserverpb::AuthUserAddRequest>(body);
  if (!request) return Unreadable("user add");
  if (request->options().no_password()) return store.UserAdd({request->name(), {}, true}, batch);
  const auto hash = PasswordHashOf(*request, position);
  if (!hash) return Unreadable("user add");
  return store.UserAdd({request->name(), *hash, false}, batch);
}

absl::Status ChangePassword(std::string_view body, AuthPosition position, auth::AuthStore& store,
                            mvcc::Batch& batch) {
  const auto request = Parse<etcdserverpb::AuthUserChangePasswordRequest>(body);
  const auto hash = request ? PasswordHashOf(*request, position) : std::nullopt;
  if (!hash) return Unreadable("password change");
  return store.UserChangePassword(request->name(), *hash, batch);
}

absl::Status ApplyToUser(AuthRequestKind kind, std::string_view body, AuthPosition position,
                         auth::AuthStore& store, mvcc::Batch& batch) {
  if (kind == AuthRequestKind::kUserAdd) return UserAdd(body, position, store, batch);
  if (kind == AuthRequestKind::kUserChangePassword) {
    return ChangePassword(body, position, store, batch);
  }
  if (kind == AuthRequestKind::kUserDelete) {
    const auto request = Parse<etcdserverpb::AuthUserDeleteRequest>(body);
    return request ? store.UserDelete(request->name(), batch) : Unreadable("user delete");
  }
  if (kind == AuthRequestKind::kUserGrantRole) {
    const auto request = Parse<etcdserverpb::AuthUserGrantRoleRequest>(body);
    return request ? store.UserGrantRole(request->user(), request->role(), batch)
                   : Unreadable("role grant");
  }
  const auto request = Parse<etcdserverpb::AuthUserRevokeRoleRequest>(body);
  return request ? store.UserRevokeRole(request->name(), request->role(), batch)
                 : Unreadable("role revoke");
}

absl::Status ApplyToRole(AuthRequestKind kind, std::string_view body, AuthPosition position,
                         auth::AuthStore& store, mvcc::Batch& batch) {
  if (kind == AuthRequestKind::kRoleAdd) {
    const auto request = Parse<etcdserverpb::AuthRoleAddRequest>(body);
    return request ? store.RoleAdd(request->name(), batch) : Unreadable("role add");
  }
  if (kind == AuthRequestKind::kRoleDelete) {
    const auto request = Parse<etcdserverpb::AuthRoleDeleteRequest>(body);
    return request ? store.RoleDelete(request->role(), batch) : Unreadable("role delete");
  }
  if (kind == AuthRequestKind::kRoleGrantPermission) {
    const auto request = Parse<etcdserverpb::AuthRoleGrantPermissionRequest>(body);
    if (!request) return Unreadable("permission grant");
    return store.RoleGrantPermission(request->name(),
                                     request->has_perm() ? &request->perm() : nullptr, batch,
                                     position.as_etcd);
  }
  const auto request = Parse<etcdserverpb::AuthRoleRevokePermissionRequest>(body);
  if (!request) return Unreadable("permission revoke");
  return store.RoleRevokePermission(request->role(), {request->key(), request->range_end()}, batch);
}

}  // namespace

std::string EncodePasswordHash(std::string_view hash) {
  return absl::Base64Escape(absl::string_view(hash.data(), hash.size()));
}

absl::Status ApplyAuthRequest(const InternalRequest& request, AuthPosition position,
                              auth::AuthStore& store, mvcc::Batch& batch, std::string* reply) {
  const auto kind = static_cast<AuthRequestKind>(request.kind);
  if (kind == AuthRequestKind::kAuthenticate) {
    return Authenticate(request.body, position.token_index, store, reply);
  }
  ETCDD_RETURN_IF_ERROR(store.CheckAdmin({std::string(request.username), request.auth_revision}));
  switch (kind) {
    case AuthRequestKind::kEnable:
      return store.Enable(batch);
    case AuthRequestKind::kDisable:
      store.Disable(batch);
      return absl::OkStatus();
    case AuthRequestKind::kUserAdd:
    case AuthRequestKind::kUserDelete:
    case AuthRequestKind::kUserChangePassword:
    case AuthRequestKind::kUserGrantRole:
    case AuthRequestKind::kUserRevokeRole:
      return ApplyToUser(kind, request.body, position, store, batch);
    case AuthRequestKind::kRoleAdd:
    case AuthRequestKind::kRoleDelete:
    case AuthRequestKind::kRoleGrantPermission:
    case AuthRequestKind::kRoleRevokePermission:
      return ApplyToRole(kind, request.body, position, store, batch);
    case AuthRequestKind::kAuthenticate:
      break;
  }
  return absl::OkStatus();  // a question of another member's making: no effect
}

}  // namespace etcdd::apply
