#include "server/consensus/fair_queue.h"

#include <cstdint>
#include <map>

#include "gtest/gtest.h"

namespace etcdd::consensus {
namespace {

class FairQueueTest : public ::testing::Test {
 protected:
  struct Item {
    WriterId writer;
    uint64_t size = 0;

    uint64_t bytes() const { return size; }
  };

  void Push(WriterId writer, uint64_t bytes, int count = 1) {
    for (; count > 0; --count) queue_.Push({writer, bytes});
  }
  // Of client 1, while each item that leaves is sent again.
  double ShareOfFirstClient() {
    std::map<uint64_t, double> served;
    for (int i = 0; i < 5000; ++i) {
      const Item item = queue_.Pop();
      served[item.writer.client] += static_cast<double>(item.size);
      queue_.Push(item);
    }
    return served[1] / (served[1] + served[2]);
  }

  FairQueue<Item> queue_;
};

TEST_F(FairQueueTest, ClientsGetEqualBytesWhateverTheirSizesAndBacklogs) {
  Push({1, 1}, 1000);
  Push({2, 2}, 30, 100);
  EXPECT_NEAR(ShareOfFirstClient(), 0.5, 0.02);
}

TEST_F(FairQueueTest, ManyConnectionsGainAClientNothing) {
  for (uint64_t connection = 0; connection < 50; ++connection) Push({1, connection}, 100, 4);
  Push({2, 99}, 100);
  EXPECT_NEAR(ShareOfFirstClient(), 0.5, 0.02);
}

TEST_F(FairQueueTest, ASmallItemPassesOtherConnectionsButNotItsOwn) {
  Push({1, 1}, 1000, 2);
  Push({1, 1}, 1);
  Push({1, 2}, 2);
  for (const uint64_t size : {2U, 1000U, 1000U, 1U}) EXPECT_EQ(queue_.Pop().size, size);
  EXPECT_TRUE(queue_.empty());
}

TEST_F(FairQueueTest, ErasedItemsLeaveNothingBehind) {
  for (uint64_t connection = 0; connection < 5; ++connection) Push({1, connection}, 7);
  Push({1, 0}, 100);
  Push({2, 9}, 100);
  queue_.EraseIf([](const Item& item) { return item.size == 7; });
  EXPECT_EQ(queue_.bytes(), 200U);
  EXPECT_FALSE(queue_.Contains({1, 1}));
  EXPECT_NEAR(ShareOfFirstClient(), 0.5, 0.02);
}

}  // namespace
}  // namespace etcdd::consensus
