// A stream that has waited for its login behaves like the stream below it.

#include "server/rpc/held_stream.h"

#include <memory>
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/server/rpc/fake_call.h"

namespace etcdd::rpc {
namespace {

TEST(HeldStreamTest, PushesStayPushesAndCostAsMuchMemory) {
  const auto inner = std::make_shared<FakeStream>("/etcdserverpb.Watch/Watch");
  inner->copies_to_send = 4;
  HeldStream held(inner);
  EXPECT_TRUE(held.Send("created"));
  EXPECT_TRUE(held.Push("short ", base::Bytes::Copy("event")));
  EXPECT_TRUE(held.PushReply(base::Reply(std::string("long event"))));
  EXPECT_THAT(inner->sent, ::testing::ElementsAre("created", "short event", "long event"));
  EXPECT_EQ(inner->pushes, 2);
  EXPECT_EQ(held.copies(), 4U);
}

}  // namespace
}  // namespace etcdd::rpc
