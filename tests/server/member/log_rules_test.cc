// What a member makes of entries that etcd, etcdd 6f185a9 or a newer release has written.

#include <string>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "proto/raft_internal.pb.h"
#include "server/apply/auth_requests.h"
#include "server/apply/etcd_log.h"
#include "server/base/coding.h"
#include "tests/server/member/member_fixture.h"
#include "tests/server/member/recording_transport.h"

namespace etcdd::server {
namespace {

using apply::AuthRequestKind;
using apply::RequestKind;

std::string Field(uint32_t number, std::string_view bytes) {
  std::string field;
  base::AppendBytesField(number, bytes, &field);
  return field;
}

std::string Number(uint32_t number, uint64_t value) {
  std::string field;
  base::AppendVarintField(number, value, &field);
  return field;
}

// A follower; the test is its leader.
class LogRulesTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kTerm = 2;

  void SetUp() override {
    membership::Member leader;
    leader.name = "leader";
    leader.peer_urls = {"http://leader:2380"};
    member_.bootstrap.others = {leader};
    member_.transport = &transport_;
    Restart();
    leader_ = transport_.peers.begin()->first;
  }
  void Restart() {
    member_.Stop();
    const absl::Status status = member_.Start(/*wait_until_ready=*/false);
    ASSERT_TRUE(status.ok()) << status;
    member_.Run();
  }

  void Commit(base::Bytes data, raft::EntryType type = raft::EntryType::kNormal) {
    raft::Message append;
    append.type = raft::MessageType::kApp;
    append.from = leader_;
    append.to = member_.server->identity().member_id;
    append.term = kTerm;
    append.index = last_;
    append.log_term = last_ <= 2 ? 1 : kTerm;
    append.entries = {{type, kTerm, ++last_, std::move(data)}};
    append.commit = last_;
    member_.server->OnMessage(std::move(append));
    member_.Run();
  }
  // As etcd and etcdd 6f185a9 write it.
  void Commit(RequestKind kind, std::string_view body, std::string_view user = "root") {
    Commit(apply::EncodeInternalRequest({last_, user, auth().revision()}, kind, body));
  }
  void Commit(AuthRequestKind kind, std::string_view body) {
    Commit(apply::ToRequestKind(kind), body);
  }
  // The entry of the last request that the member has passed on to its leader.
  base::Bytes Proposed() {
    member_.Run();
    base::Bytes data;
    for (const raft::Message& message : std::exchange(transport_.sent, {})) {
      if (message.type == raft::MessageType::kProp) data = message.entries.back().data;
    }
    return data;
  }

  void AddUser(std::string_view name) {
    Commit(AuthRequestKind::kUserAdd, Field(1, name) + Field(3, Number(1, 1)));
  }
  void EnableAuth() {
    AddUser("root");
    Commit(AuthRequestKind::kUserGrantRole, Field(1, "root") + Field(2, "root"));
    Commit(AuthRequestKind::kEnable, "");
    ASSERT_TRUE(auth().enabled());
  }
  void SayThatEtcdIsThere() {
    Commit(RequestKind::kClusterMemberAttrSet,
           Number(1, leader_) + Field(2, Field(1, "leader")) + std::string(membership::kMetEtcd));
  }

  auth::AuthStore& auth() { return member_.server->auth(); }
  bool Has(std::string_view key) { return member_.Get(key, /*serializable=*/true).has_value(); }
  int64_t revision() const { return member_.server->store().revision(); }

  RecordingTransport transport_;
  MemberFixture member_;
  uint64_t leader_ = 0;
  uint64_t last_ = 2;  // one entry for each first member
};

class RevocationTest : public LogRulesTest {
 protected:
  // A lease with a key. The answer is its id, as a LeaseRevokeRequest.
  std::string Lease() {
    const uint64_t id = last_;
    Commit(RequestKind::kLeaseGrant, Number(1, 600) + Number(2, id));
    Commit(RequestKind::kPut, Field(1, "k") + Number(3, id));
    lease_ = static_cast<int64_t>(id);
    return Number(1, id);
  }
  // Whether the key goes when a new role overtakes this entry.
  bool Revokes(base::Bytes entry) {
    Commit(AuthRequestKind::kRoleAdd, Field(1, std::to_string(last_)));
    const int64_t before = revision();
    Commit(std::move(entry));
    return revision() > before;
  }
  bool Revokes(std::string_view user) {
    const std::string body = Lease();
    return Revokes(
        apply::EncodeInternalRequest({1, user, auth().revision()}, RequestKind::kLeaseRevoke, body));
  }

  int64_t lease_ = 0;
};

TEST_F(RevocationTest, RootWithAnOlderRevisionIsRefusedOnlyInALogWithoutEtcd) {
  EnableAuth();
  AddUser("alice");
  EXPECT_FALSE(Revokes("root")) << "etcdd 6f185a9 wrote this, and kept the key";
  member_.options.joined_release = membership::NewestRelease(membership::kOwnLevel);
  Restart();
  EXPECT_TRUE(Revokes("root"));
  member_.options.joined_release = membership::NewestRelease(membership::kEtcd34);
  Restart();
  EXPECT_FALSE(Revokes("root"));
  member_.options.joined_release.reset();
  Restart();
  SayThatEtcdIsThere();
  Restart();
  EXPECT_TRUE(Revokes("root"));
  EXPECT_FALSE(Revokes("alice"));
}

TEST_F(RevocationTest, RootsOwnIsCarriedOutByTheRulesOfEveryRelease) {
  EnableAuth();
  Lease();
  member_.server->leases().Revoke(
      lease_, [](const absl::Status&, const base::Reply&) {}, auth().RootInfo());
  EXPECT_TRUE(Revokes(Proposed()));
}

TEST_F(LogRulesTest, AGrantThatEtcdWroteIsAppliedAsEtcdDoes) {
  const auto grant = [](std::string_view end, authpb::Permission::Type type) {
    return Field(1, "r") +
           Field(2, Number(1, static_cast<uint64_t>(type)) + Field(2, "a") + Field(3, end));
  };
  const auto kind = apply::ToRequestKind(AuthRequestKind::kRoleGrantPermission);
  Commit(AuthRequestKind::kRoleAdd, Field(1, "r"));
  Commit(kind, grant("b", authpb::Permission::READ));
  Commit(kind, grant("c", authpb::Permission::READ));
  Commit(kind, grant("c", authpb::Permission::WRITE));
  EXPECT_EQ(auth().RoleGet("r")->size(), 2u);
  SayThatEtcdIsThere();
  Commit(*apply::EncodeForLog(membership::kOwnLevel, {1}, kind,
                              grant("c", authpb::Permission::READ)));
  EXPECT_EQ(auth().RoleGet("r")->size(), 2u);
  Commit(kind, grant("c", authpb::Permission::WRITE));
  EXPECT_EQ(auth().RoleGet("r")->size(), 3u);
}

}  // namespace
}  // namespace etcdd::server
