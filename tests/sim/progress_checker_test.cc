// The judge of progress is judged: it passes a cluster that works, and names each standstill.

#include "tests/sim/progress_checker.h"

#include <functional>
#include <string>
#include <utility>

#include "absl/strings/str_join.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/sim/client.h"

namespace etcdd::sim {
namespace {

using ::testing::HasSubstr;

class ProgressCheckerTest : public ::testing::Test {
 protected:
  // Members 0 and 1 are healthy for 30 election timeouts of one second, under one leader.
  ProgressCheckerTest() {
    for (int second = 0; second <= 30; ++second) {
      const HealthSample::Member member{
          .applied = 5, .snapshot = 0, .snapshot_count = 100, .leases = {}};
      stretch_.push_back({absl::Seconds(second), absl::Seconds(1), 2, {{0, member}, {1, member}}});
    }
  }

  void During(int first, int last, const std::function<void(HealthSample&)>& change) {
    for (int second = first; second <= last; ++second) change(stretch_.at(Index(second)));
  }
  Operation& Ask(Operation operation, int call, int end) {
    operation.call = absl::Seconds(call);
    operation.end = absl::Seconds(end);
    operation.result = Result::kOk;
    return history_.Begin(std::move(operation));
  }
  Operation& Lease(OperationKind kind, int call, int end) {
    Operation operation;
    operation.kind = kind;
    operation.lease = 7;
    operation.ttl_seconds = 5;
    return Ask(std::move(operation), call, end);
  }
  void KeepLease(int first, int last) {
    During(first, last, [](HealthSample& sample) { sample.members[1].leases = {7}; });
  }
  std::string Verdict() { return absl::StrJoin(CheckProgress(history_, {stretch_}), "\n"); }

  History history_;
  Stretch stretch_;

 private:
  static size_t Index(int second) { return static_cast<size_t>(second); }
};

TEST_F(ProgressCheckerTest, LeaderMustComeAndStay) {
  During(0, 19, [](HealthSample& sample) { sample.term = 0; });
  EXPECT_EQ(Verdict(), "");
  During(20, 21, [](HealthSample& sample) { sample.term = 0; });
  EXPECT_THAT(Verdict(), HasSubstr("no leader stays"));
  uint64_t samples = 0;
  During(0, 30, [&samples](HealthSample& sample) { sample.term = 1 + samples++ / 2; });
  EXPECT_THAT(Verdict(), HasSubstr("no leader stays"));
}

TEST_F(ProgressCheckerTest, ReadsWritesAndRenewalsMustBeAnsweredInTime) {
  for (Operation* const operation :
       {&Ask(Client::Read("k", "", /*serializable=*/false), 10, 13),
        &Ask(Client::Put("k", "v"), 10, 13), &Lease(OperationKind::kLeaseRenew, 10, 13)}) {
    EXPECT_EQ(Verdict(), "");
    operation->end = absl::Seconds(14);
    EXPECT_THAT(Verdict(), HasSubstr("not served in time"));
    operation->end = absl::Seconds(11);
  }
}

TEST_F(ProgressCheckerTest, RefusalCountsOnlyIfTheRequestIsAtFault) {
  Operation& read = Ask(Client::Read("k", "", /*serializable=*/false), 10, 11);
  read.result = Result::kRefused;
  read.error = "etcdserver: permission denied";
  EXPECT_EQ(Verdict(), "");
  read.error = "etcdserver: leader changed";
  EXPECT_THAT(Verdict(), HasSubstr("not served in time"));
}

TEST_F(ProgressCheckerTest, RequestsOutsideOfThePromiseMayWait) {
  Ask(Client::Put("k", "while members catch up"), 2, 20);
  Ask(Client::Put("k", "just before a misfortune"), 28, 40);
  Ask(Client::Put("k", "to a member that is not healthy"), 10, 20).member = 2;
  Operation& hurried = Ask(Client::Put("k", "of a client that gives up"), 10, 20);
  hurried.patience = absl::Seconds(1);
  hurried.result = Result::kPending;
  EXPECT_EQ(Verdict(), "");
}

TEST_F(ProgressCheckerTest, LossOfASteadyLeaderIsNoExcuse) {
  During(10, 15, [](HealthSample& sample) { sample.term = 0; });
  Ask(Client::Put("k", "v"), 11, 16);
  EXPECT_THAT(Verdict(), HasSubstr("not served in time"));
}

TEST_F(ProgressCheckerTest, LeaseMustEndAfterItsLastRenewal) {
  Lease(OperationKind::kLeaseGrant, 4, 5);
  KeepLease(5, 13);
  EXPECT_EQ(Verdict(), "");
  KeepLease(14, 18);
  EXPECT_THAT(Verdict(), HasSubstr("lease 7 is there at 18s and had to end by 13s"));
  Lease(OperationKind::kLeaseRenew, 9, 10);
  EXPECT_EQ(Verdict(), "");
}

TEST_F(ProgressCheckerTest, SnapshotMustFollowWhenItIsDue) {
  uint64_t applied = 200;
  During(10, 30, [&applied](HealthSample& sample) { sample.members[1].applied = ++applied; });
  EXPECT_THAT(Verdict(), HasSubstr("m1 takes no snapshot"));
  During(15, 30, [](HealthSample& sample) { sample.members[1].snapshot = 201; });
  EXPECT_EQ(Verdict(), "");
}

}  // namespace
}  // namespace etcdd::sim
