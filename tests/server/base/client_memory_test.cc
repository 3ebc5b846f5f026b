// Clients share one pool, and the largest holder is the first that gets no more.

#include "server/base/client_memory.h"

#include <list>
#include <memory>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace etcdd::base {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class ClientMemoryRuleTest : public ::testing::Test {
 protected:
  struct Client {
    explicit Client(ClientMemory* all)
        : watches(&all->watches, owner.get()), replies(&all->unread_text, owner.get()) {}
    const std::shared_ptr<MemoryOwner> owner = std::make_shared<MemoryOwner>();
    MemoryAccount watches;
    MemoryAccount replies;
  };

  Client& Connect(const std::string& name, const std::string& user = "") {
    Client& client = clients_.emplace_back(&memory_);
    client.owner->name = name;
    client.owner->disconnect = [this, &client] {
      disconnected_.push_back(client.owner->name);
      client.watches.Set(0);
      memory_.connections.erase(client.owner.get());
    };
    memory_.connections.insert(client.owner.get());
    memory_.SetUser(client.owner.get(), user);
    return client;
  }
  void WatchAllThatFits(Client& client) {
    while (memory_.HasRoom(client.owner.get(), 100)) client.watches.Add(100);
  }
  void ReadAllThatFits(Client& client) {
    while (memory_.TransientRoom(client.owner.get()) >= 100) client.replies.Add(100);
  }

  ClientMemory memory_{{.open_bytes_max = 700'000, .reserve_bytes = 100'000}};
  std::list<Client> clients_;
  std::vector<std::string> disconnected_;
};

TEST_F(ClientMemoryRuleTest, AClientAloneGetsMostOfThePoolForEitherKind) {
  Client& alone = Connect("alone");
  WatchAllThatFits(alone);
  EXPECT_GT(alone.watches.bytes(), 620'000);
  EXPECT_GT(memory_.TransientRoom(alone.owner.get()), 100'000) << "its watches leave it its reads";
  alone.watches.Set(0);
  ReadAllThatFits(alone);
  EXPECT_GT(alone.replies.bytes(), 680'000);
  EXPECT_TRUE(memory_.HasRoom(alone.owner.get(), 10'000));
}

TEST_F(ClientMemoryRuleTest, GreedyClientsOfBothKindsLeaveRoomForAModestOne) {
  for (int i = 0; i < 3; ++i) {
    ReadAllThatFits(Connect("lists"));
    WatchAllThatFits(Connect("watches"));
  }
  EXPECT_GT(memory_.LastingRoom(nullptr), 0);
  EXPECT_GT(memory_.TransientRoom(nullptr), 0);
  EXPECT_GT(memory_.RoomForEvents(), 0);
}

TEST_F(ClientMemoryRuleTest, ManyConnectionsDoNotHelpAUser) {
  for (int i = 0; i < 50; ++i) WatchAllThatFits(Connect("greedy", "alice"));
  EXPECT_FALSE(memory_.HasRoom(Connect("one more", "alice").owner.get(), 100));
  EXPECT_TRUE(memory_.HasRoom(Connect("modest", "bob").owner.get(), 20'000));
}

TEST_F(ClientMemoryRuleTest, AModestConnectionComesBeforeAGreedyOneOfItsUser) {
  WatchAllThatFits(Connect("greedy", "root"));
  EXPECT_TRUE(memory_.HasRoom(Connect("modest", "root").owner.get(), 20'000));
}

TEST_F(ClientMemoryRuleTest, WhatAConnectionHoldsMovesToItsNewUser) {
  Client& stays = Connect("stays", "alice");
  Client& moves = Connect("moves", "alice");
  stays.watches.Set(10);
  moves.replies.Set(500);
  EXPECT_EQ(stays.owner->user->total(), 510);
  memory_.SetUser(moves.owner.get(), "bob");
  EXPECT_EQ(stays.owner->user->total(), 10);
  EXPECT_EQ(moves.owner->user->total(), 500);
  EXPECT_THAT(memory_.Largest(1), ElementsAre(moves.owner.get()));
  EXPECT_THAT(memory_.Largest(1, /*lasting_only=*/true), ElementsAre(stays.owner.get()));
}

TEST_F(ClientMemoryRuleTest, GrowingKeysDisconnectTheLargestHolderBeforeOthersAreRefused) {
  Connect("modest").watches.Set(1000);
  WatchAllThatFits(Connect("greedy"));
  while (disconnected_.empty()) {
    ASSERT_TRUE(memory_.HasRoom(nullptr, 1000));
    memory_.DisconnectLargest(memory_.open_bytes_max -= 1000);
  }
  EXPECT_LT(memory_.open_bytes_max, 675'000);
  EXPECT_THAT(disconnected_, ElementsAre("greedy"));
}

TEST_F(ClientMemoryRuleTest, ManySmallClientsAreDisconnectedOnlyAsFarAsNeeded) {
  for (int i = 0; i < 100; ++i) Connect(std::to_string(i)).watches.Set(6950 + i);
  memory_.DisconnectLargest(680'000);
  EXPECT_THAT(disconnected_, IsEmpty());
  memory_.DisconnectLargest(665'000);
  EXPECT_THAT(disconnected_, ElementsAre("99", "98"));
}

}  // namespace
}  // namespace etcdd::base
