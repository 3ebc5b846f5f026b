// What the dispatcher does for every method: the table, the judging, and the counting.

#include "server/rpc/dispatch.h"

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/rpc/methods.h"
#include "server/rpc/proxied_connection.h"
#include "tests/server/auth/auth_service_fixture.h"

namespace etcdd::server {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class DispatchTest : public AuthServiceTest {
 protected:
  std::string Page() const { return member_.server->metrics().registry.TextPage(); }
  // Requests of this method that have ended with this code.
  int Ended(const char* method, const char* code) const {
    const std::string page = Page();
    const size_t line = page.find(absl::StrCat("grpc_server_handled_total{grpc_code=\"", code,
                                               "\",grpc_method=\"", method, "\""));
    return line == std::string::npos ? -1 : std::stoi(page.substr(page.find("} ", line) + 2));
  }
};

TEST(MethodsTest, PathsAndRoutesAreUnique) {
  std::set<std::string_view> names;
  for (const rpc::Method& method : rpc::Methods()) {
    EXPECT_TRUE(names.insert(method.path).second) << method.path;
    for (const std::string_view route : method.gateway_paths) {
      EXPECT_TRUE(route.empty() || names.insert(route).second) << route;
    }
  }
}

TEST(MethodsDeathTest, AMethodWithoutARowEndsTheProcess) {
  EXPECT_DEATH(rpc::MethodAt("/etcdserverpb.KV/Peek"), "");
}

TEST_F(DispatchTest, RequestsWaitUntilTheMemberIsReady) {
  dispatcher_->quorum_wait().SetReady(false);
  const auto begin = [this](const char* method, const char* body) {
    auto call = std::make_shared<rpc::FakeCall>(method, body);
    dispatcher_->Dispatch(std::shared_ptr<rpc::Call>(call));
    return call;
  };
  const auto put = begin("/etcdserverpb.KV/Put", "\n\x01k");
  const auto given_up = begin("/etcdserverpb.KV/Put", "\n\x01k");
  // It has a leader, so it may be about to learn that authentication is on.
  const auto status = begin("/etcdserverpb.Maintenance/Status", "");
  const auto watch = std::make_shared<rpc::FakeStream>("/etcdserverpb.Watch/Watch");
  dispatcher_->Dispatch(std::shared_ptr<rpc::Stream>(watch));
  watch->Receive("\n\x03\n\x01w");
  member_.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_FALSE(put->finished || status->finished);
  EXPECT_TRUE(watch->sent.empty());

  given_up->Cancel();
  dispatcher_->quorum_wait().SetReady(true);
  member_.Run();
  EXPECT_TRUE(put->status.ok()) << put->status;
  EXPECT_TRUE(status->status.ok()) << status->status;
  EXPECT_EQ(watch->sent.size(), 1U);
  EXPECT_EQ(member_.server->store().revision(), 2);
  watch->Close();
}

TEST_F(DispatchTest, TheConnectionsOfAProxyDivideOneShare) {
  const auto writer = [this](const char* connection) {
    const auto call = std::make_shared<rpc::FakeCall>("/etcdserverpb.KV/Put", "\n\x01k");
    call->headers.metadata[rpc::kProxiedConnectionKey] = connection;
    dispatcher_->Dispatch(std::shared_ptr<rpc::Call>(call));
    member_.Run();
    return call->admission().who;
  };
  EXPECT_EQ(writer("1").client, writer("2").client);
  EXPECT_NE(writer("1").connection, writer("2").connection);
  EXPECT_EQ(writer("1").connection, writer("1").connection);
}

// The message is valid for all: a key or name, and a peer URL.
TEST_F(DispatchTest, EveryUnaryMethodButTheOpenOnesRefusesAStranger) {
  EnableAuth();
  const std::set<std::string_view> open = {
      "/etcdserverpb.Auth/AuthStatus", "/etcdserverpb.Auth/Authenticate",
      "/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/List"};
  const uint64_t applied = member_.server->applied_index();
  int refused = 0;
  for (const rpc::Method& method : rpc::Methods()) {
    const bool is_unary = dispatcher_->Classify(method.path) == rpc::Dispatcher::MethodKind::kUnary;
    if (!is_unary || open.contains(method.path)) continue;
    std::string body;
    if (method.path.ends_with("/MemberAdd") || method.keys == rpc::Keys::kRange ||
        method.keys == rpc::Keys::kPut || method.keys == rpc::Keys::kDeleteRange) {
      body = "\n\nhttp://a:1";
    } else if (method.path.ends_with("/MemberUpdate")) {
      body = "\x12\nhttp://a:1";
    } else if (method.path.ends_with("Quota/Set")) {
      body = "\x12\x02\x10\x01";  // a limit
    } else if (method.is_recipe()) {
      body = "\n\x03\x12\x01k";  // a name, or a leader with its key
    }
    const auto call = std::make_shared<rpc::FakeCall>(std::string(method.path), body);
    call->headers.metadata["token"] = "junk";
    dispatcher_->Dispatch(std::shared_ptr<rpc::Call>(call));
    member_.Run();
    EXPECT_EQ(call->status.message(), "etcdserver: invalid auth token") << method.path;
    ++refused;
  }
  EXPECT_GT(refused, 40);
  EXPECT_EQ(member_.server->applied_index(), applied);
}

TEST_F(DispatchTest, AHandlerCannotAnswerWithoutAJudgement) {
  dispatcher_->Serve("/etcdserverpb.KV/Range",
                     [](const rpc::Request& request) { request.Finish(absl::OkStatus()); });
  EXPECT_DEATH(Begin("KV/Range", etcdserverpb::RangeRequest(), {}), "");
  EXPECT_DEATH(dispatcher_->Handle("/etcdserverpb.KV/Range", rpc::UnaryHandler()), "");
}

TEST_F(DispatchTest, CallsAndStreamsAreCountedWhateverTheirEnd) {
  AddUser("alice", {{"r", authpb::Permission::READ, "a"}});
  EnableAuth();
  const rpc::FakeHeaders alice = As("alice");
  Get("alice", "a").IgnoreError();
  Put("alice", "a").IgnoreError();
  Put("alice", "").IgnoreError();
  Get("", "a").IgnoreError();
  etcdserverpb::RangeRequest get;
  get.set_key("a");
  Begin("KV/Range", get, alice)->Cancel();
  member_.Run();
  Open("Maintenance/Snapshot", alice)->Receive("");
  Open("Watch/Watch", alice)->Close();
  EXPECT_EQ(Ended("Range", "OK"), 1);
  EXPECT_EQ(Ended("Put", "PermissionDenied"), 1);
  EXPECT_EQ(Ended("Put", "InvalidArgument"), 1);
  EXPECT_EQ(Ended("Range", "InvalidArgument"), 1);
  EXPECT_EQ(Ended("Range", "Canceled"), 1);
  EXPECT_EQ(Ended("Snapshot", "PermissionDenied"), 1);
  EXPECT_EQ(Ended("Watch", "Canceled"), 1);
}

TEST_F(DispatchTest, EveryCallIsTimed) {
  const base::RecentClock clock(&member_.clock);
  dispatcher_->TimeCalls(&clock, absl::Hours(1), /*histograms=*/true);
  clock.Monotonic();
  const auto stream = Open("Watch/Watch", {});
  member_.clock.AdvanceBy(absl::Milliseconds(700));
  clock.Monotonic();
  stream->Close();
  EXPECT_THAT(Page(), HasSubstr(R"(grpc_server_handling_seconds_sum{grpc_method="Watch",)"
                                R"(grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"})"
                                " 0.7"));
}

TEST_F(DispatchTest, PushesStayPushesAndCostAsMuchMemory) {
  std::shared_ptr<rpc::AuthorizedStream> judged;
  dispatcher_->ServeStream("/etcdserverpb.Watch/Watch",
                           [&judged](auto stream) { judged = stream; });
  const auto inner = Open("Watch/Watch", {});
  inner->copies_to_send = 4;
  EXPECT_TRUE(judged->Send("created"));
  EXPECT_TRUE(judged->Push("short ", base::Bytes::Copy("event")));
  EXPECT_TRUE(judged->PushReply(base::Reply(std::string("long event"))));
  EXPECT_EQ(inner->pushes, 2);
  EXPECT_EQ(judged->copies(), 4U);
  judged->Finish(absl::OkStatus());
  EXPECT_FALSE(judged->Send("too late"));
  EXPECT_THAT(inner->sent, ElementsAre("created", "short event", "long event"));
}

TEST_F(DispatchTest, AStreamThatWaitsHoldsOnlySoMuch) {
  rpc::FakeHeaders ahead;
  ahead.metadata["token"] = "abcdefghijklmnop.999999999";
  const auto stream = Open("Watch/Watch", ahead);
  const std::string message(rpc::kHeldBytesMax / 16, 'm');
  for (int i = 0; i < 16; ++i) stream->Receive(message);
  EXPECT_FALSE(stream->status.has_value());
  stream->Receive(message);
  EXPECT_THAT(stream->status.value_or(absl::OkStatus()), Fails(ErrorId::kTooManyRequests));
}

}  // namespace
}  // namespace etcdd::server
