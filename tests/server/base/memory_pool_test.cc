#include "server/base/memory_pool.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"

namespace etcdd::base {
namespace {

TEST(Reservation, CountsInAllPoolsAboveItUntilItEnds) {
  MemoryPool newcomers, open;
  Reservation connection(&newcomers, 100);
  {
    Reservation header(&connection);
    EXPECT_TRUE(header.Set(30));
    EXPECT_FALSE(header.Set(20));
    EXPECT_EQ(newcomers.bytes(), 120);
    connection.MoveTo(&open);
    EXPECT_EQ(newcomers.bytes(), 0);
    const Reservation moved = std::move(header);
    EXPECT_EQ(open.bytes(), 120);
  }
  EXPECT_EQ(open.bytes(), 100);
}

class MemoryQueueTest : public ::testing::Test {
 protected:
  MemoryQueue::Place Ask(char name, uint64_t bytes, bool is_guess = false) {
    const auto on_permit = [this, name](absl::StatusOr<MemoryQueue::Permit> permit) {
      (permit.ok() ? admitted_ : refused_).push_back(name);
      if (permit.ok()) permits_.push_back(*std::move(permit));
    };
    return queue_->Add({bytes, on_permit, is_guess});
  }
  void LetIn() {
    queue_->LetIn([this](uint64_t bytes) { return queue_->bytes() + bytes <= 100; });
  }

  std::vector<MemoryQueue::Permit> permits_;  // they outlive the queue
  std::optional<MemoryQueue> queue_{std::in_place};
  std::string admitted_;
  std::string refused_;
};

TEST_F(MemoryQueueTest, NobodyOvertakes) {
  Ask('a', 60);
  Ask('b', 60);
  Ask('c', 10);
  LetIn();
  EXPECT_EQ(admitted_, "a");
  permits_.clear();
  LetIn();
  EXPECT_EQ(admitted_, "abc");
  EXPECT_EQ(queue_->bytes(), 70u);
}

TEST_F(MemoryQueueTest, WaitersLeaveWithoutATurn) {
  const MemoryQueue::Place gives_up = Ask('a', 200);
  Ask('b', 200, /*is_guess=*/true);
  Ask('c', 10);
  Ask('d', 200);
  queue_->Remove(gives_up);
  EXPECT_EQ(queue_->TakeGuesses().size(), 1u);
  LetIn();
  queue_->RefuseAll(absl::UnavailableError("stopped"));
  EXPECT_EQ(admitted_, "c");
  EXPECT_EQ(refused_, "d");
}

TEST_F(MemoryQueueTest, ATurnThatAsksAgainEndsBeforeTheNextBegins) {
  queue_->Add({10, [this](const auto&) {
                 Ask('b', 10);
                 LetIn();
                 admitted_.push_back('a');
               }});
  LetIn();
  EXPECT_EQ(admitted_, "ab");
}

}  // namespace
}  // namespace etcdd::base
