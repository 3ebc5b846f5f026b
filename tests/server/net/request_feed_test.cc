// Long requests that have begun get the rest of their window as far as there is memory.

#include "server/net/input_throttle.h"

#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/server/net/http2_fixture.h"

namespace etcdd::net {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class RequestFeedTest : public ::testing::Test {
 protected:
  RequestFeedTest() { memory_.requests_bytes_max = 1000; }
  // It lasts until the pointer is reset, or the test ends.
  std::unique_ptr<InputThrottle::LongRequest>& Add(int32_t stream, size_t missing,
                                                   base::MemoryOwner* owner = nullptr) {
    return requests_.emplace_back(std::make_unique<InputThrottle::LongRequest>(
        &feed_, owner, missing, [this, stream](size_t) { fed_.push_back(stream); }));
  }
  void Permit(absl::Duration time) {
    clock_.Advance(time);
    loop_.RunTurn(absl::ZeroDuration());
  }

  ManualClock clock_;
  EventLoop loop_{&clock_};
  base::ClientMemory memory_;
  InputThrottle feed_{&loop_, &memory_};
  std::vector<int32_t> fed_;
  std::list<std::unique_ptr<InputThrottle::LongRequest>> requests_;
};

TEST_F(RequestFeedTest, RequestsComeInOrderAsFarAsTheyFit) {
  memory_.arriving.Set(100);
  auto& first = Add(1, 400);
  Add(2, 400);
  Add(3, 200);
  Add(4, 10);  // does not overtake
  EXPECT_THAT(fed_, ElementsAre(1, 2));
  EXPECT_EQ(feed_.waiting(), 2u);
  // What has arrived takes as much as what was missing.
  first->SetMissing(100);
  memory_.arriving.Set(400);
  Permit(kInputThrottleInterval);
  EXPECT_THAT(fed_, ElementsAre(1, 2));
  first.reset();
  memory_.arriving.Set(50);
  Permit(absl::ZeroDuration());
  EXPECT_THAT(fed_, ElementsAre(1, 2, 3, 4));
}

TEST_F(RequestFeedTest, ConnectionsTakeTurns) {
  const auto greedy = std::make_shared<base::MemoryOwner>();
  const auto modest = std::make_shared<base::MemoryOwner>();
  for (int stream = 1; stream < 10; ++stream) Add(stream, 900, greedy.get());
  Add(10, 900, modest.get());
  for (int i = 0; i < 3; ++i) Permit(kLongRequestSilence);
  EXPECT_THAT(fed_, ElementsAre(1, 2, 10, 3));
}

TEST_F(RequestFeedTest, WhileTheLogIsBusyOnlyAConnectionWithFewLongRequestsGoesOn) {
  memory_.requests_bytes_max = base::ClientLimits().requests_bytes_max;
  memory_.unanswered.Set(kBusyRequestBytes);
  const auto greedy = std::make_shared<base::MemoryOwner>();
  const auto modest = std::make_shared<base::MemoryOwner>();
  greedy->long_requests = kLongRequestsMin;
  modest->long_requests = kLongRequestsMin - 1;
  Add(1, 900, greedy.get());
  Add(2, 900, modest.get());
  Permit(kInputThrottleInterval);
  EXPECT_THAT(fed_, ElementsAre(2));
  memory_.unanswered.Set(0);
  Permit(kInputThrottleInterval);
  EXPECT_THAT(fed_, ElementsAre(2, 1));
}

TEST(LongRequestsTest, WithPlentyOfMemoryAConnectionSendsOnlyWhatKeepsTheLogBusy) {
  constexpr int64_t kLength = 1'000'000;
  Http2Pair pair;
  pair.Exchange();
  std::vector<int32_t> ids(60);
  for (int32_t& id : ids) id = pair.client.Call("/test.Echo/Hold", std::string(kLength, 'm'));
  for (int i = 0; i < 10; ++i) {
    pair.Exchange();
    pair.server.Advance(kInputThrottleInterval);
  }
  const base::ClientMemory& memory = pair.server.memory;
  const base::MemoryOwner& owner = *pair.server.session()->owner();
  EXPECT_GE(memory.unanswered.bytes(), kBusyRequestBytes - kLength);
  EXPECT_LT(owner.long_requests * kLength, kBusyRequestBytes * 3 / 2);
  EXPECT_LT(memory.requests(), 2 * kBusyRequestBytes);
  for (const int32_t id : ids) pair.client.Reset(id);
  pair.Exchange();
  EXPECT_EQ(owner.long_requests, 0);
}

TEST_F(RequestFeedTest, AnswersMakeRoom) {
  memory_.unanswered.Set(1000);
  Add(1, 10);
  EXPECT_THAT(fed_, IsEmpty());
  memory_.unanswered.Set(0);
  Permit(kInputThrottleInterval);
  EXPECT_THAT(fed_, ElementsAre(1));
}

TEST_F(RequestFeedTest, WhoSendsNothingHoldsUpNobody) {
  Add(1, 900);
  Add(2, 900);
  Permit(kLongRequestSilence / 2);
  EXPECT_THAT(fed_, ElementsAre(1));
  Permit(kLongRequestSilence / 2);
  EXPECT_THAT(fed_, ElementsAre(1, 2));
}

TEST_F(RequestFeedTest, OneThatIsLongerThanAllMayBeComesAlone) {
  auto& small = Add(1, 100);
  auto& large = Add(2, 5000);
  Add(3, 100);
  EXPECT_THAT(fed_, ElementsAre(1));
  small.reset();
  Permit(absl::ZeroDuration());
  EXPECT_THAT(fed_, ElementsAre(1, 2));
  large.reset();
  Permit(absl::ZeroDuration());
  EXPECT_THAT(fed_, ElementsAre(1, 2, 3));
}

TEST_F(RequestFeedTest, WhoGivesUpLeavesItsPlace) {
  auto& first = Add(1, 900);
  auto& second = Add(2, 900);
  second.reset();
  EXPECT_EQ(feed_.waiting(), 0u);
  first.reset();
  Permit(kInputThrottleInterval);
  EXPECT_THAT(fed_, ElementsAre(1));
}

}  // namespace
}  // namespace etcdd::net
