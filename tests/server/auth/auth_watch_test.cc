// Watches under authentication: who may open one, and what ends it.

#include <string>

#include "tests/server/auth/auth_service_fixture.h"

namespace etcdd::server {
namespace {

using authpb::Permission;
using etcdserverpb::WatchResponse;

class AuthWatchTest : public AuthServiceTest {
 protected:
  void SetUp() override {
    AuthServiceTest::SetUp();
    AddUser("alice", {{"r", Permission::READ, "a", "c"}, {"s", Permission::READ, "x"}});
    AddUser("bob", {});
  }
  std::shared_ptr<rpc::FakeStream> OpenWatch(const std::string& user) {
    return Open("Watch/Watch", As(user));
  }
  void Create(const std::shared_ptr<rpc::FakeStream>& stream, const std::string& key,
              const std::string& range_end = "") {
    etcdserverpb::WatchRequest request;
    request.mutable_create_request()->set_key(key);
    request.mutable_create_request()->set_range_end(range_end);
    stream->Receive(request.SerializeAsString());
    member_.Run();
  }
  // The last response. Fails unless there are `count` in all.
  static WatchResponse Last(const std::shared_ptr<rpc::FakeStream>& stream, size_t count) {
    WatchResponse response;
    EXPECT_EQ(stream->sent.size(), count);
    if (!stream->sent.empty()) {
      EXPECT_TRUE(response.ParseFromString(stream->sent.back()));
    }
    return response;
  }
  static void ExpectRefused(const WatchResponse& response, const std::string& reason) {
    EXPECT_TRUE(response.created() && response.canceled());
    EXPECT_EQ(response.watch_id(), -1);
    EXPECT_EQ(response.cancel_reason(), reason);
  }
  // The stream has ended with `error`, after `count` responses.
  static void ExpectEnded(const std::shared_ptr<rpc::FakeStream>& stream, size_t count,
                          ErrorId error) {
    EXPECT_EQ(stream->sent.size(), count);
    EXPECT_THAT(stream->status.value_or(absl::OkStatus()), Fails(error));
  }
};

constexpr char kDenied[] =
    "rpc error: code = PermissionDenied desc = etcdserver: permission denied";

TEST_F(AuthWatchTest, RefusalsLeaveTheStreamUsable) {  // WATCH-006, AUTH-032
  EnableAuth();
  const auto stream = OpenWatch("alice");
  Create(stream, "b", "d");
  ExpectRefused(Last(stream, 1), kDenied);
  Create(stream, "a");
  EXPECT_FALSE(Last(stream, 2).canceled());
  EXPECT_EQ(Last(stream, 2).watch_id(), 0);
}

TEST_F(AuthWatchTest, AStreamWithoutALoginEndsAfterItsRefusal) {  // WATCH-006
  EnableAuth();
  const auto anonymous = OpenWatch("");
  Create(anonymous, "a");
  ExpectRefused(Last(anonymous, 1),
                "rpc error: code = InvalidArgument desc = etcdserver: user name is empty");
  ExpectEnded(anonymous, 1, ErrorId::kUserEmpty);
  rpc::FakeHeaders junk;
  junk.metadata["token"] = "junk";
  const auto unknown = Open("Watch/Watch", junk);
  Create(unknown, "a");
  ExpectRefused(Last(unknown, 1),
                "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token");
  ExpectEnded(unknown, 1, ErrorId::kInvalidAuthToken);
}

TEST_F(AuthWatchTest, OneKeyDoesNotOpenAllThatFollow) {  // WATCH-007
  EnableAuth();
  const auto stream = OpenWatch("alice");
  Create(stream, "x", std::string(kToTheEnd, 1));
  ExpectRefused(Last(stream, 1), kDenied);
}

TEST_F(AuthWatchTest, APermissionTakenAwayEndsItsWatches) {
  EnableAuth();
  const auto stream = OpenWatch("alice");
  Create(stream, "a", "c");
  Create(stream, "x");
  const auto of_root = OpenWatch("root");
  Create(of_root, "a", "c");
  ASSERT_TRUE(GrantRole("bob", "r", "root").ok());  // takes nothing away
  EXPECT_EQ(stream->sent.size(), 2u);
  ASSERT_TRUE(RevokeRole("alice", "r", "root").ok());
  const WatchResponse ended = Last(stream, 3);
  EXPECT_TRUE(ended.canceled() && !ended.created());
  EXPECT_EQ(ended.watch_id(), 0);
  EXPECT_EQ(ended.cancel_reason(), kDenied);
  ASSERT_TRUE(Put("root", "a").ok());
  ASSERT_TRUE(Put("root", "x").ok());
  const WatchResponse event = Last(stream, 4);  // of the other watch, which goes on
  EXPECT_EQ(event.watch_id(), 1);
  EXPECT_EQ(event.events_size(), 1);
  EXPECT_EQ(Last(of_root, 2).events_size(), 1);

  etcdserverpb::AuthUserDeleteRequest erase;
  erase.set_name("alice");
  ASSERT_TRUE(CallAs("root", "Auth/UserDelete", erase).ok());
  ExpectEnded(stream, 4, ErrorId::kPermissionDenied);
  EXPECT_EQ(member_.server->watch_hub().stats().watchers, 1u);
}

TEST_F(AuthWatchTest, AWatchWithoutAUserEndsWhenAuthIsEnabled) {  // WATCH-008
  const auto stream = OpenWatch("");
  Create(stream, "a");
  EnableAuth();
  ASSERT_TRUE(Put("root", "a").ok());
  ExpectEnded(stream, 1, ErrorId::kUserEmpty);
}

TEST_F(AuthWatchTest, AWatchOutlivesItsTokenButNotThePassword) {
  EnableAuth();
  const auto stream = OpenWatch("alice");
  Create(stream, "a", "c");
  member_.clock.AdvanceBy(auth::kSimpleTokenTtlDefault);
  tokens_.clear();
  Create(stream, "x");
  EXPECT_TRUE(Last(stream, 2).canceled());
  ASSERT_TRUE(GrantRole("bob", "r", "root").ok());
  ASSERT_TRUE(CallAs("root", "Auth/AuthDisable", etcdserverpb::AuthDisableRequest()).ok());
  ASSERT_TRUE(CallAs("", "Auth/AuthEnable", etcdserverpb::AuthEnableRequest()).ok());
  tokens_.clear();
  ASSERT_TRUE(Put("root", "a").ok());
  EXPECT_EQ(Last(stream, 3).events_size(), 1);

  etcdserverpb::AuthUserChangePasswordRequest change;
  change.set_name("alice");
  change.set_password("new");
  ASSERT_TRUE(CallAs("root", "Auth/UserChangePassword", change).ok());
  ASSERT_TRUE(Put("root", "a").ok());
  ExpectEnded(stream, 3, ErrorId::kInvalidAuthToken);
}

TEST_F(AuthWatchTest, NoEventBehindARevocationInTheSameBatchIsSent) {
  EnableAuth();
  const auto stream = OpenWatch("alice");
  Create(stream, "a");
  const rpc::FakeHeaders root = As("root");
  etcdserverpb::PutRequest put;
  put.set_key("a");
  etcdserverpb::AuthUserRevokeRoleRequest revoke;
  revoke.set_name("alice");
  revoke.set_role("r");
  Begin("KV/Put", put, root);
  Begin("Auth/UserRevokeRole", revoke, root);
  const std::string body = put.SerializeAsString();
  member_.server->writes().Put(*apply::ParsePut(body), body, [](absl::Status, std::string) {},
                               {"root", auth::kAnyRevision});
  member_.Run();
  ASSERT_EQ(revision(), 3);
  ExpectEnded(stream, 2, ErrorId::kPermissionDenied);  // after "created" and the first event
}

TEST_F(AuthWatchTest, AStreamThatEndedIsNotAskedAgain) {
  EnableAuth();
  const auto stream = OpenWatch("alice");
  Create(stream, "a");
  stream->Close();
  ASSERT_TRUE(RevokeRole("alice", "r", "root").ok());
  EXPECT_EQ(stream->sent.size(), 1u);
}

class FullMemberWatchTest : public AuthWatchTest {
 protected:
  FullMemberWatchTest() { member_.clients.open_bytes_max = 40'000; }
};

TEST_F(FullMemberWatchTest, WatchesAreRefusedForWantOfMemory) {
  EnableAuth();
  const auto stream = OpenWatch("alice");
  size_t created = 0;
  for (Create(stream, "a"); !Last(stream, created + 1).canceled(); Create(stream, "a")) {
    ASSERT_LT(++created, 1000u);
    member_.clock.AdvanceBy(kHousekeepingInterval);
  }
  EXPECT_GT(created, 10u);
  ExpectRefused(Last(stream, created + 1),
                "rpc error: code = ResourceExhausted desc = etcdserver: no memory for new leases "
                "and watches on this member; cancel some watches, use another member, or raise "
                "this member's memory limit");
  EXPECT_EQ(member_.server->watch_hub().stats().watchers, created);
  // Who may not watch hears of that, and nothing of the member.
  Create(stream, "d");
  ExpectRefused(Last(stream, created + 2), kDenied);

  const auto single = OpenWatch("alice");  // as through the gateway
  Create(single, "a");
  single->HalfClose();
  member_.Run();
  EXPECT_FALSE(single->status.has_value()) << "its client would ask again at once";
  member_.clock.AdvanceBy(absl::Seconds(1));
  member_.Run();
  EXPECT_TRUE(absl::IsResourceExhausted(single->status.value_or(absl::OkStatus())));
}

TEST_F(AuthWatchTest, RangeStreamNeedsItsRange) {  // KV-067
  EnableAuth();
  etcdserverpb::RangeRequest request;
  request.set_key("a");
  request.set_range_end("d");
  const auto denied = Open("KV/RangeStream", As("alice"));
  denied->Receive(request.SerializeAsString());
  member_.Run();
  ASSERT_TRUE(denied->status.has_value());
  EXPECT_THAT(*denied->status, Fails(ErrorId::kPermissionDenied));
  request.set_range_end("c");
  const auto allowed = Open("KV/RangeStream", As("alice"));
  allowed->Receive(request.SerializeAsString());
  member_.Run();
  ASSERT_TRUE(allowed->status.has_value());
  EXPECT_TRUE(allowed->status->ok()) << *allowed->status;
}

}  // namespace
}  // namespace etcdd::server
