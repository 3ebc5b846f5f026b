// What somebody may do with keys and leases, decided where an entry is applied or a read is made.

#include <string>
#include <vector>

#include "google/protobuf/text_format.h"
#include "proto/v3lock.pb.h"
#include "tests/server/auth/auth_service_fixture.h"

namespace etcdd::server {
namespace {

using authpb::Permission;

class AuthRequestsTest : public AuthServiceTest {
 protected:
  // Alice reads [b, d) and m, writes w; bob has nothing.
  void SetUp() override {
    AuthServiceTest::SetUp();
    AddUser("alice", {{"r", Permission::READ, "b", "d"},
                      {"r", Permission::READ, "m"},
                      {"r", Permission::WRITE, "w"}});
    AddUser("bob", {});
    EnableAuth();
    ASSERT_TRUE(Put("root", "secret").ok());
  }
  absl::Status Txn(const std::string& user, const std::string& text) {
    etcdserverpb::TxnRequest request;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request)) << text;
    return CallAs(user, "KV/Txn", request);
  }
  absl::Status Delete(const std::string& user, const std::string& key, bool prev_kv = false) {
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(key);
    request.set_prev_kv(prev_kv);
    return CallAs(user, "KV/DeleteRange", request);
  }
  absl::Status Revoke(const std::string& user, int64_t lease) {
    etcdserverpb::LeaseRevokeRequest request;
    request.set_id(lease);
    return CallAs(user, "Lease/LeaseRevoke", request);
  }
};

TEST_F(AuthRequestsTest, Ranges) {  // AUTH-027, AUTH-032
  EXPECT_TRUE(Get("alice", "b", "d").ok());
  EXPECT_TRUE(Get("alice", "m").ok());
  EXPECT_THAT(Get("alice", "b", "e"), Fails(ErrorId::kPermissionDenied));
  EXPECT_THAT(Get("alice", "m", std::string(kToTheEnd, 1)), Fails(ErrorId::kPermissionDenied));
  EXPECT_THAT(Get("alice", "w"), Fails(ErrorId::kPermissionDenied));
  EXPECT_TRUE(Get("root", std::string(kToTheEnd, 1), std::string(kToTheEnd, 1)).ok());
}

TEST_F(AuthRequestsTest, PutsAndDeletes) {  // AUTH-029, AUTH-030
  EXPECT_TRUE(Put("alice", "w").ok());
  EXPECT_THAT(Put("alice", "w", 0, /*prev_kv=*/true), Fails(ErrorId::kPermissionDenied));
  EXPECT_THAT(Put("alice", "m"), Fails(ErrorId::kPermissionDenied));
  EXPECT_THAT(Put("", "w"), Fails(ErrorId::kUserEmpty));
  EXPECT_THAT(Delete("alice", "w", /*prev_kv=*/true), Fails(ErrorId::kPermissionDenied));
  EXPECT_TRUE(Delete("alice", "w").ok());
  EXPECT_THAT(Delete("alice", "secret"), Fails(ErrorId::kPermissionDenied));
}

TEST_F(AuthRequestsTest, ALeaseIsWorthTheKeysOnIt) {  // AUTH-029, AUTH-061
  ASSERT_TRUE(Grant60("bob", 5).ok());
  ASSERT_TRUE(Put("alice", "w", 5).ok());
  ASSERT_TRUE(Put("root", "secret", 5).ok());
  EXPECT_THAT(Put("alice", "w", 5), Fails(ErrorId::kPermissionDenied));
  EXPECT_THAT(Txn("alice", "success { request_put { key: 'w' lease: 5 } }"),
              Fails(ErrorId::kPermissionDenied));
  EXPECT_THAT(Revoke("alice", 5), Fails(ErrorId::kPermissionDenied));
  EXPECT_TRUE(Put("root", "secret").ok());  // off the lease
  EXPECT_TRUE(Put("alice", "w", 5).ok());
  EXPECT_THAT(Revoke("bob", 5), Fails(ErrorId::kPermissionDenied));
  EXPECT_TRUE(Revoke("alice", 5).ok());
  EXPECT_THAT(Revoke("alice", 5), Fails(ErrorId::kLeaseNotFound));
}

TEST_F(AuthRequestsTest, TheKeysOfALeaseMayLieInSeveralRanges) {
  ASSERT_TRUE(Grant60("bob", 5).ok());
  const auto may_use = [&] {
    return CallAs("alice", "Lease/LeaseLeases", etcdserverpb::LeaseLeasesRequest());
  };
  for (const char* key : {"b", "c", "m"}) {
    ASSERT_TRUE(Put("root", key, 5).ok());
    EXPECT_TRUE(may_use().ok()) << key;
  }
  ASSERT_TRUE(Put("root", "d", 5).ok());
  EXPECT_THAT(may_use(), Fails(ErrorId::kPermissionDenied)) << "between two that she may read";
}

TEST_F(AuthRequestsTest, LeasesThatAreAskedAbout) {  // AUTH-063, AUTH-064
  ASSERT_TRUE(Grant60("bob", 5).ok());
  etcdserverpb::LeaseTimeToLiveRequest with_keys;
  with_keys.set_id(5);
  with_keys.set_keys(true);
  etcdserverpb::LeaseTimeToLiveRequest without = with_keys;
  without.set_keys(false);
  const etcdserverpb::LeaseLeasesRequest all;
  EXPECT_TRUE(CallAs("bob", "Lease/LeaseTimeToLive", with_keys).ok());
  EXPECT_TRUE(CallAs("bob", "Lease/LeaseLeases", all).ok());
  ASSERT_TRUE(Put("root", "secret", 5).ok());
  EXPECT_THAT(CallAs("bob", "Lease/LeaseTimeToLive", with_keys), Fails(ErrorId::kPermissionDenied));
  EXPECT_TRUE(CallAs("bob", "Lease/LeaseTimeToLive", without).ok());
  EXPECT_THAT(CallAs("bob", "Lease/LeaseLeases", all), Fails(ErrorId::kPermissionDenied));
  EXPECT_TRUE(CallAs("root", "Lease/LeaseLeases", all).ok());
}

TEST_F(AuthRequestsTest, KeepAlives) {  // AUTH-062
  ASSERT_TRUE(Grant60("bob", 5).ok());
  etcdserverpb::LeaseKeepAliveRequest renew;
  renew.set_id(5);
  const auto stream = Open("Lease/LeaseKeepAlive", As("alice"));
  stream->Receive(renew.SerializeAsString());
  member_.Run();
  EXPECT_EQ(stream->sent.size(), 1u);
  ASSERT_TRUE(Put("root", "secret", 5).ok());
  stream->Receive(renew.SerializeAsString());
  member_.Run();
  EXPECT_EQ(stream->sent.size(), 1u);
  ASSERT_TRUE(stream->status.has_value());
  EXPECT_THAT(*stream->status, Fails(ErrorId::kPermissionDenied));
  const auto of_nobody = Open("Lease/LeaseKeepAlive", {});
  renew.set_id(6);  // no such lease, so that there are no keys to ask about
  of_nobody->Receive(renew.SerializeAsString());
  member_.Run();
  ASSERT_TRUE(of_nobody->status.has_value());
  EXPECT_THAT(*of_nobody->status, Fails(ErrorId::kUserEmpty));
  renew.set_id(5);
  const auto of_root = Open("Lease/LeaseKeepAlive", As("root"));
  of_root->Receive(renew.SerializeAsString());
  member_.Run();
  EXPECT_EQ(of_root->sent.size(), 1u);
}

TEST_F(AuthRequestsTest, TheServerEndsALeaseWhosesoeverKeysHangOnIt) {  // AUTH-061
  ASSERT_TRUE(Grant60("bob", 5).ok());
  ASSERT_TRUE(Put("root", "secret", 5).ok());
  member_.clock.AdvanceBy(absl::Seconds(62));
  EXPECT_TRUE(member_.server->leases().List().empty());
  etcdserverpb::RangeRequest request;
  request.set_key("secret");
  etcdserverpb::RangeResponse reply;
  tokens_.clear();
  ASSERT_TRUE(CallAs("root", "KV/Range", request, &reply).ok());
  EXPECT_EQ(reply.count(), 0);
}

TEST_F(AuthRequestsTest, ATxnIsAllItsBranches) {  // AUTH-031
  const std::vector<std::string> allowed = {
      "success { request_range { key: 'b' range_end: 'd' } }",
      "compare { key: 'm' } success { request_put { key: 'w' } }",
      "success { request_txn { success { request_put { key: 'w' } } } }", ""};
  const std::vector<std::string> denied = {
      "success { request_range { key: 'secret' } }",
      "compare { key: 'w' }",
      "compare { key: 'b' range_end: 'e' } success { request_put { key: 'w' } }",
      "compare { key: 'm' result: GREATER } success { request_put { key: 'secret' } }"
      " failure { request_put { key: 'w' } }",
      "success { request_put { key: 'w' } } failure { request_put { key: 'secret' } }",
      "success { request_put { key: 'w' prev_kv: true } }",
      "success { request_put { key: 'w' } } success { request_delete_range { key: 'secret' } }",
      "success { request_txn { failure { request_put { key: 'secret' } } } }",
      "success { request_txn { compare { key: 'secret' } } }",
      "success { request_txn { success { request_txn { success {"
      " request_delete_range { key: 'w' prev_kv: true } } } } } }"};
  for (const std::string& text : allowed) EXPECT_TRUE(Txn("alice", text).ok()) << text;
  const int64_t before = revision();
  for (const std::string& text : denied) {
    EXPECT_THAT(Txn("alice", text), Fails(ErrorId::kPermissionDenied)) << text;
    EXPECT_TRUE(Txn("root", text).ok() || revision() != before) << text;
  }
}

// Before anything is looked at that only the store knows, and with an index but no revision of its
// own.
TEST_F(AuthRequestsTest, ADenialHasNoEffect) {  // AUTH-036
  const int64_t before = revision();
  const uint64_t applied = member_.server->applied_index();
  EXPECT_THAT(Put("bob", "secret", /*lease=*/999), Fails(ErrorId::kPermissionDenied));
  EXPECT_EQ(revision(), before);
  EXPECT_GT(member_.server->applied_index(), applied);
  EXPECT_THAT(Txn("bob", "success { request_put { key: 'w' lease: 999 } }"),
              Fails(ErrorId::kPermissionDenied));
  EXPECT_EQ(revision(), before);
}

TEST_F(AuthRequestsTest, AnAlarmIsToldFirst) {  // AUTH-037
  etcdserverpb::AlarmRequest raise;
  raise.set_action(etcdserverpb::AlarmRequest::ACTIVATE);
  raise.set_alarm(etcdserverpb::NOSPACE);
  ASSERT_TRUE(CallAs("root", "Maintenance/Alarm", raise).ok());
  EXPECT_THAT(Put("bob", "secret"), Fails(ErrorId::kNoSpace));
  EXPECT_THAT(Delete("bob", "secret"), Fails(ErrorId::kPermissionDenied));
}

// As with a signed token of etcd, which tells the revision it was made at.
TEST_F(AuthRequestsTest, WhoComesWithAnOldRevision) {  // AUTH-044, AUTH-045
  const auth::AuthInfo old{"root", auth_revision()};
  ASSERT_TRUE(GrantRole("bob", "r", "root").ok());
  etcdserverpb::PutRequest put;
  put.set_key("k");
  const std::string body = put.SerializeAsString();
  absl::Status written;
  const auto into = [](absl::Status* out) {
    return [out](absl::Status status, std::string) { *out = std::move(status); };
  };
  member_.server->writes().Put(*apply::ParsePut(body), body, into(&written), old);
  member_.Run();
  EXPECT_THAT(written, Fails(ErrorId::kAuthOldRevision));
  EXPECT_TRUE(Put("root", "k").ok());  // simple tokens take the present one
}

class FullMemberAuthTest : public AuthRequestsTest {
 protected:
  FullMemberAuthTest() {
    member_.options.memory = DivideMemory(uint64_t{200} << 20);
    member_.options.changes_at_once_max = 0;
    member_.process_bytes = [] { return uint64_t{200} << 20; };
  }
};

TEST_F(FullMemberAuthTest, ARefusalForWantOfMemoryTellsNoStrangerOfKeys) {
  etcdserverpb::DeleteRangeRequest range;
  range.set_key("s");
  range.set_range_end("t");
  EXPECT_EQ(CallAs("root", "KV/DeleteRange", range).code(), absl::StatusCode::kResourceExhausted);
  EXPECT_THAT(CallAs("bob", "KV/DeleteRange", range), Fails(ErrorId::kPermissionDenied));
  const std::string txn = "success { request_delete_range { key: 's' range_end: 't' } }";
  EXPECT_EQ(Txn("root", txn).code(), absl::StatusCode::kResourceExhausted);
  EXPECT_THAT(Txn("bob", txn), Fails(ErrorId::kPermissionDenied));
}

TEST_F(AuthRequestsTest, EverythingIsThereAfterARestart) {  // AUTH-005
  const uint64_t before = auth_revision();
  Restart();
  EXPECT_EQ(auth_revision(), before);
  EXPECT_TRUE(Put("alice", "w").ok());
  EXPECT_THAT(Put("alice", "secret"), Fails(ErrorId::kPermissionDenied));
  EXPECT_THAT(Put("", "w"), Fails(ErrorId::kUserEmpty));
  ASSERT_TRUE(CallAs("root", "Auth/AuthDisable", etcdserverpb::AuthDisableRequest()).ok());
  EXPECT_EQ(auth_revision(), before + 1);
  EXPECT_TRUE(Put("", "secret").ok());
  Restart();
  EXPECT_TRUE(Put("", "secret").ok());
}

TEST_F(AuthRequestsTest, PasswordsStayOffTheDisk) {  // AUTH-011, CVE-2021-28235
  const std::string password = "correct-horse-battery-staple";
  ASSERT_TRUE(UserAdd("carol", password, "root").ok());
  std::string token;
  ASSERT_TRUE(LogIn("carol", password, &token).ok());
  auto names = member_.fs.List(member_.bootstrap.wal_dir);
  ASSERT_TRUE(names.ok());
  bool found_name = false;
  for (const std::string& name : *names) {
    const auto content = base::ReadFile(member_.fs, member_.bootstrap.wal_dir + "/" + name);
    ASSERT_TRUE(content.ok()) << content.status();
    EXPECT_EQ(content->find(password), std::string::npos) << name;
    EXPECT_EQ(content->find(token), std::string::npos) << name;
    found_name |= content->find("carol") != std::string::npos;
  }
  EXPECT_TRUE(found_name);
}

TEST_F(AuthRequestsTest, LocksAreKeys) {  // ELEC-007, LOCK-007
  v3lockpb::LockRequest lock;
  lock.set_name("w");
  const auto begin = [&](const std::string& user) {
    auto call = std::make_shared<rpc::FakeCall>("/v3lockpb.Lock/Lock", lock.SerializeAsString());
    call->headers = As(user);
    dispatcher_->Dispatch(std::shared_ptr<rpc::Call>(call));
    member_.Run();
    return call;
  };
  const auto anonymous = begin("");
  EXPECT_EQ(anonymous->status, absl::UnknownError("etcdserver: user name is empty"));
  EXPECT_TRUE(member_.server->leases().List().empty());
  const auto denied = begin("alice");  // w is hers, w/LEASE is not
  EXPECT_EQ(denied->status, absl::UnknownError("etcdserver: permission denied"));
  ASSERT_TRUE(GrantPermission({"r", Permission::READWRITE, "w/", "w0"}, "root").ok());
  const auto holder = begin("alice");
  EXPECT_TRUE(holder->status.ok()) << holder->status;
  const auto waiter = begin("alice");
  EXPECT_FALSE(waiter->finished);
  // Users change while she waits; she goes on, and leaves the queue with what she came with.
  ASSERT_TRUE(UserAdd("dave", "dave", "root").ok());
  waiter->Cancel();
  member_.Run();
  EXPECT_TRUE(Get("root", "w/", "w0").ok());
  etcdserverpb::RangeRequest queue;
  queue.set_key("w/");
  queue.set_range_end("w0");
  etcdserverpb::RangeResponse reply;
  ASSERT_TRUE(CallAs("root", "KV/Range", queue, &reply).ok());
  EXPECT_EQ(reply.count(), 1);
}

}  // namespace
}  // namespace etcdd::server
