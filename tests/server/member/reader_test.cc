// Linearizable reads share rounds of ReadIndex, and no answer is taken for another's.

#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "server/member/linearizable_reader.h"
#include "server/member/request_waiter.h"
#include "server/metrics/server_metrics.h"
#include "tests/support/fake_clock.h"

namespace etcdd::server {
namespace {

using base::ErrorId;

class ReaderTest : public ::testing::Test {
 protected:
  // The index of the status the read ended with in `ends_`.
  size_t Read() {
    const size_t number = ends_.size();
    ends_.push_back(absl::UnknownError("waiting"));
    reader_.Read([this, number](absl::Status status) { ends_[number] = std::move(status); });
    return number;
  }
  bool Waiting(size_t number) const { return ends_[number].message() == "waiting"; }
  void Answer(size_t asked, uint64_t index) {
    const raft::ReadState state{index, asked_[asked]};
    reader_.OnReadStates(absl::MakeConstSpan(&state, 1));
    clock_.RunReady();
  }

  testing::FakeClock clock_;
  testing::FakeStrand strand_{&clock_};
  base::Metrics registry_;
  ServerMetrics metrics_{&registry_};
  std::vector<base::Bytes> asked_;
  std::vector<absl::Status> ends_;
  LinearizableReader reader_{0, &strand_, &clock_, Timeouts(), &metrics_,
                             [this](base::Bytes context) { asked_.push_back(context); }};
};

TEST_F(ReaderTest, ReadsOfOneTurnShareARound) {
  for (int i = 0; i < 5; ++i) Read();
  EXPECT_TRUE(asked_.empty());
  clock_.RunReady();
  ASSERT_EQ(asked_.size(), 1u);
  Answer(0, 0);
  for (const absl::Status& status : ends_) EXPECT_TRUE(status.ok());
}

TEST_F(ReaderTest, StopEndsWaitingReadsAndThoseStillToCome) {
  const size_t waiting = Read();
  clock_.RunReady();
  reader_.Stop(base::ApiError(ErrorId::kStopped));
  const size_t late = Read();
  clock_.RunReady();
  EXPECT_TRUE(base::IsApiError(ends_[waiting], ErrorId::kStopped));
  EXPECT_TRUE(base::IsApiError(ends_[late], ErrorId::kStopped));
  EXPECT_EQ(asked_.size(), 1u);
}

TEST_F(ReaderTest, ReadThatComesDuringARoundWaitsForTheNext) {
  const size_t first = Read();
  clock_.RunReady();
  const size_t second = Read();
  clock_.RunReady();
  EXPECT_EQ(asked_.size(), 1u);
  Answer(0, 0);
  EXPECT_TRUE(ends_[first].ok());
  EXPECT_TRUE(Waiting(second));
  ASSERT_EQ(asked_.size(), 2u);
  Answer(1, 0);
  EXPECT_TRUE(ends_[second].ok());
}

TEST_F(ReaderTest, ReadWaitsUntilItsIndexIsApplied) {
  const size_t read = Read();
  clock_.RunReady();
  Answer(0, 9);
  EXPECT_TRUE(Waiting(read));
  reader_.OnApplied(8);
  EXPECT_TRUE(Waiting(read));
  reader_.OnApplied(9);
  EXPECT_TRUE(ends_[read].ok());
}

TEST_F(ReaderTest, LateAnswerConfirmsItsOwnRoundAndNoLaterOne) {
  const size_t read = Read();
  clock_.RunReady();
  clock_.AdvanceBy(Timeouts().ReadRetry());
  reader_.OnTick();
  ASSERT_EQ(asked_.size(), 2u);
  EXPECT_EQ(metrics_.read_indexes_slow.value(), 1u);
  const size_t next = Read();
  Answer(0, 0);  // the answer to the first question comes now
  EXPECT_TRUE(ends_[read].ok());
  ASSERT_EQ(asked_.size(), 3u);
  Answer(0, 0);
  Answer(1, 0);
  EXPECT_TRUE(Waiting(next));
  Answer(2, 0);
  EXPECT_TRUE(ends_[next].ok());
}

TEST_F(ReaderTest, AnswersThatAreNoneOfOursAreIgnored) {
  const size_t read = Read();
  clock_.RunReady();
  const raft::ReadState states[] = {{0, base::Bytes()},
                                    {0, base::Bytes::Copy("short")},
                                    {0, base::Bytes::Copy("12345678")}};
  reader_.OnReadStates(states);
  EXPECT_TRUE(Waiting(read));
}

TEST_F(ReaderTest, NewLeaderIsAskedAtOnceAndNoReadFails) {
  reader_.OnNewLeader();
  const size_t first = Read();
  clock_.RunReady();
  ASSERT_EQ(asked_.size(), 1u);
  const size_t second = Read();
  reader_.OnNewLeader();
  clock_.RunReady();
  ASSERT_EQ(asked_.size(), 2u);
  EXPECT_TRUE(Waiting(first));
  Answer(1, 0);
  EXPECT_TRUE(ends_[first].ok());
  Answer(0, 0);
  EXPECT_TRUE(Waiting(second));
  Answer(2, 0);
  EXPECT_TRUE(ends_[second].ok());
  EXPECT_EQ(metrics_.read_indexes_failed.value(), 0u);
}

TEST_F(ReaderTest, TimeEndsEveryWait) {
  const size_t confirmed = Read();
  clock_.RunReady();
  Answer(0, 100);  // never applied
  const size_t asked = Read();
  clock_.RunReady();
  clock_.AdvanceBy(absl::Seconds(1));
  const size_t queued = Read();
  clock_.AdvanceBy(absl::Seconds(6) - absl::Milliseconds(1));
  reader_.OnTick();
  EXPECT_TRUE(Waiting(confirmed));
  clock_.AdvanceBy(absl::Milliseconds(1));
  reader_.OnTick();
  EXPECT_TRUE(base::IsApiError(ends_[confirmed], ErrorId::kTimeout));
  EXPECT_TRUE(base::IsApiError(ends_[asked], ErrorId::kTimeout));
  EXPECT_TRUE(Waiting(queued));
  clock_.AdvanceBy(absl::Seconds(1));
  reader_.OnTick();
  EXPECT_TRUE(base::IsApiError(ends_[queued], ErrorId::kTimeout));
}

// Whoever hears that its time is up may ask for something else at once.
TEST_F(ReaderTest, AnotherWaitBeginsWhenOneEnds) {
  std::vector<absl::Status> ends;
  for (uint64_t index = 10; index < 1000; index += 10) {
    reader_.WhenApplied(index, absl::Seconds(1), [&, index](const absl::Status& status) {
      ends.push_back(status);
      reader_.WhenApplied(index - 1, absl::Seconds(5),
                          [&](const absl::Status& later) { ends.push_back(later); });
    });
  }
  clock_.AdvanceBy(absl::Seconds(1));
  reader_.OnTick();
  EXPECT_EQ(ends.size(), 99u);
  reader_.OnApplied(1000);
  ASSERT_EQ(ends.size(), 198u);
  EXPECT_TRUE(base::IsApiError(ends.front(), ErrorId::kTimeout));
  EXPECT_TRUE(ends.back().ok());
}

TEST_F(ReaderTest, StopAnswersAll) {
  Read();
  clock_.RunReady();
  Answer(0, 100);
  Read();
  clock_.RunReady();
  Read();
  reader_.Stop(absl::UnavailableError("stopped"));
  ASSERT_EQ(ends_.size(), 3u);
  for (const absl::Status& status : ends_) EXPECT_EQ(status.message(), "stopped");
}

// --- RequestWaiter ---

class WaiterTest : public ::testing::Test {
 protected:
  void Register(uint64_t id, int at_seconds, size_t bytes = 10) {
    waiter_.Register(id, absl::Seconds(at_seconds), absl::Seconds(7), bytes, static_cast<int>(id),
                     [this, id](absl::Status, std::string) { answered_.push_back(id); });
  }
  RequestWaiter waiter_;
  std::vector<uint64_t> answered_;
};

TEST_F(WaiterTest, EveryIdIsTakenOnceWithWhatWasRegistered) {
  Register(1, 0);
  Register(2, 5, 30);
  EXPECT_EQ(waiter_.waiting_bytes(), 40u);
  EXPECT_TRUE(waiter_.Contains(2));
  auto taken = waiter_.Take(2);
  ASSERT_TRUE(taken.has_value());
  EXPECT_EQ(taken->started, absl::Seconds(5));
  EXPECT_EQ(taken->kind, 2);
  EXPECT_FALSE(waiter_.Take(2).has_value());
  EXPECT_FALSE(waiter_.Take(3).has_value());
  EXPECT_EQ(waiter_.waiting_bytes(), 10u);
  EXPECT_EQ(waiter_.size(), 1u);
}

TEST_F(WaiterTest, ExpiryTakesThoseWhoseTimeIsUpInOrder) {
  Register(1, 0);
  Register(2, 1);
  Register(3, 2);
  waiter_.Take(1);
  EXPECT_TRUE(waiter_.TakeExpired(absl::Seconds(7)).empty());
  auto expired = waiter_.TakeExpired(absl::Seconds(9));
  ASSERT_EQ(expired.size(), 2u);
  EXPECT_EQ(expired[0].started, absl::Seconds(1));
  EXPECT_EQ(expired[1].started, absl::Seconds(2));
  EXPECT_EQ(waiter_.size(), 0u);
  EXPECT_EQ(waiter_.waiting_bytes(), 0u);
}

TEST_F(WaiterTest, TakeAllGivesEachOnceInOrder) {
  for (uint64_t id : {3, 5, 9}) Register(id, 0);
  waiter_.Take(5);
  for (RequestWaiter::Waiter& waiter : waiter_.TakeAll()) waiter.done(absl::OkStatus(), {});
  EXPECT_EQ(answered_, (std::vector<uint64_t>{3, 9}));
  EXPECT_TRUE(waiter_.TakeAll().empty());
}

TEST_F(WaiterTest, GapsAndTheTurnOfTheCounterDoNotHideAnybody) {
  constexpr uint64_t kMember = uint64_t{7} << 48;
  constexpr uint64_t kTurn = uint64_t{1} << 48;
  std::vector<uint64_t> ids;
  for (uint64_t id = kTurn - 50; id < kTurn + 50; id += id % 3 + 1) {
    ids.push_back(kMember | id % kTurn);
    Register(ids.back(), 0);
  }
  EXPECT_FALSE(waiter_.Contains(kMember | 1000));
  EXPECT_FALSE(waiter_.Contains(1));
  for (size_t i = 0; i < ids.size(); i += 2) {
    for (const size_t at : {i + 1, i}) {  // out of order, as after a lost proposal
      if (at >= ids.size()) continue;
      ASSERT_TRUE(waiter_.Contains(ids[at])) << at;
      auto taken = waiter_.Take(ids[at]);
      ASSERT_TRUE(taken.has_value()) << at;
      taken->done(absl::OkStatus(), {});
      ASSERT_EQ(answered_.back(), ids[at]);
      ASSERT_FALSE(waiter_.Contains(ids[at])) << at;
    }
  }
  EXPECT_EQ(waiter_.size(), 0u);
}

}  // namespace
}  // namespace etcdd::server
