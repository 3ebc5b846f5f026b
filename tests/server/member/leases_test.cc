// Leases of a leader and of a follower; the test applies what is proposed and plays the leader.

#include "server/member/leases.h"

#include <cstdint>
#include <optional>

#include "gtest/gtest.h"
#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "tests/server/member/part_fixture.h"

namespace etcdd::server {
namespace {

using apply::RequestKind;
using base::ErrorId;

class LeasesTest : public PartTest {
 protected:
  static constexpr int64_t kLease = 7;
  static constexpr int64_t kTtlSeconds = 10;
  static constexpr absl::Duration kTimeout = absl::Seconds(7);

  LeasesTest() {
    EXPECT_TRUE(lessor_.Grant(kLease, kTtlSeconds, *batch_).ok());
    lessor_.Promote(absl::ZeroDuration());
    leases_.Start();
  }
  void Follow() {
    lessor_.Demote();
    core_.leads = false;
    core_.leader = 2;
  }
  // The answer is in answer_ and ttl_.
  void Renew(int64_t id) {
    ttl_.reset();
    leases_.Renew(id, [this](absl::Status status, int64_t ttl) {
      answer_ = std::move(status);
      ttl_ = ttl;
    });
  }

  std::unique_ptr<base::Random> random_ = base::NewSeededRandom(1);
  lease::Lessor lessor_{clock_, {}};
  auth::NoTokens tokens_;
  auth::AuthStore auth_{&tokens_};
  Leases leases_{{&strand_, &clock_, random_.get(), &metrics_, &lessor_, &auth_, &core_},
                 {kSelf, absl::Milliseconds(100), kTimeout}};
  std::optional<int64_t> ttl_;
};

TEST_F(LeasesTest, TheProposerChoosesTheIdOfANewLease) {
  leases_.Grant(0, kTtlSeconds, Record());
  etcdserverpb::LeaseGrantRequest request;
  ASSERT_TRUE(request.ParseFromString(core_.Take().body));
  EXPECT_GT(request.id(), 0);
  EXPECT_EQ(request.ttl(), kTtlSeconds);
}

TEST_F(LeasesTest, TheLeaderRevokesALeaseOnceItsLastRenewalHasRunOut) {
  clock_.AdvanceBy(absl::Seconds(kTtlSeconds - 1));
  Renew(kLease);
  EXPECT_EQ(ttl_, kTtlSeconds);
  clock_.AdvanceBy(absl::Seconds(kTtlSeconds - 1));
  EXPECT_TRUE(core_.proposals.empty());

  clock_.AdvanceBy(absl::Seconds(2));
  ASSERT_EQ(core_.proposals.size(), 1U);
  EXPECT_EQ(core_.proposals[0].kind, RequestKind::kLeaseRevoke);
  EXPECT_EQ(core_.proposals[0].proposer, Proposer::kLeaderOnly);
}

TEST_F(LeasesTest, AFollowerRevokesNothingAndAsksTheLeaderForRenewals) {
  Follow();
  clock_.AdvanceBy(absl::Seconds(2 * kTtlSeconds));
  EXPECT_TRUE(core_.proposals.empty());

  core_.leader_says = PeerReply{200, RenewalReplyBody(kLease, 42), ""};
  Renew(kLease);
  EXPECT_EQ(ttl_, 42);
  ASSERT_EQ(core_.asked_of_leader.size(), 1U);
  EXPECT_EQ(ParseRenewalRequest(core_.asked_of_leader[0].body), kLease);
}

TEST_F(LeasesTest, ASilentLeaderIsATimeoutAndNotALostLease) {
  Follow();
  Renew(kLease);
  clock_.AdvanceBy(kTimeout - absl::Seconds(1));
  EXPECT_FALSE(ttl_.has_value());
  EXPECT_GT(core_.asked_of_leader.size(), 1U);
  clock_.AdvanceBy(absl::Seconds(2));
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kTimeout)) << answer_;
}

}  // namespace
}  // namespace etcdd::server
