#include "server/apply/auth_requests.h"

#include <optional>

#include "absl/strings/escaping.h"
#include "proto/raft_internal.pb.h"
#include "server/apply/request_reader.h"
#include "server/auth/password_hash.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"
#include "server/base/text/pem.h"

namespace etcdd::apply {
namespace {

// nullopt: the hash is no base64. An empty hash lets nobody log in: an entry without password and
// hash gives it, and so does a password with a zero byte.
//
// Members of etcd 3.4 put the password itself into the log, and each hashes it for itself, with a
// salt of its own. Here the entry gives the salt: nobody else has it, and whoever applies the entry
// gets the same hash. It takes a while, but it is seldom.
template <typename Request>
std::optional<std::string> PasswordHashOf(const Request& request, AuthPosition position) {
  if (request.password().empty() || !request.hashedpassword().empty()) {
    return DecodePasswordHash(request.hashedpassword());
  }
  std::string salt;
  base::AppendBigEndian64(position.cluster_id, &salt);
  base::AppendBigEndian64(position.index, &salt);
  const std::string_view password = request.password();
  return auth::HashPassword(password.substr(0, auth::kPasswordBytesMax), auth::kBcryptCostDefault,
                            salt)
      .value_or("");
}

absl::Status Authenticate(const etcdserverpb::InternalAuthenticateRequest& request,
                          uint64_t token_index, auth::AuthStore& store, std::string* reply) {
  const auth::Authentication login{request.name(), request.simple_token(), token_index};
  ETCDD_ASSIGN_OR_RETURN(const std::string token, store.Authenticate(login));
  base::AppendBytesField(2, token, reply);
  return absl::OkStatus();
}

absl::Status UserAdd(const etcdserverpb::AuthUserAddRequest& request, AuthPosition position,
                     auth::AuthStore& store, mvcc::Batch& batch) {
  if (request.options().no_password()) return store.UserAdd({request.name(), {}, true}, batch);
  const auto hash = PasswordHashOf(request, position);
  // etcd's error, and like etcd after those about the name.
  if (!hash && !request.name().empty() && !store.UserGet(request.name()).ok()) {
    return base::ApiError(base::ErrorId::kNoPasswordUser);
  }
  return store.UserAdd({request.name(), hash.value_or(""), false}, batch);
}

absl::Status ChangePassword(const etcdserverpb::AuthUserChangePasswordRequest& request,
                            AuthPosition position, auth::AuthStore& store, mvcc::Batch& batch) {
  const auto hash = PasswordHashOf(request, position);
  if (!hash && store.HasPassword(request.name())) {
    return base::ApiError(base::ErrorId::kNoPasswordUser);
  }
  return store.UserChangePassword(request.name(), hash.value_or(""), batch);
}

}  // namespace

std::string EncodePasswordHash(std::string_view hash) {
  return absl::Base64Escape(absl::string_view(hash.data(), hash.size()));
}

std::optional<std::string> DecodePasswordHash(std::string_view text) {
  return base::DecodePaddedBase64(text, "\r\n");
}

absl::Status ApplyAuthRequest(const InternalRequest& request, const ParsedRequest& read,
                              AuthPosition position, auth::AuthStore& store, mvcc::Batch& batch,
                              std::string* reply) {
  const auto kind = static_cast<AuthRequestKind>(request.kind);
  if (kind == AuthRequestKind::kAuthenticate) {
    return Authenticate(read.as<etcdserverpb::InternalAuthenticateRequest>(), position.token_index,
                        store, reply);
  }
  ETCDD_RETURN_IF_ERROR(store.CheckAdmin({std::string(request.username), request.auth_revision}));
  switch (kind) {
    case AuthRequestKind::kEnable:
      return store.Enable(batch);
    case AuthRequestKind::kDisable:
      store.Disable(batch);
      return absl::OkStatus();
    case AuthRequestKind::kUserAdd:
      return UserAdd(read.as<etcdserverpb::AuthUserAddRequest>(), position, store, batch);
    case AuthRequestKind::kUserDelete:
      return store.UserDelete(read.as<etcdserverpb::AuthUserDeleteRequest>().name(), batch);
    case AuthRequestKind::kUserChangePassword:
      return ChangePassword(read.as<etcdserverpb::AuthUserChangePasswordRequest>(), position, store,
                            batch);
    case AuthRequestKind::kUserGrantRole: {
      const auto& grant = read.as<etcdserverpb::AuthUserGrantRoleRequest>();
      return store.UserGrantRole(grant.user(), grant.role(), batch);
    }
    case AuthRequestKind::kUserRevokeRole: {
      const auto& revoke = read.as<etcdserverpb::AuthUserRevokeRoleRequest>();
      return store.UserRevokeRole(revoke.name(), revoke.role(), batch);
    }
    case AuthRequestKind::kRoleAdd:
      return store.RoleAdd(read.as<etcdserverpb::AuthRoleAddRequest>().name(), batch);
    case AuthRequestKind::kRoleDelete:
      return store.RoleDelete(read.as<etcdserverpb::AuthRoleDeleteRequest>().role(), batch);
    case AuthRequestKind::kRoleGrantPermission: {
      const auto& grant = read.as<etcdserverpb::AuthRoleGrantPermissionRequest>();
      return store.RoleGrantPermission(grant.name(), grant.has_perm() ? &grant.perm() : nullptr,
                                       batch, position.as_etcd);
    }
    case AuthRequestKind::kRoleRevokePermission: {
      const auto& revoke = read.as<etcdserverpb::AuthRoleRevokePermissionRequest>();
      return store.RoleRevokePermission(revoke.role(), {revoke.key(), revoke.range_end()}, batch);
    }
    case AuthRequestKind::kAuthenticate:
      break;
  }
  return absl::OkStatus();  // a question of another member's making: no effect
}

}  // namespace etcdd::apply
