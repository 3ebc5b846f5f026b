// Who asks: tokens, certificates, logins, and what a method wants of its caller.

#include <string>

#include "absl/strings/str_cat.h"
#include "server/auth/password_hash.h"
#include "tests/server/auth/auth_service_fixture.h"

namespace etcdd::server {
namespace {

using authpb::Permission;
using etcdserverpb::AlarmRequest;

class AuthIdentityTest : public AuthServiceTest {
 protected:
  void SetUp() override {
    member_.options.client_cert_auth = true;
    AuthServiceTest::SetUp();
  }
  absl::Status GetA(rpc::FakeHeaders headers) {
    etcdserverpb::RangeRequest request;
    request.set_key("a");
    return Call("KV/Range", request, std::move(headers));
  }
  void AliceMayReadA() { AddUser("alice", {{"r", Permission::READ, "a"}}); }
};

TEST_F(AuthIdentityTest, WhileAuthIsOffNobodyIsAsked) {  // AUTH-002, AUTH-003
  rpc::FakeHeaders junk;
  junk.metadata["token"] = "junk";
  EXPECT_TRUE(GetA(junk).ok());
  EXPECT_THAT(LogIn("root", "root"), Fails(ErrorId::kAuthNotEnabled));
  etcdserverpb::AuthStatusResponse status;
  ASSERT_TRUE(Call("Auth/AuthStatus", etcdserverpb::AuthStatusRequest(), junk, &status).ok());
  EXPECT_FALSE(status.enabled());
  EXPECT_EQ(status.authrevision(), 1u);  // AUTH-005
}

TEST_F(AuthIdentityTest, TheStatusNeedsNoCredentials) {  // AUTH-004
  EnableAuth();
  rpc::FakeHeaders junk;
  junk.metadata["token"] = "junk";
  etcdserverpb::AuthStatusResponse status;
  ASSERT_TRUE(Call("Auth/AuthStatus", etcdserverpb::AuthStatusRequest(), junk, &status).ok());
  EXPECT_TRUE(status.enabled());
  EXPECT_EQ(status.authrevision(), 3u);  // a user and his role
}

TEST_F(AuthIdentityTest, WhereATokenTravels) {  // AUTH-040
  AliceMayReadA();
  EnableAuth();
  const std::string token = Token("alice");
  for (const char* name : {"token", "authorization"}) {
    for (const char* before : {"", "Bearer "}) {
      rpc::FakeHeaders headers;
      headers.metadata[name] = before + token;
      EXPECT_TRUE(GetA(headers).ok()) << name << " " << before;
    }
  }
  rpc::FakeHeaders both;
  both.metadata["token"] = "junk";
  both.metadata["authorization"] = token;
  EXPECT_THAT(GetA(both), Fails(ErrorId::kInvalidAuthToken));
  EXPECT_THAT(GetA({}), Fails(ErrorId::kUserEmpty));
}

TEST_F(AuthIdentityTest, AnUnknownTokenIsToldAfterWhatIsWrongWithTheRequest) {
  EnableAuth();
  rpc::FakeHeaders junk;
  junk.metadata["token"] = "junk";
  EXPECT_THAT(Call("KV/Put", etcdserverpb::PutRequest(), junk), Fails(ErrorId::kEmptyKey));
  etcdserverpb::PutRequest put;
  put.set_key("a");
  EXPECT_THAT(Call("KV/Put", put, junk), Fails(ErrorId::kInvalidAuthToken));
  EXPECT_THAT(Call("KV/Txn", etcdserverpb::TxnRequest(), junk), Fails(ErrorId::kInvalidAuthToken));
  EXPECT_THAT(Call("KV/Compact", etcdserverpb::CompactionRequest(), junk),
              Fails(ErrorId::kInvalidAuthToken));
}

// The other members know the token from the log. One that has not got so far waits for it.
TEST_F(AuthIdentityTest, ATokenThatThisMemberIsAboutToLearn) {  // AUTH-042
  AliceMayReadA();
  EnableAuth();
  const uint64_t applied = member_.server->applied_index();
  const std::string prefix = "abcdefghijklmnop";
  rpc::FakeHeaders headers;
  headers.metadata["token"] = absl::StrCat(prefix, ".", applied);
  etcdserverpb::RangeRequest request;
  request.set_key("a");
  const auto call = Begin("KV/Range", request, headers);
  const auto watch = Open("Watch/Watch", headers);
  etcdserverpb::WatchRequest create;
  create.mutable_create_request()->set_key("a");
  watch->Receive(create.SerializeAsString());
  member_.Run();
  EXPECT_FALSE(call->finished);
  EXPECT_TRUE(watch->sent.empty());
  ASSERT_TRUE(member_.tokens->Assign({"alice", prefix, applied}).ok());
  ASSERT_TRUE(Put("root", "x").ok());  // more is applied
  EXPECT_TRUE(call->finished && call->status.ok()) << call->status;
  ASSERT_EQ(watch->sent.size(), 1u);
  etcdserverpb::WatchResponse created;
  ASSERT_TRUE(created.ParseFromString(watch->sent[0]));
  EXPECT_TRUE(created.created() && !created.canceled()) << created.DebugString();
}

TEST_F(AuthIdentityTest, ATokenThatNeverComesIsUnknownAfterASecond) {
  EnableAuth();
  rpc::FakeHeaders headers;
  headers.metadata["token"] = "abcdefghijklmnop.999999999";
  etcdserverpb::RangeRequest request;
  request.set_key("a");
  const auto call = Begin("KV/Range", request, headers);
  member_.Run();
  EXPECT_FALSE(call->finished);
  member_.clock.AdvanceBy(Timeouts().CatchUp() + kHousekeepingInterval);
  ASSERT_TRUE(call->finished);
  EXPECT_THAT(call->status, Fails(ErrorId::kInvalidAuthToken));
}

TEST_F(AuthIdentityTest, ACertificateNamesItsUser) {  // AUTH-047, AUTH-048
  AliceMayReadA();
  etcdserverpb::AuthUserAddRequest machine;
  machine.set_name("machine");
  machine.mutable_options()->set_no_password(true);
  ASSERT_TRUE(CallAs("", "Auth/UserAdd", machine).ok());
  ASSERT_TRUE(GrantRole("machine", "r").ok());
  EnableAuth();
  rpc::FakeHeaders by_certificate;
  for (const char* name : {"alice", "machine"}) {
    by_certificate.common_name = name;
    EXPECT_TRUE(GetA(by_certificate).ok()) << name;
  }
  by_certificate.common_name = "stranger";
  EXPECT_THAT(GetA(by_certificate), Fails(ErrorId::kPermissionDenied));  // AUTH-028
  by_certificate.metadata["token"] = Token("alice");                     // a token wins
  EXPECT_TRUE(GetA(by_certificate).ok());

  rpc::FakeHeaders through_gateway;
  through_gateway.common_name = "alice";
  through_gateway.metadata["grpcgateway-accept"] = "*/*";
  EXPECT_THAT(GetA(through_gateway), Fails(ErrorId::kUserEmpty));
  EXPECT_THAT(LogIn("machine", "x"), Fails(ErrorId::kNoPasswordUser));  // ERR-010
}

TEST_F(AuthIdentityTest, ACertificateWithoutANameListsTheMembersAndAsksForTheStatus) {  // AUTH-049
  EnableAuth();
  const auto lists = [this](const rpc::FakeHeaders& headers) {
    return Call("Cluster/MemberList", etcdserverpb::MemberListRequest(), headers).ok();
  };
  rpc::FakeHeaders headers;
  EXPECT_FALSE(lists(headers)) << "a port without TLS";
  headers.is_tls = true;
  EXPECT_TRUE(lists(headers));
  EXPECT_TRUE(Call("Maintenance/Status", etcdserverpb::StatusRequest(), headers).ok());
  EXPECT_THAT(GetA(headers), Fails(ErrorId::kUserEmpty));
  for (const char* name : {"token", "grpcgateway-accept"}) {
    headers.metadata = {{name, "any"}};
    EXPECT_FALSE(lists(headers)) << name;
  }
  headers.metadata.clear();
  member_.options.client_cert_auth = false;
  Restart();
  EXPECT_FALSE(lists(headers));
}

TEST_F(AuthIdentityTest, ACertificateThatWasNotAskedForNamesNobody) {
  Stop();
  member_.options.client_cert_auth = false;
  Start();
  AliceMayReadA();
  EnableAuth();
  rpc::FakeHeaders by_certificate;
  by_certificate.common_name = "alice";
  EXPECT_THAT(GetA(by_certificate), Fails(ErrorId::kUserEmpty));
}

TEST_F(AuthIdentityTest, WrongPasswordsAndUnknownUsers) {  // AUTH-041
  EnableAuth();
  EXPECT_TRUE(LogIn("root", "root").ok());
  EXPECT_THAT(LogIn("root", "Root"), Fails(ErrorId::kAuthFailed));
  EXPECT_THAT(LogIn("ghost", "root"), Fails(ErrorId::kAuthFailed));
  EXPECT_THAT(LogIn("", ""), Fails(ErrorId::kAuthFailed));
}

TEST_F(AuthIdentityTest, APasswordChangedWhileItWasCompared) {  // AUTH-041
  EnableAuth();
  auto outcome = std::make_shared<Outcome>();
  int turns = 0;
  Login login{"root", "root", [this, &turns] {
                if (++turns > 1) return true;
                auto batch = member_.backend->NewBatch();
                const auto hash =
                    auth::HashPassword("new", auth::kBcryptCostMin, std::string(16, 's'));
                EXPECT_TRUE(member_.server->auth().UserChangePassword("root", *hash, *batch).ok());
                return true;
              }};
  member_.server->users().Authenticate(std::move(login),
                                       [outcome](absl::Status status, std::string) {
                                         *outcome = {true, std::move(status), {}};
                                       });
  member_.Run();
  EXPECT_EQ(turns, 2);
  EXPECT_TRUE(outcome->done);
  EXPECT_THAT(outcome->status, Fails(ErrorId::kAuthFailed));
}

TEST_F(AuthIdentityTest, WhatEndsATokensLife) {  // AUTH-012, AUTH-042
  AliceMayReadA();
  AddUser("bob", {});
  EnableAuth();
  EXPECT_TRUE(Get("alice", "a").ok());
  etcdserverpb::AuthUserChangePasswordRequest change;
  change.set_name("alice");
  change.set_password("alice");
  ASSERT_TRUE(CallAs("root", "Auth/UserChangePassword", change).ok());
  EXPECT_THAT(Get("alice", "a"), Fails(ErrorId::kInvalidAuthToken));
  tokens_.erase("alice");
  EXPECT_TRUE(Get("alice", "a").ok());

  member_.clock.AdvanceBy(absl::Seconds(299));
  EXPECT_TRUE(Get("alice", "a").ok());  // longer from now on
  member_.clock.AdvanceBy(absl::Seconds(299));
  EXPECT_TRUE(Get("alice", "a").ok());
  member_.clock.AdvanceBy(absl::Seconds(301));
  EXPECT_THAT(Get("alice", "a"), Fails(ErrorId::kInvalidAuthToken));
}

TEST_F(AuthIdentityTest, WhatMethodsWantOfTheirCaller) {  // AUTH-033, AUTH-035, AUTH-060
  AddUser("alice", {});
  EnableAuth();
  const struct {
    const char* method;
    std::unique_ptr<google::protobuf::MessageLite> request;
    bool for_users;
  } cases[] = {
      {"KV/Compact", std::make_unique<etcdserverpb::CompactionRequest>(), false},
      {"Maintenance/Defragment", std::make_unique<etcdserverpb::DefragmentRequest>(), false},
      {"Maintenance/Hash", std::make_unique<etcdserverpb::HashRequest>(), false},
      {"Maintenance/HashKV", std::make_unique<etcdserverpb::HashKVRequest>(), false},
      {"Maintenance/MoveLeader", std::make_unique<etcdserverpb::MoveLeaderRequest>(), false},
      {"Maintenance/Downgrade", std::make_unique<etcdserverpb::DowngradeRequest>(), false},
      {"Cluster/MemberRemove", std::make_unique<etcdserverpb::MemberRemoveRequest>(), false},
      {"Cluster/MemberPromote", std::make_unique<etcdserverpb::MemberPromoteRequest>(), false},
      {"Auth/AuthEnable", std::make_unique<etcdserverpb::AuthEnableRequest>(), false},
      {"Auth/AuthDisable", std::make_unique<etcdserverpb::AuthDisableRequest>(), false},
      {"Auth/UserList", std::make_unique<etcdserverpb::AuthUserListRequest>(), false},
      {"Auth/RoleList", std::make_unique<etcdserverpb::AuthRoleListRequest>(), false},
      {"Auth/UserAdd", std::make_unique<etcdserverpb::AuthUserAddRequest>(), false},
      {"Auth/RoleAdd", std::make_unique<etcdserverpb::AuthRoleAddRequest>(), false},
      {"Cluster/MemberList", std::make_unique<etcdserverpb::MemberListRequest>(), true},
      {"Maintenance/Status", std::make_unique<etcdserverpb::StatusRequest>(), true},
      {"Maintenance/Alarm", std::make_unique<AlarmRequest>(), true},
      {"Lease/LeaseGrant", std::make_unique<etcdserverpb::LeaseGrantRequest>(), true},
      {"Lease/LeaseLeases", std::make_unique<etcdserverpb::LeaseLeasesRequest>(), true}};
  for (const auto& [method, request, for_users] : cases) {
    EXPECT_THAT(CallAs("", method, *request), Fails(ErrorId::kUserEmpty)) << method;
    const absl::Status as_user = CallAs("alice", method, *request);
    if (for_users) {
      EXPECT_TRUE(as_user.ok()) << method << as_user;
    } else {
      EXPECT_THAT(as_user, Fails(ErrorId::kPermissionDenied)) << method;
    }
  }
  AlarmRequest raise;
  raise.set_action(AlarmRequest::ACTIVATE);
  EXPECT_THAT(CallAs("alice", "Maintenance/Alarm", raise), Fails(ErrorId::kPermissionDenied));
  EXPECT_TRUE(CallAs("root", "Maintenance/Alarm", raise).ok());
  EXPECT_TRUE(CallAs("root", "KV/Compact", etcdserverpb::CompactionRequest()).ok());
  EXPECT_TRUE(CallAs("root", "Auth/AuthEnable", etcdserverpb::AuthEnableRequest()).ok());
}

TEST_F(AuthIdentityTest, ClientsOfEtcd34MayDoMore) {
  Stop();
  member_.options.allow_etcd34_clients = true;
  Start();
  EnableAuth();
  EXPECT_TRUE(CallAs("", "Cluster/MemberList", etcdserverpb::MemberListRequest()).ok());
  EXPECT_THAT(CallAs("", "Maintenance/Status", etcdserverpb::StatusRequest()),
              Fails(ErrorId::kUserEmpty));
  const auto stream = Open("Lease/LeaseKeepAlive", {});
  etcdserverpb::LeaseKeepAliveRequest renewal;
  renewal.set_id(7);  // there is none: TTL 0
  stream->Receive(renewal.SerializeAsString());
  member_.Run();
  EXPECT_EQ(stream->sent.size(), 1u);
}

TEST_F(AuthIdentityTest, AVersionThatIsNoTextIsRefused) {  // SRV-043
  rpc::FakeHeaders headers;
  headers.metadata["client-api-version"] = "3.7";
  etcdserverpb::RangeRequest request;
  request.set_key("a");
  EXPECT_TRUE(Call("KV/Range", request, headers).ok());
  headers.metadata["client-api-version"] = "\xff";
  EXPECT_THAT(Call("KV/Range", request, headers), Fails(ErrorId::kInvalidClientAPIVersion));
}

TEST_F(AuthIdentityTest, OneselfMayBeAskedAbout) {  // AUTH-034
  AddUser("alice", {{"r", Permission::READ, "a"}});
  AddUser("bob", {{"s", Permission::READ, "b"}});
  EnableAuth();
  etcdserverpb::AuthUserGetRequest user;
  etcdserverpb::AuthRoleGetRequest role;
  user.set_name("alice");
  role.set_role("r");
  etcdserverpb::AuthUserGetResponse roles;
  etcdserverpb::AuthRoleGetResponse permissions;
  ASSERT_TRUE(CallAs("alice", "Auth/UserGet", user, &roles).ok());
  EXPECT_THAT(roles.roles(), ::testing::ElementsAre("r"));
  ASSERT_TRUE(CallAs("alice", "Auth/RoleGet", role, &permissions).ok());
  ASSERT_EQ(permissions.perm_size(), 1);
  EXPECT_EQ(permissions.perm(0).key(), "a");
  EXPECT_THAT(CallAs("bob", "Auth/UserGet", user), Fails(ErrorId::kPermissionDenied));
  EXPECT_THAT(CallAs("bob", "Auth/RoleGet", role), Fails(ErrorId::kPermissionDenied));
  EXPECT_THAT(CallAs("", "Auth/UserGet", user), Fails(ErrorId::kUserEmpty));
  // Nobody may ask about nobody.
  user.clear_name();
  EXPECT_THAT(CallAs("", "Auth/UserGet", user), Fails(ErrorId::kUserNotFound));
  rpc::FakeHeaders junk;
  junk.metadata["token"] = "junk";
  EXPECT_THAT(Call("Auth/UserGet", user, junk), Fails(ErrorId::kInvalidAuthToken));
}

}  // namespace
}  // namespace etcdd::server
