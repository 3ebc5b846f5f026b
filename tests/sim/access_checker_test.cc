// The checker of callers is checked: what they may do passes, and each trespass is found.

#include "tests/sim/access_checker.h"

#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/sim/author.h"
#include "tests/sim/kv_checker.h"

namespace etcdd::sim {
namespace {

using authpb::Permission;
using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using Kind = AuthChange::Kind;

constexpr char kDenied[] = "etcdserver: permission denied";
constexpr char kOldRevision[] = "etcdserver: revision of auth store is old";
constexpr absl::Duration kTokenTtl = absl::Minutes(5);

TEST(AuthStateTest, RangesOfSeveralRolesCoverTogether) {
  AuthState state;
  state.users["u"].roles = {"low", "high"};
  state.roles["low"][{"a", "c"}] = Permission::READ;
  state.roles["high"][{"c", "e"}] = Permission::READWRITE;
  state.roles["other"][{"e", "g"}] = Permission::READ;
  EXPECT_TRUE(state.May("u", Permission::READ, {"b", "e"}));
  EXPECT_TRUE(state.May("u", Permission::WRITE, {"c", ""}));
  EXPECT_FALSE(state.May("u", Permission::WRITE, {"b", "e"}));
  EXPECT_FALSE(state.May("u", Permission::READ, {"e", ""}));
  EXPECT_FALSE(state.May("u", Permission::READ, {"b", std::string(1, '\0')}));
}

TEST(AuthLogTest, MembersThatDifferAreFound) {
  AuthLog log;
  AuthState state;
  state.roles["r"];
  EXPECT_EQ(log.Add(AuthStep(2, false), state, 1, {}), std::nullopt);
  EXPECT_EQ(log.Add(AuthStep(2, false), state, 1, {}), std::nullopt);
  state.roles["r"][{"a", ""}] = Permission::READ;
  EXPECT_THAT(log.Add(AuthStep(2, false), state, 1, {}).value_or(""), HasSubstr("members differ"));
}

TEST(AuthLogTest, StateThatComesLateClosesTheGap) {
  AuthLog log;
  AuthState one;
  one.roles["one"];
  AuthState two = one;
  two.roles["two"];
  log.Add(AuthStep(3, false), two, 1, {});
  EXPECT_TRUE(log.HasGap(AuthStep(1, false), AuthStep(3, false)));
  EXPECT_FALSE(log.HasGap(AuthStep(3, false), AuthStep(3, false)));
  log.Add(AuthStep(2, false), one, 1, {});
  EXPECT_FALSE(log.HasGap(AuthStep(1, false), AuthStep(3, false)));
}

// Auth is on; user u may read and write the key a, by role r.
class AccessCheckerTest : public ::testing::Test {
 protected:
  void SetUp() override {
    Change({.kind = Kind::kUserAdd, .user = kRoot, .password = "secret"});
    Change({.kind = Kind::kGrantRole, .user = kRoot, .role = kRoot});
    Change({.kind = Kind::kUserAdd, .user = "u", .password = "first"});
    Change({.kind = Kind::kRoleAdd, .role = "r"});
    Change({.kind = Kind::kGrantPermission, .role = "r", .span = {"a", ""}});
    Change({.kind = Kind::kGrantRole, .user = "u", .role = "r"});
    Change({.kind = Kind::kEnable});
    user_ = {"u", &LogIn("first")};
    Put(user_, "a");
    Get(user_, "a");
    ASSERT_THAT(Check(), IsEmpty());
  }

  void Apply(const AuthChange& change) {
    AuthState next = *author_.auth.newest().After(change, absl::StrCat("hash", author_.auth_step));
    author_.auth_step =
        AuthStep(author_.auth_step / 2 + (change.kind == Kind::kEnable ? 0 : 1), next.enabled);
    author_.auth.Add(author_.auth_step, std::move(next), author_.log.revision(), author_.Tick());
  }
  Operation& BeginChange(AuthChange change) {
    Operation operation;
    operation.kind = OperationKind::kAuthChange;
    operation.caller = {kRoot};
    operation.change = std::move(change);
    return author_.Begin(std::move(operation));
  }
  Operation& Change(const AuthChange& change) {
    Operation& begun = BeginChange(change);
    Apply(change);
    author_.End(begun);
    return begun;
  }
  void Revoke() { Change({.kind = Kind::kRevokeRole, .user = "u", .role = "r"}); }
  void ChangePassword() { Change({.kind = Kind::kPassword, .user = "u", .password = "second"}); }
  void ChangeForOthers() { Change({.kind = Kind::kRoleAdd, .role = "other"}); }
  Operation& BeginLogin(const std::string& password) {
    Operation login;
    login.kind = OperationKind::kLogin;
    login.name = "u";
    login.value = password;
    return author_.Begin(std::move(login));
  }
  Operation& LogIn(const std::string& password) {
    Operation& login = BeginLogin(password);
    author_.End(login);
    return login;
  }
  static Operation As(const Caller& caller, Operation operation) {
    operation.caller = caller;
    return operation;
  }
  Operation& Put(const Caller& caller, const std::string& key, int64_t lease = 0) {
    return author_.Do(As(caller, Client::Put(key, absl::StrCat(++values_), lease)));
  }
  Operation& BeginGet(const Caller& caller, const std::string& key) {
    return author_.Begin(As(caller, Client::Read(key, "", false)));
  }
  Operation& Get(const Caller& caller, const std::string& key) {
    return author_.Do(As(caller, Client::Read(key, "", false)));
  }
  WatchRun& Watch(const Caller& caller) {
    WatchRun& run = watches_.emplace_back();
    run.caller = caller;
    run.created_at = author_.Tick();
    run.arrival = author_.position();
    run.request.set_key("a");
    Respond(run).set_created(true);
    return run;
  }
  etcdserverpb::WatchResponse& Respond(WatchRun& run) {
    run.responses.push_back({author_.Tick(), {}, author_.position()});
    return run.responses.back().response;
  }
  void SendEvent(WatchRun& run) {
    Put({kRoot}, "a");
    *Respond(run).add_events() = author_.log.model().events(author_.log.revision())[0];
  }
  void Cancel(WatchRun& run, const std::string& reason) {
    etcdserverpb::WatchResponse& response = Respond(run);
    response.set_canceled(true);
    response.set_cancel_reason(reason);
  }

  std::vector<std::string> Check() {
    KvFacts kv;
    EXPECT_THAT(CheckKv(author_.history, author_.log, &kv), IsEmpty());
    return CheckAccess(
        {author_.history, author_.log, author_.auth, kv.askers, watches_, jwt_, kTokenTtl});
  }
  void ExpectFound(const std::string& text) { EXPECT_THAT(Check(), Contains(HasSubstr(text))); }

  Author author_;
  std::deque<WatchRun> watches_;
  Caller user_;
  bool jwt_ = false;
  int values_ = 0;
};

TEST_F(AccessCheckerTest, ReadOfAnotherKeyIsFound) {
  Get(user_, "b");
  ExpectFound("an answer that its caller might not get");
}

TEST_F(AccessCheckerTest, AnonymousReadOnAMemberThatWasBehindIsFound) {
  Get({}, "a").arrival.auth_step = AuthStep(1, false);
  ExpectFound("an answer that its caller might not get");
}

TEST_F(AccessCheckerTest, ReadThatOverlapsARevocationPasses) {
  Operation& get = BeginGet(user_, "a");
  author_.Apply(get);
  Revoke();
  author_.End(get);
  EXPECT_THAT(Check(), IsEmpty());
}

TEST_F(AccessCheckerTest, ReadOfWhatWasWrittenAfterTheRevocationIsFound) {
  Operation& get = BeginGet(user_, "a");
  Revoke();
  Put({kRoot}, "a");
  author_.Apply(get);
  author_.End(get);
  ExpectFound("an answer that its caller might not get");
}

TEST_F(AccessCheckerTest, WriteAppliedAfterTheRevocationIsFoundWithoutItsAnswer) {
  Operation& put = author_.Begin(As(user_, Client::Put("a", "late")));
  Revoke();
  author_.AppendUnasked(put);
  ExpectFound("a write that its caller might not make");
}

TEST_F(AccessCheckerTest, WriteWithTheLeaseOfAnotherKeyIsFound) {
  Put({kRoot}, "b", 7);
  Put(user_, "a", 7);
  ExpectFound("a write that its caller might not make");
}

TEST_F(AccessCheckerTest, KeysOfALeaseThatTheCallerMayNotReadAreFound) {
  Operation& told = author_.Lease(OperationKind::kLeaseTimeToLive, 7, 5);
  told.caller = user_;
  told.names = {"a"};
  EXPECT_THAT(Check(), IsEmpty());
  told.names = {"a", "b"};
  ExpectFound("an answer that its caller might not get");
}

TEST_F(AccessCheckerTest, LoginWithAReplacedPasswordIsFound) {
  ChangePassword();
  LogIn("second");
  EXPECT_THAT(Check(), IsEmpty());
  LogIn("first");
  ExpectFound("a login with a wrong or replaced password");
}

TEST_F(AccessCheckerTest, EmptyPasswordAfterAChangeByNeitherIsFound) {
  Change({.kind = Kind::kPassword, .user = "u"});
  LogIn("");
  ExpectFound("a login with a wrong or replaced password");
}

TEST_F(AccessCheckerTest, RefusalOfTheRightPasswordIsFound) {
  author_.Refuse(BeginLogin("first"), "authentication failed, invalid user ID or password");
  ExpectFound("the right password is refused");
}

TEST_F(AccessCheckerTest, TokenOfALoginThatOverlapsThePasswordChangeMustEnd) {
  Operation& login = BeginLogin("first");
  ChangePassword();
  author_.End(login);
  EXPECT_THAT(Check(), IsEmpty());
  Get({"u", &login}, "a");
  ExpectFound("a token outlives its password");
}

TEST_F(AccessCheckerTest, OnlyAJwtOutlivesAuthDisable) {
  Change({.kind = Kind::kDisable});
  Change({.kind = Kind::kEnable});
  Get(user_, "a");
  ExpectFound("a token outlives");
  jwt_ = true;
  EXPECT_THAT(Check(), IsEmpty());
}

TEST_F(AccessCheckerTest, JwtAfterItsTimeIsFound) {
  jwt_ = true;
  author_.now += 2 * kTokenTtl;
  Get(user_, "a");
  ExpectFound("an answer that its caller might not get");
}

TEST_F(AccessCheckerTest, RefusalForAChangeThatConcernsOthersIsFound) {
  Operation& get = BeginGet(user_, "a");
  ChangeForOthers();
  author_.Refuse(get, kOldRevision);
  ExpectFound("a caller is refused whom nothing concerned");
}

TEST_F(AccessCheckerTest, RefusalsWithAReasonPass) {
  author_.Refuse(BeginGet(user_, "b"), kDenied);
  Operation& after_restart = BeginGet(user_, "a");
  author_.Refuse(after_restart, "etcdserver: invalid auth token");
  after_restart.answer.loaded_index = 2;
  Revoke();
  author_.Refuse(BeginGet(user_, "a"), kDenied);
  EXPECT_THAT(Check(), IsEmpty());
}

TEST_F(AccessCheckerTest, ChangeOfUsersThatNobodyAskedForIsFound) {
  Apply({.kind = Kind::kGrantRole, .user = "u", .role = kRoot});
  ExpectFound("a change of users that nobody might ask for");
}

TEST_F(AccessCheckerTest, ChangeOfUsersByAnOrdinaryUserIsFoundWithoutItsAnswer) {
  Operation& asked = BeginChange({.kind = Kind::kRoleAdd, .role = "own"});
  Apply(asked.change);
  EXPECT_THAT(Check(), IsEmpty());
  asked.caller = user_;
  ExpectFound("a change of users that nobody might ask for");
}

TEST_F(AccessCheckerTest, AcknowledgedChangeThatDidNotHappenIsFound) {
  author_.End(BeginChange({.kind = Kind::kUserDelete, .user = "u"}));
  ExpectFound("an acknowledged change of users is missing");
}

TEST_F(AccessCheckerTest, WatchThatGoesOnUntilItsPermissionGoesPasses) {
  WatchRun& run = Watch(user_);
  ChangeForOthers();
  SendEvent(run);
  Revoke();
  Cancel(run, kDenied);
  run.open_at_end = true;
  EXPECT_THAT(Check(), IsEmpty());
}

TEST_F(AccessCheckerTest, EventAfterTheRevocationIsFound) {
  WatchRun& run = Watch(user_);
  Revoke();
  SendEvent(run);
  ExpectFound("a watch response that its caller might not get");
}

TEST_F(AccessCheckerTest, EventAfterThePasswordChangeIsFound) {
  WatchRun& run = Watch(user_);
  ChangePassword();
  SendEvent(run);
  ExpectFound("a token outlives its password");
}

TEST_F(AccessCheckerTest, AnonymousWatchThatOutlivesAuthEnableIsFound) {
  Change({.kind = Kind::kDisable});
  Watch({}).open_at_end = true;
  Change({.kind = Kind::kEnable});
  ExpectFound("a watch outlives its permission");
}

TEST_F(AccessCheckerTest, WatchEndedByItsTokensTimeIsFound) {
  WatchRun& run = Watch(user_);
  author_.now += 2 * kTokenTtl;
  ChangeForOthers();
  Cancel(run, "etcdserver: invalid auth token");
  ExpectFound("a watch ends whose caller nothing concerned");
}

}  // namespace
}  // namespace etcdd::sim
