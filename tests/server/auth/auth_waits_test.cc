// Users and roles change while a request waits. A test changes the store itself where a follower
// would apply entries that it had not seen when the request came.

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "proto/v3election.pb.h"
#include "proto/v3lock.pb.h"
#include "server/apply/auth_requests.h"
#include "tests/server/auth/auth_service_fixture.h"

namespace etcdd::server {
namespace {

using authpb::Permission;

class AuthWaitsTest : public AuthServiceTest {
 protected:
  void SetUp() override {
    AuthServiceTest::SetUp();
    AddUser("alice", {{"r", Permission::READWRITE, "a", "c"}});
    AddUser("root", {});
    ASSERT_TRUE(GrantRole("root", "root").ok());
    ASSERT_TRUE(Put("", "a").ok());
    get_.set_key("a");
    *read_txn_.add_success()->mutable_request_range() = get_;
    batch_ = member_.backend->NewBatch();
  }
  auth::AuthStore& store() { return member_.server->auth(); }
  void Enable() { ASSERT_TRUE(store().Enable(*batch_).ok()); }
  absl::Status Outcome(const std::shared_ptr<rpc::FakeCall>& call) {
    member_.Run();
    EXPECT_TRUE(call->finished);
    return call->status;
  }

  void AddOtherRole() {
    ASSERT_TRUE(store().RoleAdd("other" + std::to_string(auth_revision()), *batch_).ok());
  }
  void ChangeThroughTheLog(apply::AuthRequestKind kind, const google::protobuf::MessageLite& change,
                           std::function<void()> then) {
    member_.server->users().Change(
        kind, change.SerializeAsString(), store().RootInfo(),
        [then = std::move(then)](const absl::Status& status, const base::Reply&) {
          EXPECT_TRUE(status.ok()) << status;
          then();
        });
  }
  void AddRoleThroughTheLog(std::function<void()> then) {
    etcdserverpb::AuthRoleAddRequest role;
    role.set_name("logged" + std::to_string(++logged_roles_));
    ChangeThroughTheLog(apply::AuthRequestKind::kRoleAdd, role, std::move(then));
  }
  std::shared_ptr<rpc::FakeCall> BeginLock(const std::string& user, int64_t lease) {
    v3lockpb::LockRequest request;
    request.set_name("a");
    request.set_lease(lease);
    auto call = std::make_shared<rpc::FakeCall>("/v3lockpb.Lock/Lock", request.SerializeAsString());
    call->headers = As(user);
    dispatcher_->Dispatch(std::shared_ptr<rpc::Call>(call));
    return call;
  }
  // More keys than the strand reads at once.
  etcdserverpb::RangeRequest LongList() {
    etcdserverpb::PutRequest put;
    for (int i = 0; i <= member_.options.short_range_keys_max; ++i) {
      put.set_key("b" + std::to_string(i));
      Begin("KV/Put", put, {});
    }
    member_.Run();
    etcdserverpb::RangeRequest list;
    list.set_key("b");
    list.set_range_end("c");
    list.set_serializable(true);
    return list;
  }

  etcdserverpb::RangeRequest get_;
  etcdserverpb::TxnRequest read_txn_;
  std::unique_ptr<mvcc::Batch> batch_;
  int logged_roles_ = 0;
};

TEST_F(AuthWaitsTest, AReadWithoutATokenIsRefusedOnceAuthIsOn) {
  const auto range = Begin("KV/Range", get_, {});
  const auto txn = Begin("KV/Txn", read_txn_, {});
  Enable();
  EXPECT_THAT(Outcome(range), Fails(ErrorId::kUserEmpty));
  EXPECT_THAT(Outcome(txn), Fails(ErrorId::kUserEmpty));
}

TEST_F(AuthWaitsTest, AChangeForOthersFailsNoReadAndNoWrite) {
  const etcdserverpb::RangeRequest list = LongList();
  Enable();
  etcdserverpb::PutRequest put;
  put.set_key("a");
  const rpc::FakeHeaders alice = As("alice");
  const int64_t before = revision();
  const auto calls = {Begin("KV/Range", get_, alice), Begin("KV/Txn", read_txn_, alice),
                      Begin("KV/Range", list, alice), Begin("KV/Put", put, alice)};
  AddOtherRole();
  for (const auto& call : calls) EXPECT_TRUE(Outcome(call).ok()) << call->status;
  EXPECT_EQ(revision(), before + 1);
}

TEST_F(AuthWaitsTest, AWriteGetsThroughASteadyFlowOfChanges) {
  Enable();
  const rpc::FakeHeaders root = As("root");
  etcdserverpb::PutRequest put;
  put.set_key("a");
  const auto call = Begin("KV/Put", put, As("alice"));
  AddOtherRole();
  // Whenever the put is proposed again, a change stands before it in the log.
  int roles = 0;
  std::function<void()> add_role = [&] {
    etcdserverpb::AuthRoleAddRequest role;
    role.set_name(std::to_string(++roles));
    member_.server->users().Change(apply::AuthRequestKind::kRoleAdd, role.SerializeAsString(),
                                   store().RootInfo(),
                                   [&](const absl::Status&, const base::Reply&) {
                                     if (!call->finished && roles < 100) add_role();
                                   });
  };
  add_role();
  EXPECT_TRUE(Outcome(call).ok()) << call->status;
  EXPECT_LT(roles, 100);
}

// Two clients make changes, so that one stands before each attempt of the put in the log.
TEST_F(AuthWaitsTest, NoRepeatOfAWriteGetsPastAChangeOfItsPassword) {
  constexpr int kChangesMax = 4 * rpc::kRepeatsMax;
  for (int last = 1; last <= kChangesMax; ++last) {
    AddUser("user" + std::to_string(last), {{"r", Permission::READWRITE, "a", "c"}});
  }
  Enable();
  etcdserverpb::PutRequest put;
  put.set_key("a");
  int refused = 0;
  for (int last = 1; last <= kChangesMax; ++last) {
    const std::string user = "user" + std::to_string(last);
    const rpc::FakeHeaders login = As(user);
    int changes = 0;
    int64_t revision_at_change = 0;
    std::function<void()> change = [&] {
      if (++changes < last) return AddRoleThroughTheLog(change);
      if (changes > last) return;
      etcdserverpb::AuthUserChangePasswordRequest password;
      password.set_name(user);
      password.set_hashedpassword(apply::EncodePasswordHash("another hash"));
      ChangeThroughTheLog(apply::AuthRequestKind::kUserChangePassword, password,
                          [&] { revision_at_change = revision(); });
    };
    change();
    const auto call = Begin("KV/Put", put, login);
    change();
    member_.clock.AdvanceBy(member_.options.tick_interval);
    const absl::Status outcome = Outcome(call);
    EXPECT_EQ(revision(), revision_at_change) << "the password was change " << last;
    if (outcome.ok()) continue;
    EXPECT_THAT(outcome, Fails(ErrorId::kInvalidAuthToken));
    ++refused;
  }
  EXPECT_GT(refused, rpc::kRepeatsMax);
}

TEST_F(AuthWaitsTest, AWriteGetsThroughWhereverAFlowOfChangesEnds) {
  Enable();
  const rpc::FakeHeaders alice = As("alice");
  etcdserverpb::PutRequest put;
  put.set_key("a");
  for (int last = 1; last <= 4 * rpc::kRepeatsMax; ++last) {
    const int64_t before = revision();
    int changes = 0;
    std::function<void()> change = [&] {
      if (++changes <= last) AddRoleThroughTheLog(change);
    };
    change();
    const auto call = Begin("KV/Put", put, alice);
    change();
    member_.clock.AdvanceBy(member_.options.tick_interval);
    EXPECT_TRUE(Outcome(call).ok()) << last << ": " << call->status;
    EXPECT_EQ(revision(), before + 1) << last;
  }
}

TEST_F(AuthWaitsTest, ARoleThatIsTakenAwayFailsWhatWaits) {  // AUTH-046
  const etcdserverpb::RangeRequest list = LongList();
  Enable();
  etcdserverpb::PutRequest put;
  put.set_key("a");
  const rpc::FakeHeaders alice = As("alice");
  const auto calls = {Begin("KV/Range", get_, alice), Begin("KV/Txn", read_txn_, alice),
                      Begin("KV/Range", list, alice), Begin("KV/Put", put, alice)};
  ASSERT_TRUE(store().UserRevokeRole("alice", "r", *batch_).ok());
  for (const auto& call : calls) EXPECT_THAT(Outcome(call), Fails(ErrorId::kPermissionDenied));
}

TEST_F(AuthWaitsTest, AChangedPasswordFailsWhatWaits) {
  Enable();
  etcdserverpb::PutRequest put;
  put.set_key("a");
  const rpc::FakeHeaders alice = As("alice");
  const int64_t before = revision();
  const auto calls = {Begin("KV/Range", get_, alice), Begin("KV/Put", put, alice)};
  ASSERT_TRUE(store().UserChangePassword("alice", "another hash", *batch_).ok());
  for (const auto& call : calls) EXPECT_THAT(Outcome(call), Fails(ErrorId::kInvalidAuthToken));
  EXPECT_EQ(revision(), before);
}

TEST_F(AuthWaitsTest, ALoginThatEndsWhileAPasswordIsHashedChangesNothing) {
  ASSERT_TRUE(GrantRole("alice", "root").ok());
  Enable();
  etcdserverpb::AuthUserAddRequest add;
  add.set_name("mallory");
  const auto call = Begin("Auth/UserAdd", add, As("alice"));
  ASSERT_TRUE(store().UserChangePassword("alice", "another hash", *batch_).ok());
  EXPECT_THAT(Outcome(call), Fails(ErrorId::kInvalidAuthToken));
  EXPECT_FALSE(store().UserGet("mallory").ok());
}

TEST_F(AuthWaitsTest, StreamsEndWithTheirPermissionAndOnlyThen) {  // KV-067, ELEC-007
  const etcdserverpb::RangeRequest list = LongList();
  Enable();
  const auto range = Open("KV/RangeStream", As("alice"));
  range->SetWritable(false);
  range->Receive(list.SerializeAsString());
  auto observe = std::make_shared<rpc::FakeStream>("/v3electionpb.Election/Observe");
  observe->headers = As("alice");
  streams_.push_back(observe);
  dispatcher_->Dispatch(std::shared_ptr<rpc::Stream>(observe));
  v3electionpb::LeaderRequest election;
  election.set_name("a");
  observe->Receive(election.SerializeAsString());
  ASSERT_TRUE(GrantRole("root", "r", "root").ok());
  EXPECT_FALSE(range->status.has_value() || observe->status.has_value());

  ASSERT_TRUE(RevokeRole("alice", "r", "root").ok());
  ASSERT_TRUE(Put("root", "a/1").ok());
  range->SetWritable(true);
  member_.Run();
  EXPECT_TRUE(range->sent.empty() && observe->sent.empty());
  EXPECT_THAT(range->status.value_or(absl::OkStatus()), Fails(ErrorId::kPermissionDenied));
  EXPECT_EQ(observe->status, absl::UnknownError("etcdserver: permission denied"));
}

TEST_F(AuthWaitsTest, AWaitForALockEndsWithItsPermissionAndOnlyThen) {
  for (const int64_t lease : {1, 2}) ASSERT_TRUE(Grant60("", lease).ok());
  Enable();
  ASSERT_TRUE(Outcome(BeginLock("root", 1)).ok());
  const auto waiting = BeginLock("alice", 2);
  AddOtherRole();  // before its key is written
  ASSERT_TRUE(GrantRole("root", "r", "root").ok());
  EXPECT_FALSE(waiting->finished);
  EXPECT_TRUE(member_.Get("a/2").has_value());

  ASSERT_TRUE(GrantPermission({"r", Permission::READ, "a", "c"}, "root").ok());
  EXPECT_EQ(Outcome(waiting), absl::UnknownError("etcdserver: permission denied"));
  EXPECT_FALSE(member_.Get("a/2").has_value());
}

TEST_F(AuthWaitsTest, ARefusedWaiterLeavesTheQueueWhateverChangesFollow) {
  for (const int64_t lease : {1, 2}) ASSERT_TRUE(Grant60("", lease).ok());
  Enable();
  ASSERT_TRUE(Outcome(BeginLock("root", 1)).ok());
  const auto waiting = BeginLock("alice", 2);
  member_.Run();
  etcdserverpb::AuthUserRevokeRoleRequest revoke;
  revoke.set_name("alice");
  revoke.set_role("r");
  etcdserverpb::AuthRoleAddRequest role;
  role.set_name("other");
  Begin("Auth/UserRevokeRole", revoke, As("root"));
  Begin("Auth/RoleAdd", role, As("root"));
  EXPECT_EQ(Outcome(waiting), absl::UnknownError("etcdserver: permission denied"));
  EXPECT_FALSE(member_.Get("a/2").has_value());
}

TEST_F(AuthWaitsTest, ARenewalThatWasAnsweredIsNotJudgedAgain) {
  ASSERT_TRUE(Grant60("", 1).ok());
  Enable();
  const auto stream = Open("Lease/LeaseKeepAlive", As("alice"));
  etcdserverpb::LeaseKeepAliveRequest renewal;
  renewal.set_id(1);
  stream->Receive(renewal.SerializeAsString());
  ASSERT_TRUE(Put("root", "secret", 1).ok());
  ASSERT_TRUE(GrantRole("root", "r", "root").ok());
  EXPECT_EQ(stream->sent.size(), 1U);
  EXPECT_FALSE(stream->status.has_value());
  stream->Receive(renewal.SerializeAsString());
  EXPECT_THAT(stream->status.value_or(absl::OkStatus()), Fails(ErrorId::kPermissionDenied));
}

}  // namespace
}  // namespace etcdd::server
