// Requests that members of etcd may decide otherwise, and their harmless neighbours.

#include "server/apply/disputed.h"

#include "proto/rpc.pb.h"
#include "server/apply/auth_requests.h"
#include "tests/server/auth/auth_fixture.h"

namespace etcdd::apply {
namespace {

using authpb::Permission;

class DisputedTest : public auth::AuthFixture {
 protected:
  void SetUp() override {
    EnableWithRoot();
    ASSERT_TRUE(UserAdd("u").ok() && RoleAdd("r").ok() && GrantRole("u", "r").ok());
    ASSERT_TRUE(Grant("r", {"m", "p"}).ok());
  }
  bool Disputed(RequestKind kind, const google::protobuf::Message& request, const char* user) {
    return absl::IsFailedPrecondition(
        CheckUndisputed(kind, request.SerializeAsString(), As(user), store_));
  }
  bool GrantIsDisputed(const char* end, Permission::Type type, const char* user = "root") {
    etcdserverpb::AuthRoleGrantPermissionRequest request;
    request.set_name("r");
    request.mutable_perm()->set_key("m");
    request.mutable_perm()->set_range_end(end);
    request.mutable_perm()->set_permtype(type);
    return Disputed(ToRequestKind(AuthRequestKind::kRoleGrantPermission), request, user);
  }
  // Of a compare, a read and a nested deletion with this range.
  int DisputedTxns(const char* key, const std::string& end, const char* user = "u") {
    etcdserverpb::TxnRequest txns[3];
    const auto fill = [&](auto* range) {
      range->set_key(key);
      range->set_range_end(end);
    };
    fill(txns[0].add_compare());
    fill(txns[1].add_success()->mutable_request_range());
    fill(txns[2]
             .add_failure()
             ->mutable_request_txn()
             ->add_success()
             ->mutable_request_delete_range());
    int count = 0;
    for (const auto& txn : txns) count += Disputed(RequestKind::kTxn, txn, user) ? 1 : 0;
    return count;
  }
};

TEST_F(DisputedTest, ARepeatedGrantOfOneOfSeveralRangesFromAKey) {
  EXPECT_FALSE(GrantIsDisputed("p", Permission::READ));
  ASSERT_TRUE(Grant("r", {"m"}).ok());
  EXPECT_TRUE(GrantIsDisputed("p", Permission::READ));
  EXPECT_TRUE(GrantIsDisputed("p", Permission::READWRITE));
  EXPECT_FALSE(GrantIsDisputed("q", Permission::READ));
  EXPECT_FALSE(GrantIsDisputed("p", Permission::READ, "u")) << "only admins learn about roles";
}

TEST_F(DisputedTest, AnInvertedRangeThatOnlyEtcdMayDeny) {
  EXPECT_EQ(DisputedTxns("n", "a"), 3);
  EXPECT_EQ(DisputedTxns("n", "a", "root"), 0);
  EXPECT_EQ(DisputedTxns("z", "a"), 0);
  ASSERT_TRUE(Grant("r", {"n", mvcc::kToTheEnd}).ok());
  for (const std::string& end : {std::string(), std::string("n"), std::string(1, '\0')}) {
    EXPECT_EQ(DisputedTxns("n", end), 0);
  }
}

TEST_F(DisputedTest, TxnsThatReleasesDecideDifferently) {
  const auto check = [this](const etcdserverpb::TxnRequest& txn) {
    return CheckAlikeInAllReleases(RequestKind::kTxn, txn.SerializeAsString(),
                                   {&store_, nullptr, As("u")})
        .code();
  };
  etcdserverpb::TxnRequest txn;
  txn.add_success()->mutable_request_txn()->add_success()->mutable_request_put()->set_key("n");
  EXPECT_EQ(check(txn), absl::StatusCode::kFailedPrecondition);
  txn.add_success()->mutable_request_put()->set_key("o");
  EXPECT_EQ(check(txn), absl::StatusCode::kOk);
  etcdserverpb::RangeRequest* const range = txn.add_success()->mutable_request_range();
  range->set_key("n");
  range->set_revision(1);
  EXPECT_EQ(check(txn), absl::StatusCode::kFailedPrecondition);
  range->set_key("z");
  EXPECT_EQ(check(txn), absl::StatusCode::kPermissionDenied);
}

}  // namespace
}  // namespace etcdd::apply
