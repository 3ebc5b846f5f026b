#include "server/base/memory_account.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"

namespace etcdd::base {
namespace {

using Turn = MemoryQueue::Turn;

TEST(MemoryAccount, CountsAboveItAndForItsOwnerUntilItEnds) {
  MemoryAccount newcomers(kLasting);
  MemoryAccount open(kLasting);
  const auto owner = std::make_shared<MemoryOwner>();
  MemoryAccount connection(&newcomers, owner.get());
  connection.Set(100);
  {
    MemoryAccount header(&connection);
    EXPECT_TRUE(header.Set(30));
    EXPECT_FALSE(header.Set(20));
    EXPECT_EQ(newcomers.bytes(), 120);
    connection.MoveTo(&open);
    EXPECT_EQ(newcomers.bytes(), 0);
    const MemoryAccount moved = std::move(header);
    EXPECT_EQ(open.bytes(), 120);
    EXPECT_EQ(owner->bytes[kLasting], 120);
  }
  EXPECT_EQ(open.bytes(), 100);
  EXPECT_EQ(owner->total(), 100);
}

class MemoryQueueTest : public ::testing::Test {
 protected:
  MemoryQueue::Place Ask(char name, uint64_t bytes, std::shared_ptr<MemoryOwner> owner = {}) {
    const auto on_permit = [this, name](absl::StatusOr<MemoryQueue::Permit> permit) {
      (permit.ok() ? admitted_ : refused_).push_back(name);
      if (permit.ok()) permits_.push_back(*std::move(permit));
    };
    return queue_->Add({bytes, on_permit, std::move(owner)});
  }
  void LetIn() {
    queue_->LetIn([this](const MemoryQueue::Waiter& next) {
      if (MemoryOwner::Weight(next.owner.get(), kTransient) >= 30) return Turn::kSkipOwner;
      return queue_->bytes() + next.bytes <= 100 ? Turn::kGrant : Turn::kAllWait;
    });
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

TEST_F(MemoryQueueTest, OwnersTakeTurnsAndOneThatHoldsMuchIsSkipped) {
  const auto greedy = std::make_shared<MemoryOwner>();
  const auto modest = std::make_shared<MemoryOwner>();
  for (const char name : {'a', 'b', 'c', 'd'}) Ask(name, 15, greedy);
  for (const char name : {'w', 'x', 'y', 'z'}) Ask(name, 1, modest);
  LetIn();
  EXPECT_EQ(admitted_, "awbxyz");
  EXPECT_EQ(greedy->total(), 30);
  EXPECT_EQ(queue_->waiting(), 2u);
}

TEST_F(MemoryQueueTest, WaitersLeaveWithoutATurn) {
  const MemoryQueue::Place gives_up = Ask('a', 200);
  Ask('c', 10);
  Ask('d', 200);
  queue_->Remove(gives_up);
  LetIn();
  queue_->RefuseAll(absl::UnavailableError("stopped"));
  EXPECT_EQ(admitted_, "c");
  EXPECT_EQ(refused_, "d");
}

}  // namespace
}  // namespace etcdd::base
