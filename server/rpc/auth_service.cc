#include <memory>
#include <string>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/apply/auth_requests.h"
#include "server/base/api_error.h"
#include "server/rpc/answer.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using apply::AuthRequestKind;
using server::EtcdServer;

// --- Changes -------------------------------------------------------------------------------------

// One that goes into the log as it came.
template <typename Request, AuthRequestKind kKind>
void Change(EtcdServer* server, std::shared_ptr<Call> call) {
  Request request;
  if (!Parse(call->request(), &request)) return call->Finish(MalformedRequest(), {});
  const std::string_view body = call->request();
  const auth::AuthInfo& who = call->who();
  server->users().Change(kKind, body, who, FinishWith(std::move(call)));
}

// One whose password is replaced by its hash.
template <AuthRequestKind kKind, typename Request>
void ChangeWithHash(EtcdServer* server, std::shared_ptr<Call> call, Request request) {
  const std::string password = std::move(*request.mutable_password());
  request.clear_password();
  const auth::AuthInfo& who = call->who();
  const std::string name = request.name();
  server->users().HashPassword(name, password, who,
                               [server, call = std::move(call), request = std::move(request)](
                                   absl::StatusOr<std::string> hash) mutable {
                                 if (!hash.ok()) return call->Finish(hash.status(), {});
                                 request.set_hashedpassword(*std::move(hash));
                                 const auth::AuthInfo who_now = call->who();
                                 server->users().Change(kKind, request.SerializeAsString(), who_now,
                                                        FinishWith(std::move(call)));
                               });
}

void UserAdd(EtcdServer* server, std::shared_ptr<Call> call) {
  etcdserverpb::AuthUserAddRequest request;
  if (!Parse(call->request(), &request)) return call->Finish(MalformedRequest(), {});
  request.clear_hashedpassword();  // the client's word is no hash
  if (!request.options().no_password()) {
    return ChangeWithHash<AuthRequestKind::kUserAdd>(server, std::move(call), std::move(request));
  }
  request.clear_password();
  const auth::AuthInfo& who = call->who();
  server->users().Change(AuthRequestKind::kUserAdd, request.SerializeAsString(), who,
                         FinishWith(std::move(call)));
}

// AUTH-012: a password wins over a hash.
void UserChangePassword(EtcdServer* server, std::shared_ptr<Call> call) {
  etcdserverpb::AuthUserChangePasswordRequest request;
  if (!Parse(call->request(), &request)) return call->Finish(MalformedRequest(), {});
  constexpr auto kKind = AuthRequestKind::kUserChangePassword;
  if (!request.password().empty()) {
    return ChangeWithHash<kKind>(server, std::move(call), std::move(request));
  }
  const auth::AuthInfo& who = call->who();
  absl::Status may = server->auth().CheckAdmin(who);
  if (!may.ok()) return call->Finish(std::move(may), {});
  auto hash = server->users().GivenHash(request.name(), request.hashedpassword());
  if (!hash.ok()) return call->Finish(hash.status(), {});
  request.set_hashedpassword(*std::move(hash));
  server->users().Change(kKind, request.SerializeAsString(), who, FinishWith(std::move(call)));
}

void Authenticate(EtcdServer* server, std::shared_ptr<Call> call) {
  etcdserverpb::AuthenticateRequest request;
  if (!Parse(call->request(), &request)) return call->Finish(MalformedRequest(), {});
  server::Login login;
  login.name = std::move(*request.mutable_name());
  login.password = std::move(*request.mutable_password());
  login.wanted = [call] { return !call->cancelled(); };
  server->users().Authenticate(std::move(login), FinishWith(std::move(call)));
}

// --- Questions -----------------------------------------------------------------------------------

template <typename Response>
Response WithHeader(const EtcdServer& server) {
  std::string header;
  server.AppendHeader(&header);
  Response response;
  response.ParseFromString(header);
  return response;
}

// Answers with `answer(request, response)` on what is committed now. All are linearizable.
template <typename Request, typename Response>
void Ask(EtcdServer* server, std::shared_ptr<Call> call,
         absl::Status (*answer)(const auth::AuthStore& store, const auth::AuthInfo& who,
                                const Request& request, Response* response)) {
  Request request;
  if (!Parse(call->request(), &request)) return call->Finish(MalformedRequest(), {});
  server->LinearizableRead(
      [server, answer, call = std::move(call), request = std::move(request)](absl::Status status) {
        Response response = WithHeader<Response>(*server);
        if (status.ok()) status = answer(server->auth(), call->who(), request, &response);
        call->Finish(std::move(status), response.SerializeAsString());
      });
}

// AUTH-004.
absl::Status AuthStatus(const auth::AuthStore& store, const auth::AuthInfo&,
                        const etcdserverpb::AuthStatusRequest&,
                        etcdserverpb::AuthStatusResponse* response) {
  response->set_enabled(store.enabled());
  response->set_authrevision(store.revision());
  return absl::OkStatus();
}

absl::Status UserList(const auth::AuthStore& store, const auth::AuthInfo& who,
                      const etcdserverpb::AuthUserListRequest&,
                      etcdserverpb::AuthUserListResponse* response) {
  for (std::string& name : store.UserList()) response->add_users(std::move(name));
  return store.CheckAdmin(who);
}

absl::Status RoleList(const auth::AuthStore& store, const auth::AuthInfo& who,
                      const etcdserverpb::AuthRoleListRequest&,
                      etcdserverpb::AuthRoleListResponse* response) {
  for (std::string& name : store.RoleList()) response->add_roles(std::move(name));
  return store.CheckAdmin(who);
}

// AUTH-034, here and below: what concerns oneself may be asked.
absl::Status UserGet(const auth::AuthStore& store, const auth::AuthInfo& who,
                     const etcdserverpb::AuthUserGetRequest& request,
                     etcdserverpb::AuthUserGetResponse* response) {
  absl::Status may = store.CheckAdmin(who);
  if (!may.ok() && (who.unknown_token || who.username != request.name())) return may;
  auto roles = store.UserGet(request.name());
  if (!roles.ok()) return roles.status();
  for (std::string& role : *roles) response->add_roles(std::move(role));
  return absl::OkStatus();
}

absl::Status RoleGet(const auth::AuthStore& store, const auth::AuthInfo& who,
                     const etcdserverpb::AuthRoleGetRequest& request,
                     etcdserverpb::AuthRoleGetResponse* response) {
  absl::Status may = store.CheckAdmin(who);
  if (!may.ok() && !store.HasRole(who.username, request.role())) return may;
  auto permissions = store.RoleGet(request.role());
  if (!permissions.ok()) return permissions.status();
  for (authpb::Permission& permission : *permissions) *response->add_perm() = std::move(permission);
  return absl::OkStatus();
}

template <auto kAnswer, typename Request, typename Response>
void Question(EtcdServer* server, std::shared_ptr<Call> call) {
  Ask<Request, Response>(server, std::move(call), kAnswer);
}

}  // namespace

void RegisterAuth(EtcdServer* server, ServiceDispatcher* dispatcher) {
  using Handler = void (*)(EtcdServer*, std::shared_ptr<Call>);
  using Kind = AuthRequestKind;
  const struct {
    const char* method;
    Handler handler;
  } handlers[] = {
      {"AuthEnable", Change<etcdserverpb::AuthEnableRequest, Kind::kEnable>},
      {"AuthDisable", Change<etcdserverpb::AuthDisableRequest, Kind::kDisable>},
      {"AuthStatus",
       Question<AuthStatus, etcdserverpb::AuthStatusRequest, etcdserverpb::AuthStatusResponse>},
      {"Authenticate", Authenticate},
      {"UserAdd", UserAdd},
      {"UserGet",
       Question<UserGet, etcdserverpb::AuthUserGetRequest, etcdserverpb::AuthUserGetResponse>},
      {"UserList",
       Question<UserList, etcdserverpb::AuthUserListRequest, etcdserverpb::AuthUserListResponse>},
      {"UserDelete", Change<etcdserverpb::AuthUserDeleteRequest, Kind::kUserDelete>},
      {"UserChangePassword", UserChangePassword},
      {"UserGrantRole", Change<etcdserverpb::AuthUserGrantRoleRequest, Kind::kUserGrantRole>},
      {"UserRevokeRole", Change<etcdserverpb::AuthUserRevokeRoleRequest, Kind::kUserRevokeRole>},
      {"RoleAdd", Change<etcdserverpb::AuthRoleAddRequest, Kind::kRoleAdd>},
      {"RoleGet",
       Question<RoleGet, etcdserverpb::AuthRoleGetRequest, etcdserverpb::AuthRoleGetResponse>},
      {"RoleList",
       Question<RoleList, etcdserverpb::AuthRoleListRequest, etcdserverpb::AuthRoleListResponse>},
      {"RoleDelete", Change<etcdserverpb::AuthRoleDeleteRequest, Kind::kRoleDelete>},
      {"RoleGrantPermission",
       Change<etcdserverpb::AuthRoleGrantPermissionRequest, Kind::kRoleGrantPermission>},
      {"RoleRevokePermission",
       Change<etcdserverpb::AuthRoleRevokePermissionRequest, Kind::kRoleRevokePermission>}};
  for (const auto& [method, handler] : handlers) {
    dispatcher->Handle(std::string("/etcdserverpb.Auth/") + method,
                       UnaryHandler([server, handler = handler](std::shared_ptr<Call> call) {
                         handler(server, std::move(call));
                       }));
  }
}

}  // namespace etcdd::rpc
