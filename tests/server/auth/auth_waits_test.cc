// Users and roles change while a request waits. A test changes the store itself where a follower
// would apply entries that it had not seen when the request came.

#include <memory>
#include <string>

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

  etcdserverpb::RangeRequest get_;
  etcdserverpb::TxnRequest read_txn_;
  std::unique_ptr<mvcc::Batch> batch_;
};

TEST_F(AuthWaitsTest, AReadWithoutATokenIsRefusedOnceAuthIsOn) {
  const auto range = Begin("KV/Range", get_, {});
  const auto txn = Begin("KV/Txn", read_txn_, {});
  Enable();
  EXPECT_THAT(Outcome(range), Fails(ErrorId::kUserEmpty));
  EXPECT_THAT(Outcome(txn), Fails(ErrorId::kUserEmpty));
}

}  // namespace
}  // namespace etcdd::server
