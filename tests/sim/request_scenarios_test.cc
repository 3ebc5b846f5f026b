// Callers, logins and locks at the moments at which they once went wrong. The checkers judge each
// scenario too.

#include <string>
#include <utility>

#include "gmock/gmock.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

using ::testing::HasSubstr;
using Kind = AuthChange::Kind;

constexpr absl::Duration kAnswerMax = absl::Seconds(10);

class RequestScenario : public Scenario {
 protected:
  static Operation As(const Caller& caller, Operation operation) {
    operation.caller = caller;
    return operation;
  }
  static Operation ChangeOf(AuthChange change) {
    Operation operation;
    operation.kind = OperationKind::kAuthChange;
    operation.change = std::move(change);
    return As({kRoot}, std::move(operation));
  }
  static Operation LoginOf(const std::string& password) {
    Operation login;
    login.kind = OperationKind::kLogin;
    login.read_only = true;
    login.name = "u";
    login.value = password;
    return login;
  }
  static Operation LockOf(int64_t lease) {
    Operation lock;
    lock.kind = OperationKind::kLock;
    lock.name = "q";
    lock.lease = lease;
    return lock;
  }

  // Does not wait. The operation is the history's, and gets its answer there.
  const Operation& Begin(SimMember* member, Operation operation) {
    sim_->Send(member, std::move(operation), nullptr);
    return sim_->history().operations.back();
  }
  const Operation& Await(const Operation& operation) {
    RunUntil(kAnswerMax, [&operation] { return operation.result != Result::kPending; });
    return operation;
  }
  const Operation& Do(SimMember* member, Operation operation) {
    const Operation& done = Await(Begin(member, std::move(operation)));
    EXPECT_EQ(done.result, Result::kOk) << done.Describe();
    return done;
  }
  void Change(AuthChange change) { Do(Leader(), ChangeOf(std::move(change))); }

  // Root, and a user u who may use all keys from k to r. Auth stays off.
  void AddUsers() {
    Change({.kind = Kind::kUserAdd, .user = kRoot, .password = "secret"});
    Change({.kind = Kind::kGrantRole, .user = kRoot, .role = kRoot});
    Change({.kind = Kind::kUserAdd, .user = "u", .password = "first"});
    Change({.kind = Kind::kRoleAdd, .role = "r"});
    Change({.kind = Kind::kGrantPermission, .role = "r", .span = {"k", "r"}});
    Change({.kind = Kind::kGrantRole, .user = "u", .role = "r"});
  }
};

// Such a Txn waits for a worker several times, before and after its entry is committed.
TEST_F(RequestScenario, WideTxnsAmongClientsAndCrashes) {
  Start(3);
  StartClients();
  for (int round = 0; round < 12; ++round) {
    Operation wide = Client::Put("wide", std::to_string(round));
    for (int list = 0; list < 50; ++list) {
      etcdserverpb::TxnRequest& nested = *wide.request.add_success()->mutable_request_txn();
      for (int op = 0; op < 50; ++op)
        nested.add_success()->mutable_request_range()->set_key("wide");
    }
    if (round < 2) {
      Do(round == 0 ? Leader() : Follower(), std::move(wide));
      continue;
    }
    SimMember* const crashed = round % 2 == 0 ? Leader() : Follower();
    const Operation& sent = Begin(Leader(), std::move(wide));
    RunFor(absl::Milliseconds(2 * round));
    Crash(crashed);
    Await(sent);
    Restart(crashed);
    RunFor(absl::Seconds(2));
  }
  Finish();
}

TEST_F(RequestScenario, AnonymousReadOnAFollowerThatMissedAuthEnable) {
  Start(3);
  AddUsers();
  SimMember* const behind = Follower();
  behind->SetPaused(true);
  const Operation& get = Begin(behind, Client::Read("k", "", false));
  RunFor(absl::Milliseconds(10));
  Change({.kind = Kind::kEnable});
  Do(Leader(), As({kRoot}, Client::Put("k", "protected")));
  behind->SetPaused(false);
  EXPECT_THAT(Await(get).error, HasSubstr("user name is empty"));
  Finish();
}

TEST_F(RequestScenario, MemberThatAppliesItsLogAgainDoesNotTakeItselfForTheCluster) {
  Start(1, [](MemberSettings* settings) {
    settings->log = {.apply_bytes = 1};
    settings->flags.snapshot_count_entries = 10'000;
  });
  PutMany(Leader(), 50);
  for (int i = 0; i < 2; ++i) ASSERT_NE(Grow(), nullptr);
  AddUsers();
  Change({.kind = Kind::kEnable});
  SimMember* const first = &member(0);
  first->disk().NeverFlushUnasked();
  Crash(first);
  sim_->cluster().Start(first);
  ASSERT_TRUE(RunUntil(kAnswerMax, [first] {
    return first->running() && first->server().cluster().members().size() == 1;
  }));
  first->SetPaused(true);
  Operation grant;
  grant.kind = OperationKind::kLeaseGrant;
  grant.lease = 1;
  grant.ttl_seconds = 2;
  const Operation& anonymous = Begin(first, grant);
  RunFor(absl::Milliseconds(10));
  first->SetPaused(false);
  EXPECT_THAT(Await(anonymous).error, HasSubstr("user name is empty"));
  Finish();
}

TEST_F(RequestScenario, ChangeForOthersDuringAReadOnAFollower) {
  Start(3);
  AddUsers();
  Change({.kind = Kind::kEnable});
  SimMember* const behind = Follower();
  const Caller user{"u", &Do(behind, LoginOf("first"))};
  behind->SetPaused(true);
  const Operation& get = Begin(behind, As(user, Client::Read("k", "", false)));
  const Operation& put = Begin(behind, As(user, Client::Put("k", "v")));
  RunFor(absl::Milliseconds(10));
  Change({.kind = Kind::kRoleAdd, .role = "other"});
  behind->SetPaused(false);
  EXPECT_EQ(Await(get).result, Result::kOk) << get.Describe();
  EXPECT_EQ(Await(put).result, Result::kOk) << put.Describe();
  Finish();
}

TEST_F(RequestScenario, LoginsWhileThePasswordChanges) {
  Start(3);
  AddUsers();
  Change({.kind = Kind::kEnable});
  std::string password = "first";
  for (int delay_ms = 0; delay_ms < 20; ++delay_ms) {
    const Operation& login = Begin(Follower(), LoginOf(password));
    RunFor(absl::Milliseconds(delay_ms));
    password += "+";
    Change({.kind = Kind::kPassword, .user = "u", .password = password});
    if (Await(login).result != Result::kOk) continue;
    const Operation& get = Begin(Leader(), As({"u", &login}, Client::Read("k", "", false)));
    EXPECT_THAT(Await(get).error, HasSubstr("invalid auth token"));
  }
  Finish();
}

TEST_F(RequestScenario, LockAskedAgainElsewhereOutlivesTheFirstRequest) {
  Start(3);
  Grant(Leader(), 1, 60);
  Grant(Leader(), 2, 60);
  SimMember* const slow = Follower();
  Do(Leader(), LockOf(1));
  Operation impatient = LockOf(2);
  impatient.patience = absl::Milliseconds(200);
  Begin(slow, impatient);
  RunFor(absl::Milliseconds(100));
  slow->SetPaused(true);  // it hears of the cancellation when the second request holds
  const Operation& again = Begin(Leader(), LockOf(2));
  Operation unlock = LockOf(1);
  unlock.kind = OperationKind::kUnlock;
  Do(Leader(), unlock);
  ASSERT_EQ(Await(again).result, Result::kOk);
  RunFor(absl::Milliseconds(200));
  slow->SetPaused(false);
  RunFor(absl::Seconds(2));
  EXPECT_NE(sim_->log().model().Get("q/2", sim_->log().revision()), nullptr);
  RunFor(absl::Seconds(60));  // for the leases
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
