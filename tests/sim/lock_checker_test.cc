// The checker of locks and elections is checked: one holder after the other passes, two are found.

#include "tests/sim/lock_checker.h"

#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/sim/author.h"

namespace etcdd::sim {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr int64_t kTtlSeconds = 5;

// Lease 1 holds the lock, lease 2 waits for it.
class LockCheckerTest : public ::testing::Test {
 protected:
  void SetUp() override {
    author_.Lease(OperationKind::kLeaseGrant, 1, kTtlSeconds);
    author_.Lease(OperationKind::kLeaseGrant, 2, kTtlSeconds);
    Grant(Enter(OperationKind::kLock, 1));
    waiter_ = &Enter(OperationKind::kLock, 2);
    ASSERT_THAT(Check(), IsEmpty());
  }

  Operation& Begin(OperationKind kind, int64_t lease) {
    Operation operation;
    operation.kind = kind;
    operation.name = "q";
    operation.lease = lease;
    return author_.Begin(std::move(operation));
  }
  Operation& Enter(OperationKind kind, int64_t lease) {
    Operation& begun = Begin(kind, lease);
    author_.AppendUnasked(Client::Put(begun.QueueKey(), "", lease));
    return begun;
  }
  void End(Operation& operation) {
    author_.End(operation);
    operation.revision = author_.log.revision();
  }
  void Grant(Operation& operation) {
    End(operation);
    operation.pair = Pair(operation.QueueKey());
  }
  mvccpb::KeyValue Pair(const std::string& key) const {
    return *author_.log.model().Get(key, author_.log.revision());
  }
  void DeleteKey(const std::string& key) { author_.AppendUnasked(Author::Deletion(key)); }

  std::vector<std::string> Check() { return CheckLocks(author_.history, author_.log); }
  void ExpectFound(const std::string& text) { EXPECT_THAT(Check(), Contains(HasSubstr(text))); }

  Author author_;
  Operation* waiter_ = nullptr;
};

TEST_F(LockCheckerTest, HandOverByUnlockPasses) {
  Operation& unlock = Begin(OperationKind::kUnlock, 1);
  DeleteKey("q/1");
  End(unlock);
  Grant(*waiter_);
  EXPECT_THAT(Check(), IsEmpty());
}

TEST_F(LockCheckerTest, HandOverByTheEndOfTheLeasePasses) {
  author_.now += absl::Seconds(kTtlSeconds);
  DeleteKey("q/1");
  Grant(*waiter_);
  EXPECT_THAT(Check(), IsEmpty());
}

TEST_F(LockCheckerTest, WaiterMayWithdraw) {
  DeleteKey("q/2");
  EXPECT_THAT(Check(), IsEmpty());
}

TEST_F(LockCheckerTest, GrantBehindAnOlderKeyIsFound) {
  Grant(*waiter_);
  ExpectFound("two holders: an older key");
}

TEST_F(LockCheckerTest, CampaignWonBehindAnOlderKeyIsFound) {
  waiter_->kind = OperationKind::kCampaign;
  Grant(*waiter_);
  ExpectFound("two holders: an older key");
}

TEST_F(LockCheckerTest, CancelledRequestThatDeletesTheHoldersKeyIsFound) {
  Begin(OperationKind::kLock, 1);
  DeleteKey("q/1");
  ExpectFound("deletes a key whose holder has not given it up");
}

TEST_F(LockCheckerTest, GrantOfAKeyThatIsGoneIsFound) {
  DeleteKey("q/2");
  End(*waiter_);
  waiter_->pair.set_key("q/2");
  ExpectFound("a key is granted that was not there");
}

TEST_F(LockCheckerTest, UnlockWithoutEffectIsFound) {
  End(Begin(OperationKind::kUnlock, 1));
  ExpectFound("a key outlives its Unlock");
}

TEST_F(LockCheckerTest, KeyThatNobodyAskedForIsFound) {
  author_.AppendUnasked(Client::Put("q/3", "", 3));
  ExpectFound("nobody asked for revision");
}

TEST_F(LockCheckerTest, CandidateNamedAsLeaderIsFound) {
  for (const OperationKind kind : {OperationKind::kLeader, OperationKind::kObserve}) {
    Operation& told = Begin(kind, 0);
    End(told);
    told.pair = Pair("q/2");
    ExpectFound("a leader is named that did not lead");
    told.pair = Pair("q/1");
    EXPECT_THAT(Check(), IsEmpty());
  }
}

}  // namespace
}  // namespace etcdd::sim
