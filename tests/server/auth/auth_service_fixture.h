#pragma once

// A member behind all its services, and clients that log in.
//
//   AddUser("alice", {{"r", authpb::Permission::READ, "a", "c"}});
//   EnableAuth();                                    // user root, password "root"
//   EXPECT_THAT(Put("alice", "b"), Fails(kPermissionDenied));
//   EXPECT_TRUE(Put("root", "b").ok());

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/rpc/services.h"
#include "tests/server/member/member_fixture.h"
#include "tests/server/rpc/fake_call.h"

namespace etcdd::server {

inline constexpr char kToTheEnd[] = {'\0'};
using base::ErrorId;

MATCHER_P(Fails, id, "") { return base::IsApiError(arg, id); }

class AuthServiceTest : public ::testing::Test {
 protected:
  struct Grant {
    std::string role;
    authpb::Permission::Type type = authpb::Permission::READ;
    std::string key;
    std::string range_end = {};
  };

  void SetUp() override { Start(); }
  void TearDown() override { Stop(); }

  void Start() {
    const absl::Status status = member_.Start();
    ASSERT_TRUE(status.ok()) << status;
    EtcdServer* server = member_.server.get();
    dispatcher_ = rpc::MakeServices({server, &server->strand(), &member_.clock});
  }
  // As the daemon does: the server answers, the connections end, the server goes.
  void Stop() {
    if (member_.server == nullptr) return;
    member_.server->Stop(absl::UnavailableError("etcdserver: server stopped"));
    for (const auto& stream : streams_) stream->Close();
    streams_.clear();
    dispatcher_.reset();
    member_.Stop();
  }
  void Restart() {
    Stop();
    member_.Crash();
    tokens_.clear();
    Start();
  }

  // --- Calls. `method` without its package: "KV/Put". ---

  std::shared_ptr<rpc::FakeCall> Begin(const std::string& method,
                                       const google::protobuf::MessageLite& request,
                                       rpc::FakeHeaders headers) {
    auto call =
        std::make_shared<rpc::FakeCall>("/etcdserverpb." + method, request.SerializeAsString());
    call->headers = std::move(headers);
    dispatcher_->Dispatch(std::shared_ptr<rpc::Call>(call));
    return call;
  }
  absl::Status Call(const std::string& method, const google::protobuf::MessageLite& request,
                    rpc::FakeHeaders headers, google::protobuf::MessageLite* reply = nullptr) {
    const auto call = Begin(method, request, std::move(headers));
    member_.Run();
    EXPECT_TRUE(call->finished) << method;
    if (call->status.ok() && reply != nullptr) {
      EXPECT_TRUE(reply->ParseFromString(call->reply));
    }
    return call->status;
  }
  // As a user who logs in at need; "" is nobody.
  absl::Status CallAs(const std::string& user, const std::string& method,
                      const google::protobuf::MessageLite& request,
                      google::protobuf::MessageLite* reply = nullptr) {
    return Call(method, request, As(user), reply);
  }
  rpc::FakeHeaders As(const std::string& user) {
    rpc::FakeHeaders headers;
    if (!user.empty()) headers.metadata["token"] = Token(user);
    return headers;
  }
  std::string Token(const std::string& user) {
    std::string& token = tokens_[user];
    if (token.empty()) {
      EXPECT_TRUE(LogIn(user, user, &token).ok()) << user;
    }
    return token;
  }
  absl::Status LogIn(const std::string& user, const std::string& password,
                     std::string* token = nullptr) {
    etcdserverpb::AuthenticateRequest request;
    request.set_name(user);
    request.set_password(password);
    etcdserverpb::AuthenticateResponse reply;
    const absl::Status status = Call("Auth/Authenticate", request, {}, &reply);
    if (token != nullptr) *token = reply.token();
    return status;
  }

  // --- Users and roles; `as` is who changes them ---

  absl::Status UserAdd(const std::string& name, const std::string& password,
                       const std::string& as = "") {
    etcdserverpb::AuthUserAddRequest request;
    request.set_name(name);
    request.set_password(password);
    return CallAs(as, "Auth/UserAdd", request);
  }
  absl::Status GrantRole(const std::string& user, const std::string& role,
                         const std::string& as = "") {
    etcdserverpb::AuthUserGrantRoleRequest request;
    request.set_user(user);
    request.set_role(role);
    return CallAs(as, "Auth/UserGrantRole", request);
  }
  absl::Status RevokeRole(const std::string& user, const std::string& role, const std::string& as) {
    etcdserverpb::AuthUserRevokeRoleRequest request;
    request.set_name(user);
    request.set_role(role);
    return CallAs(as, "Auth/UserRevokeRole", request);
  }
  absl::Status GrantPermission(const Grant& grant, const std::string& as = "") {
    etcdserverpb::AuthRoleGrantPermissionRequest request;
    request.set_name(grant.role);
    request.mutable_perm()->set_permtype(grant.type);
    request.mutable_perm()->set_key(grant.key);
    request.mutable_perm()->set_range_end(grant.range_end);
    return CallAs(as, "Auth/RoleGrantPermission", request);
  }
  // Whose password is the name.
  void AddUser(const std::string& name, const std::vector<Grant>& grants) {
    ASSERT_TRUE(UserAdd(name, name).ok());
    for (const Grant& grant : grants) {
      etcdserverpb::AuthRoleAddRequest role;
      role.set_name(grant.role);
      CallAs("", "Auth/RoleAdd", role).IgnoreError();  // it may be there
      ASSERT_TRUE(GrantPermission(grant).ok());
      ASSERT_TRUE(GrantRole(name, grant.role).ok());
    }
  }
  void EnableAuth() {
    ASSERT_TRUE(UserAdd("root", "root").ok());
    ASSERT_TRUE(GrantRole("root", "root").ok());
    ASSERT_TRUE(CallAs("", "Auth/AuthEnable", etcdserverpb::AuthEnableRequest()).ok());
  }

  // --- Keys ---

  absl::Status Put(const std::string& user, const std::string& key, int64_t lease = 0,
                   bool prev_kv = false) {
    etcdserverpb::PutRequest request;
    request.set_key(key);
    request.set_lease(lease);
    request.set_prev_kv(prev_kv);
    return CallAs(user, "KV/Put", request);
  }
  absl::Status Get(const std::string& user, const std::string& key,
                   const std::string& range_end = "") {
    etcdserverpb::RangeRequest request;
    request.set_key(key);
    request.set_range_end(range_end);
    return CallAs(user, "KV/Range", request);
  }
  absl::Status Grant60(const std::string& user, int64_t lease) {
    etcdserverpb::LeaseGrantRequest request;
    request.set_id(lease);
    request.set_ttl(60);
    return CallAs(user, "Lease/LeaseGrant", request);
  }

  std::shared_ptr<rpc::FakeStream> Open(const std::string& method, rpc::FakeHeaders headers) {
    auto stream = std::make_shared<rpc::FakeStream>("/etcdserverpb." + method);
    stream->headers = std::move(headers);
    streams_.push_back(stream);
    dispatcher_->Dispatch(std::shared_ptr<rpc::Stream>(stream));
    return stream;
  }

  uint64_t auth_revision() const { return member_.server->auth().revision(); }
  int64_t revision() const { return member_.server->store().revision(); }

  MemberFixture member_;
  std::unique_ptr<rpc::ServiceDispatcher> dispatcher_;
  std::vector<std::shared_ptr<rpc::FakeStream>> streams_;
  std::map<std::string, std::string> tokens_;
};

}  // namespace etcdd::server
