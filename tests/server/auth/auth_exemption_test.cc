// The requests that need no login after a migration (AUTH-038), and what the health report hears of
// refused clients.

#include <functional>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "server/membership/replaced_etcd.h"
#include "tests/server/auth/auth_service_fixture.h"

namespace etcdd::server {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class AuthExemptionTest : public AuthServiceTest {
 protected:
  void SetUp() override {
    AuthServiceTest::SetUp();
    AddUser("alice", {{"r", authpb::Permission::READ, "b"}});
    EnableAuth();
  }
  void RestartWith(const char* found) {
    member_.options.replaced_etcd = membership::ParseRecord(found);
    Restart();
  }
  bool KeepsAlive() {
    const auto stream = Open("Lease/LeaseKeepAlive", {});
    etcdserverpb::LeaseKeepAliveRequest renewal;
    renewal.set_id(7);
    stream->Receive(renewal.SerializeAsString());
    member_.Run();
    return stream->sent.size() == 1;
  }
  // The methods that are served without a login, of those that an older etcd serves.
  std::string WithoutLogin() {
    std::vector<std::string> served;
    for (const std::string method :
         {"Cluster/MemberList", "Maintenance/Status", "Maintenance/Alarm", "Maintenance/MoveLeader",
          "KV/Compact", "Lease/LeaseGrant", "Lease/LeaseRevoke", "Lease/LeaseTimeToLive",
          "Lease/LeaseLeases"}) {
      const absl::Status status = CallAs("", method, etcdserverpb::StatusRequest());
      if (!base::IsApiError(status, ErrorId::kUserEmpty)) {
        served.push_back(method.substr(method.find('/') + 1));
      }
    }
    if (KeepsAlive()) served.emplace_back("LeaseKeepAlive");
    return absl::StrJoin(served, " ");
  }
  std::string Notes() { return absl::StrJoin(dispatcher_->authorizer().Notes(), "\n"); }
  // The detail of the condition after a client has repeated `send` for a while.
  std::string DetailAfter(const std::function<void()>& send) {
    for (int i = 0; i < 5; ++i) {
      member_.clock.AdvanceBy(absl::Seconds(3));
      send();
    }
    base::Conditions found;
    dispatcher_->authorizer().Report(&found);
    return found.empty() ? "" : found.at(0).detail;
  }
};

TEST_F(AuthExemptionTest, ANewClusterAndOneFromAStrictEtcdHaveNone) {
  EXPECT_EQ(WithoutLogin(), "");
  RestartWith("3.5.28 seen");
  EXPECT_EQ(WithoutLogin(), "");
  RestartWith("3.5.16 stated");
  EXPECT_EQ(WithoutLogin(), "") << "the record stands";
  EXPECT_EQ(Notes(), "");
}

TEST_F(AuthExemptionTest, ItOutlivesTheFlagUntilTheOperatorEndsIt) {
  RestartWith("3.5.27 stated");
  RestartWith("");
  EXPECT_EQ(WithoutLogin(), "MemberList Status LeaseKeepAlive");
  member_.options.allow_replaced_etcd_clients = false;
  Restart();
  EXPECT_EQ(WithoutLogin(), "");
  EXPECT_EQ(Notes(), "");
}

TEST_F(AuthExemptionTest, TheOperatorCorrectsAnAssumptionAndAWrongRelease) {
  RestartWith("3.5.0 assumed");
  EXPECT_EQ(WithoutLogin(), "MemberList Status LeaseKeepAlive");
  EXPECT_THAT(Notes(), HasSubstr("--replaced-etcd-release"));
  RestartWith("3.5.33 stated");
  EXPECT_EQ(WithoutLogin(), "");
  RestartWith("3.5.16 stated");
  EXPECT_EQ(WithoutLogin(), "MemberList Status LeaseKeepAlive");
  EXPECT_THAT(Notes(), Not(HasSubstr("--replaced-etcd-release")));
}

TEST_F(AuthExemptionTest, Etcd36RefusedTheStatus) {
  RestartWith("3.6.8 stated");
  EXPECT_EQ(WithoutLogin(), "MemberList LeaseKeepAlive");
}

TEST_F(AuthExemptionTest, TheReportNamesOnlyTheClientsThatRelyOnIt) {
  RestartWith("3.4.23 stated");
  rpc::FakeHeaders headers = As("alice");
  headers.metadata["user-agent"] = "Patroni";
  ASSERT_TRUE(Call("Cluster/MemberList", etcdserverpb::MemberListRequest(), headers).ok());
  EXPECT_THAT(Notes(), HasSubstr("--allow-replaced-etcd-clients=false"));
  EXPECT_THAT(Notes(), Not(HasSubstr("(Patroni)")));
  headers.metadata["token"] = "expired";
  ASSERT_TRUE(Call("Cluster/MemberList", etcdserverpb::MemberListRequest(), headers).ok());
  EXPECT_THAT(Notes(), HasSubstr("test (Patroni) sent MemberList"));
}

TEST_F(AuthExemptionTest, RefusalsOfAllKindsOfCallsAreCounted) {
  EXPECT_EQ(DetailAfter([this] { KeepsAlive(); }), "") << "nobody has logged in yet";
  EXPECT_THAT(Notes(), HasSubstr("has sent LeaseKeepAlive 5 times"));
  EXPECT_THAT(DetailAfter([this] { Put("alice", "b").IgnoreError(); }),
              HasSubstr("alice at test has sent Put 5 times"));
  etcdserverpb::AuthRoleAddRequest role;
  role.set_name("new");
  ASSERT_TRUE(CallAs("root", "Auth/RoleAdd", role).ok());
  EXPECT_THAT(DetailAfter([this] { LogIn("alice", "old").IgnoreError(); }),
              HasSubstr("alice at test has sent Authenticate 5 times"));
  EXPECT_THAT(DetailAfter([this] { KeepsAlive(); }), HasSubstr("has sent LeaseKeepAlive"));
}

TEST_F(AuthExemptionTest, AHealthProbeIsNoRefusal) {
  EXPECT_EQ(DetailAfter([this] { Get("alice", "health").IgnoreError(); }), "");
  EXPECT_EQ(DetailAfter([this] { Get("alice", "a").IgnoreError(); }), "");
  EXPECT_THAT(DetailAfter([this] { Get("alice", "c").IgnoreError(); }), HasSubstr("Range 5 times"));
}

}  // namespace
}  // namespace etcdd::server
