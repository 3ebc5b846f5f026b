// What a member makes of entries that etcd, etcdd 0.2 or a newer release has written.

#include <string>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "proto/lease.pb.h"
#include "proto/raft_internal.pb.h"
#include "server/apply/auth_requests.h"
#include "server/apply/etcd_log.h"
#include "server/auth/password_hash.h"
#include "server/base/coding.h"
#include "server/start/bootstrap.h"
#include "server/start/damage.h"
#include "tests/server/member/member_fixture.h"
#include "tests/server/member/recording_transport.h"

namespace etcdd::server {
namespace {

using apply::AuthRequestKind;
using apply::RequestKind;
using ::testing::HasSubstr;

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

std::string NestedTxn(int levels, std::string_view key) {
  std::string txn = Field(2, Field(2, Field(1, key)));
  while (--levels > 0) txn = Field(2, Field(4, txn));
  return txn;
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
    member_.server->events().OnMessage(std::move(append));
    member_.Run();
  }
  // As etcd and etcdd 0.2 write it.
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

  MemberCore& core() { return *member_.server; }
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
    return Revokes(apply::EncodeInternalRequest({1, user, auth().revision()},
                                                RequestKind::kLeaseRevoke, body));
  }

  int64_t lease_ = 0;
};

TEST_F(RevocationTest, RootWithAnOlderRevisionIsRefusedOnlyInALogWithoutEtcd) {
  EnableAuth();
  AddUser("alice");
  EXPECT_FALSE(Revokes("root")) << "etcdd 0.2 wrote this, and kept the key";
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
  Commit(
      *apply::EncodeForLog(membership::kOwnLevel, {1}, kind, grant("c", authpb::Permission::READ)));
  EXPECT_EQ(auth().RoleGet("r")->size(), 2u);
  Commit(kind, grant("c", authpb::Permission::WRITE));
  EXPECT_EQ(auth().RoleGet("r")->size(), 3u);
}

TEST_F(LogRulesTest, ADisputedGrantIsRefusedWhileEtcdMayOnlyBeAway) {
  const auto grant = [](std::string_view end) {
    return Field(1, "r") + Field(2, Field(2, "a") + Field(3, end));
  };
  const auto kind = apply::ToRequestKind(AuthRequestKind::kRoleGrantPermission);
  Commit(AuthRequestKind::kRoleAdd, Field(1, "r"));
  Commit(kind, grant("b"));
  Commit(kind, grant("c"));
  SayThatEtcdIsThere();
  Restart();
  absl::Status answer;
  core().Propose(kind, grant("c"),
                 [&answer](absl::Status status, const base::Reply&) { answer = std::move(status); },
                 Proposer::kAnyone, {});
  EXPECT_THAT(std::string(answer.message()), HasSubstr("revoke the permission, then grant it"));
  member_.Stop();  // answers what still waits
}

TEST_F(LogRulesTest, WhatEtcdTakesFromItsClientsIsApplied) {
  Commit(RequestKind::kTxn, NestedTxn(500, "deep"));
  EXPECT_TRUE(Has("deep"));
  // Unknown fields: a group that ends with another number, and a length in six bytes.
  const std::string odd("\x9b\x06\xa4\x06\x9a\x06\x80\x80\x80\x80\x80\x00", 12);
  Commit(RequestKind::kPut, Field(1, "put") + odd);
  EXPECT_TRUE(Has("put"));
  Commit(RequestKind::kDeleteRange, Field(1, "put") + odd);
  EXPECT_FALSE(Has("put"));
  Commit(RequestKind::kTxn, NestedTxn(1, "txn") + odd);
  EXPECT_TRUE(Has("txn"));

  AddUser("\xff");
  Commit(AuthRequestKind::kRoleAdd, Field(1, "\xfe"));
  Commit(AuthRequestKind::kUserGrantRole, Field(1, "\xff") + Field(2, "\xfe"));
  Restart();
  EXPECT_TRUE(auth().HasRole("\xff", "\xfe"));

  Commit(RequestKind::kAlarm, Number(1, 9));       // an unknown action
  Commit(RequestKind::kLeaseGrant, Number(1, 9));  // TTL 9
  for (const uint32_t changes_nothing : {3u, 1013u, 1102u, 1106u, 1107u, 1202u, 9900u}) {
    Commit(static_cast<RequestKind>(changes_nothing), "");
  }
  EXPECT_TRUE(member_.fatal.ok()) << member_.fatal;
  EXPECT_EQ(member_.server->applied_index(), last_);
}

TEST_F(LogRulesTest, WhatValidationExcludesEndsNoMember) {
  const std::string put = Field(2, Field(2, Field(1, "k")));
  const std::string no_key = Field(2, "z");
  const int64_t before = revision();
  Commit(RequestKind::kPut, no_key);
  Commit(RequestKind::kDeleteRange, no_key);
  for (const uint32_t op : {1u, 2u, 3u}) {
    Commit(RequestKind::kTxn, put + Field(2, Field(op, no_key)));
  }
  Commit(RequestKind::kTxn, Field(1, Field(64, "z")) + put);
  Commit(RequestKind::kTxn, NestedTxn(60, ""));
  EXPECT_EQ(revision(), before);

  const std::string erase = Field(2, Field(3, Field(1, "k")));
  const std::string odd_sort = Field(2, Field(1, Field(1, "k") + Number(5, 7) + Number(6, 7)));
  Commit(RequestKind::kTxn, put + put + erase + erase + put + odd_sort);
  Commit(RequestKind::kPut, Field(1, "k") + Field(2, "v") + Number(5, 1) + Number(6, 1));
  Restart();
  EXPECT_TRUE(Has("k"));
  EXPECT_EQ(revision(), before + 2);
}

TEST_F(LogRulesTest, ATagAbove32BitsIsReadAsItsWriterDid) {
  const auto txn = [](std::string_view key, std::string_view behind_wide_tag) {
    return Field(
        2, Field(2, Field(1, key) + "\x8a\x80\x80\x80\x10\x01" + std::string(behind_wide_tag)));
  };
  Commit(RequestKind::kTxn, txn("a", "b"));
  EXPECT_TRUE(Has("b") && !Has("a")) << "as etcdd 0.2";
  member_.options.joined_release = membership::NewestRelease(membership::kEtcd36);
  Restart();
  Commit(RequestKind::kTxn, txn("c", "d"));
  EXPECT_TRUE(Has("c") && !Has("d"));
}

TEST_F(LogRulesTest, TheShortestTtlIsTheProposers) {
  const auto granted = [this](int64_t id) {
    leasepb::Lease record;
    const auto stored = member_.backend->Get(mvcc::Bucket::kLease, lease::LeaseRecordKey(id));
    EXPECT_TRUE(record.ParseFromString(stored.value_or("")));
    return record.ttl();
  };
  const auto restart_with = [this](int election_ticks) {
    member_.options.election_ticks = election_ticks;
    Restart();
    Commit(base::Bytes());
  };
  for (const auto& [ticks, ttl] : {std::pair(50, 8), std::pair(5, 1)}) {
    restart_with(ticks);
    member_.server->leases().Grant(ticks, 1, [](const absl::Status&, const base::Reply&) {});
    base::Bytes entry = Proposed();
    restart_with(20);
    Commit(std::move(entry));
    EXPECT_EQ(granted(ticks), ttl);
  }
  Commit(RequestKind::kLeaseGrant, Number(1, 1) + Number(2, 7));  // TTL 1, ID 7
  EXPECT_EQ(granted(7), 2);
}

TEST_F(LogRulesTest, AnEntryWithoutAPasswordLetsNobodyLogIn) {
  EnableAuth();
  Commit(AuthRequestKind::kUserAdd, Field(1, "alice"));
  EXPECT_EQ(auth().PasswordHash("alice").value_or("none"), "");
  for (const std::string& given : {std::string(), Field(2, std::string("a\0b", 3))}) {
    Commit(AuthRequestKind::kUserChangePassword, Field(1, "alice") + Field(3, "aGFz\r\naA=="));
    EXPECT_EQ(auth().PasswordHash("alice").value_or("none"), "hash");
    Commit(AuthRequestKind::kUserChangePassword, Field(1, "alice") + given);
    EXPECT_EQ(auth().PasswordHash("alice").value_or("none"), "");
  }
  EXPECT_FALSE(auth::PasswordMatches("", ""));

  const uint64_t before = auth().revision();
  for (const char* const no_base64 : {"aGFzaA", "aGFzaA..", "aGFz    aA==", "aA==aA==", "$2a$"}) {
    Commit(AuthRequestKind::kUserChangePassword, Field(1, "alice") + Field(3, no_base64));
    Commit(AuthRequestKind::kUserAdd, Field(1, "bob") + Field(4, no_base64));
    EXPECT_EQ(auth().revision(), before) << no_base64;
  }
  // etcd does not look at the hash of a user without a password.
  Commit(AuthRequestKind::kUserChangePassword, Field(1, "root") + Field(3, "$"));
  EXPECT_EQ(auth().revision(), before + 1);
}

TEST_F(LogRulesTest, BesideEtcd36AWaitingClientDoesNotDecideATxn) {
  member_.options.joined_release = membership::NewestRelease(membership::kEtcd36);
  Restart();
  EnableAuth();
  AddUser("alice");
  Commit(AuthRequestKind::kRoleAdd, Field(1, "r"));
  Commit(AuthRequestKind::kRoleGrantPermission,
         Field(1, "r") + Field(2, Number(1, authpb::Permission::WRITE) + Field(2, "k")));
  Commit(AuthRequestKind::kUserGrantRole, Field(1, "alice") + Field(2, "r"));
  const std::string read = Field(2, Field(1, Field(1, "secret")));
  absl::Status answer;
  core().Propose(RequestKind::kTxn, NestedTxn(1, "k") + read,
                 [&answer](absl::Status status, const base::Reply&) { answer = std::move(status); },
                 Proposer::kAnyone, {"alice", auth().revision()});
  const int64_t before = revision();
  Commit(Proposed());
  EXPECT_EQ(revision(), before + 1) << "the other members carry it out";
  EXPECT_THAT(std::string(answer.message()), HasSubstr("was carried out"));
}

// etcdd 0.2 has refused learner 5, the second one. This member allows two.
class RefusedLearnerTest : public LogRulesTest {
 protected:
  void SetUp() override {
    member_.options.learners_max = 2;
    LogRulesTest::SetUp();
    Add(raft::ConfChangeType::kAddLearnerNode, 4, "http://first:2380");
    Add(raft::ConfChangeType::kAddLearnerNode, 5, "http://second:2380");
    Change(raft::ConfChangeType::kRemoveNode, 4, "");
  }
  void Change(raft::ConfChangeType type, uint64_t id, const std::string& context) {
    raft::ConfChange change;
    change.type = type;
    change.node_id = id;
    change.context = base::Bytes::Copy(context);
    Commit(raft::Encode(change), raft::EntryType::kConfChange);
  }
  void Add(raft::ConfChangeType type, uint64_t id, const std::string& url) {
    membership::Member member;
    member.id = id;
    member.peer_urls = {url};
    Change(type, id, membership::MemberToJson(member));
  }
  void ExpectThatSixVotes() {
    EXPECT_TRUE(member_.fatal.ok()) << member_.fatal;
    const membership::Cluster& cluster = member_.server->cluster();
    EXPECT_THAT(cluster.Voters(), ::testing::Contains(6u));
    EXPECT_EQ(member_.backend->Get(mvcc::Bucket::kMeta, kConfStateKey).value_or(""),
              membership::ConfStateToJson(cluster.Voters(), {}));
  }
};

TEST_F(RefusedLearnerTest, ALaterLearnerAtItsUrlGetsItsVote) {
  Add(raft::ConfChangeType::kAddLearnerNode, 6, "http://second:2380");
  Change(raft::ConfChangeType::kAddNode, 6, membership::PromotionToJson(6));
  ExpectThatSixVotes();
}

TEST_F(RefusedLearnerTest, AVoterAtItsUrlStopsTheMemberUntilItHasTheFormerLimit) {
  Add(raft::ConfChangeType::kAddNode, 6, "http://second:2380");
  EXPECT_THAT(std::string(member_.fatal.message()), HasSubstr("--max-learners 1"));
  member_.options.learners_max = 1;
  member_.fatal = absl::OkStatus();
  Restart();
  Commit(base::Bytes());
  ExpectThatSixVotes();
}

struct Unreadable {
  const char* named;  // in the error
  std::string data;
  raft::EntryType type = raft::EntryType::kNormal;
};

std::string Entry(uint32_t kind, std::string_view body) {
  return std::string(
      apply::EncodeInternalRequest({1}, static_cast<RequestKind>(kind), body).view());
}

class UnreadableEntryTest : public LogRulesTest,
                            public ::testing::WithParamInterface<Unreadable> {};

TEST_P(UnreadableEntryTest, StopsTheMemberAtEveryStart) {
  Commit(base::Bytes::Copy(GetParam().data), GetParam().type);
  for (int start = 0; start < 2; ++start) {
    const std::string text(member_.fatal.message());
    EXPECT_THAT(text, HasSubstr("entry 3 of term 2"));
    EXPECT_THAT(text, HasSubstr(GetParam().named));
    EXPECT_EQ(PartDamagedBy(member_.fatal), std::nullopt);
    EXPECT_TRUE(member_.server->stopped());
    EXPECT_EQ(member_.server->applied_index(), 2u);
    Restart();
    if (!member_.server->stopped()) Commit(base::Bytes());  // it hears again what is committed
  }
}

INSTANTIATE_TEST_SUITE_P(
    Kinds, UnreadableEntryTest,
    ::testing::Values(Unreadable{"it is no request", "\xff"},
                      Unreadable{"holds no request", Field(100, Number(1, 7))},
                      Unreadable{"unknown kind 12", Entry(12, "")},
                      Unreadable{"unknown kind 1108", Entry(1108, "")},
                      Unreadable{"unknown kind 5000", Entry(5000, "")},
                      Unreadable{"kind put", Entry(4, "\x0a\x05k")},
                      Unreadable{"kind txn", Entry(6, Field(2, Field(5, "newer")))},
                      Unreadable{"kind auth_role_add", Entry(1200, "\x0a")},
                      Unreadable{"change of members", "\xff", raft::EntryType::kConfChange},
                      Unreadable{"change of members", Number(3, 7) + Field(4, "no JSON"),
                                 raft::EntryType::kConfChange}));

TEST_F(LogRulesTest, OnlyWhatAllProgramsReadAlikeIsProposed) {
  absl::Status answer;
  const auto proposed = [&](RequestKind kind, std::string_view body, const char* user = "") {
    Commit(base::Bytes());
    Proposed();
    answer = absl::OkStatus();
    core().Propose(kind, body,
                   [&answer](absl::Status status, const base::Reply&) { answer = status; },
                   Proposer::kAnyone, {user, 1});
    const base::Bytes entry = Proposed();
    return std::string(apply::ParseInternalRequest(entry.view())->body);
  };
  const std::string put = Field(1, "k") + Field(2, "v");
  EXPECT_EQ(proposed(RequestKind::kPut, Field(2, "v") + Field(1, "k")),
            Field(2, "v") + Field(1, "k"));
  EXPECT_EQ(proposed(RequestKind::kPut, put + Field(3, "a lease is a number")), put);
  EXPECT_EQ(proposed(RequestKind::kPut, put + Field(77, "unknown")), put);
  EXPECT_EQ(proposed(RequestKind::kPut, put + "\x18" + std::string(9, '\x80') + "\x02"), put);
  EXPECT_EQ(proposed(RequestKind::kCompaction, Number(1, 5) + Field(2, "x")), Number(1, 5));
  const std::string in_halves = Field(2, Field(1, "k")) + Field(2, Field(2, "v"));
  EXPECT_EQ(proposed(RequestKind::kTxn, Field(2, in_halves)), Field(2, Field(2, put)));

  const auto is_refused = [&](RequestKind kind, std::string_view body, const char* user = "") {
    return proposed(kind, body, user).empty() && absl::IsInvalidArgument(answer);
  };
  EXPECT_TRUE(is_refused(RequestKind::kPut, "\x0a\x05k"));
  EXPECT_TRUE(is_refused(RequestKind::kTxn, Field(2, Field(5, "newer"))));
  EXPECT_TRUE(is_refused(RequestKind::kTxn, NestedTxn(5000, "k")));
  const std::string wide_tag = Field(2, Field(2, "\x8a\x80\x80\x80\x10\x01k"));
  EXPECT_TRUE(is_refused(RequestKind::kTxn, wide_tag));
  EXPECT_TRUE(is_refused(RequestKind::kTxn, NestedTxn(60, "deep") + wide_tag));
  EXPECT_TRUE(is_refused(RequestKind::kCompaction, "\x88\x80\x80\x80\x10\x01"));
  EXPECT_TRUE(is_refused(apply::ToRequestKind(AuthRequestKind::kRoleAdd), Field(1, "\xff")));
  EXPECT_TRUE(is_refused(RequestKind::kPut, put, "\xff"));
  member_.Stop();  // answers what still waits
}

}  // namespace
}  // namespace etcdd::server
