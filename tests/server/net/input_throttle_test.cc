// Requests of all clients together are bounded: connections wait, and what is under way can end.

#include "server/net/input_throttle.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/server/net/http2_fixture.h"

namespace etcdd::net {
namespace {

class InputThrottleTest : public ::testing::Test {
 protected:
  // A connection that reads when it may.
  struct Client final : InputThrottle::Client {
    Client(InputThrottleTest* t, InputThrottle::Requests r) : test(t), requests(r) {}
    ~Client() { test->throttle_.Remove(this); }
    void OnInputThrottle() override { Read(); }
    bool has_leases() const override { return leases; }
    bool has_long_reply() const override { return long_reply; }
    void Read() { reads += test->throttle_.MayRead(requests, this) ? 1 : 0; }
    InputThrottleTest* const test;
    const InputThrottle::Requests requests;
    int reads = 0;
    bool leases = false;
    bool long_reply = false;
  };

  InputThrottleTest() { memory_.requests_bytes_max = 1000; }
  void Pass(absl::Duration time) {
    clock_.Advance(time);
    loop_.RunTurn(absl::ZeroDuration());
  }

  ManualClock clock_;
  EventLoop loop_{&clock_};
  base::ClientMemory memory_;
  InputThrottle throttle_{&loop_, &memory_};
};

TEST_F(InputThrottleTest, ClientsWaitUntilRequestsAreAnswered) {
  Client busy(this, InputThrottle::Requests::kArriving);
  memory_.unanswered.Set(999);
  busy.Read();
  EXPECT_EQ(busy.reads, 1);
  memory_.unanswered.Set(1000);
  busy.Read();
  busy.Read();
  EXPECT_EQ(throttle_.waiting(), 1u);
  Pass(kInputThrottleInterval);
  EXPECT_EQ(busy.reads, 1);
  memory_.unanswered.Set(500);
  Pass(kInputThrottleInterval);
  EXPECT_EQ(busy.reads, 2);
  EXPECT_EQ(throttle_.waiting(), 0u);
}

TEST_F(InputThrottleTest, AReplyThatWaitingTxnsNeedGetsItsWindowUpdates) {
  Client replying(this, InputThrottle::Requests::kComplete);
  Client other(this, InputThrottle::Requests::kComplete);
  replying.long_reply = true;
  memory_.unanswered.Set(2999);
  replying.Read();
  other.Read();
  EXPECT_EQ(replying.reads, 0);
  memory_.txns_wait = true;
  Pass(kInputThrottleInterval);
  EXPECT_EQ(replying.reads, 1);
  EXPECT_EQ(other.reads, 0);
  memory_.unanswered.Set(3000);
  replying.Read();
  EXPECT_EQ(replying.reads, 1);
}

TEST_F(InputThrottleTest, FirstRequestsComeThrough) {
  memory_.unanswered.Set(1999);
  Client idle(this, InputThrottle::Requests::kFew);
  idle.Read();
  EXPECT_EQ(idle.reads, 1);
  memory_.unanswered.Set(2000);
  idle.Read();
  EXPECT_EQ(idle.reads, 1);
}

TEST_F(InputThrottleTest, UnfinishedRequestsOfOthersDoNotHoldUpAModestClient) {
  memory_.arriving.Set(5000);
  memory_.unanswered.Set(1000);
  Client modest(this, InputThrottle::Requests::kFew);
  modest.Read();
  EXPECT_EQ(modest.reads, 1);
}

TEST_F(InputThrottleTest, AllWaitWhileCachesShrink) {
  memory_.watches.Set(5000);
  memory_.resident_bytes_max = 4000;
  Client client(this, InputThrottle::Requests::kFew);
  client.Read();
  EXPECT_EQ(client.reads, 0);
  memory_.resident_bytes_max = 6000;
  Pass(kInputThrottleInterval);
  EXPECT_EQ(client.reads, 1);
}

TEST_F(InputThrottleTest, RequestsThatAreHalfThereAreReadOn) {
  // Nothing but reading makes these less.
  memory_.arriving.Set(5000);
  memory_.unanswered.Set(249);
  Client busy(this, InputThrottle::Requests::kArriving);
  busy.Read();
  EXPECT_EQ(busy.reads, 1);
  memory_.unanswered.Set(250);
  busy.Read();
  EXPECT_EQ(busy.reads, 1);
}

TEST_F(InputThrottleTest, RequestsThatAreHalfThereAreFinishedOneByOne) {
  memory_.arriving.Set(5000);
  Client first(this, InputThrottle::Requests::kArriving);
  Client second(this, InputThrottle::Requests::kArriving);
  Client other(this, InputThrottle::Requests::kComplete);
  for (Client* client : {&first, &second, &other}) client->Read();
  first.Read();
  EXPECT_EQ(first.reads, 2);
  EXPECT_EQ(second.reads + other.reads, 0);
  throttle_.OnRead(&first);
  Pass(absl::ZeroDuration());
  EXPECT_EQ(second.reads, 0);
  ++memory_.arrivals;
  throttle_.OnRead(&first);
  Pass(absl::ZeroDuration());
  EXPECT_EQ(second.reads, 1);
  EXPECT_EQ(other.reads, 0);
  Pass(2 * kInputThrottleIdleMax);  // the second one has stopped
  EXPECT_EQ(other.reads, 1);
}

TEST_F(InputThrottleTest, NobodyWaitsForEver) {
  memory_.unanswered.Set(5000);
  Client busy(this, InputThrottle::Requests::kArriving);
  busy.Read();
  for (int i = 0; i < 4; ++i) Pass(absl::Seconds(1));
  EXPECT_EQ(busy.reads, 0);
  Pass(absl::Seconds(1));
  EXPECT_EQ(busy.reads, 1);
  busy.Read();  // once, and waits anew
  Pass(absl::Seconds(1));
  EXPECT_EQ(busy.reads, 1);
}

TEST_F(InputThrottleTest, AConnectionWithLeasesIsReadOnAfterAShortWait) {
  memory_.unanswered.Set(1000);
  Client plain(this, InputThrottle::Requests::kComplete);
  Client renewing(this, InputThrottle::Requests::kComplete);
  renewing.leases = true;
  plain.Read();
  renewing.Read();
  EXPECT_EQ(renewing.reads, 0);
  Pass(kKeepAliveDelayMax);
  renewing.Read();
  EXPECT_EQ(plain.reads, 0);
  EXPECT_EQ(renewing.reads, 2);
  EXPECT_TRUE(renewing.is_overdue());
  memory_.unanswered.Set(0);
  renewing.Read();
  EXPECT_FALSE(renewing.is_overdue());
}

TEST_F(InputThrottleTest, WhoLeavesIsForgotten) {
  memory_.unanswered.Set(5000);
  {
    Client gone(this, InputThrottle::Requests::kArriving);
    gone.Read();
  }
  EXPECT_EQ(throttle_.waiting(), 0u);
  Pass(kInputThrottleInterval);
}

TEST(ClientMemoryTest, SessionsCountRequestsAndReplies) {
  Http2Pair pair({}, 1000);
  const base::ClientMemory& memory = pair.server.memory;
  pair.Exchange();
  const std::string half = Framed(std::string(1000, 'h')).substr(0, 905);
  const int32_t arriving =
      pair.client.Request(TestClient::GrpcHeaders("/test.Echo/Unary"), half, false);
  pair.Exchange();
  EXPECT_EQ(memory.arriving.bytes(), 900);
  EXPECT_EQ(pair.server.session()->requests(), InputThrottle::Requests::kArriving);
  pair.client.Reset(arriving);
  pair.Exchange();
  EXPECT_EQ(memory.arriving.bytes(), 0);
  EXPECT_EQ(pair.server.session()->requests(), InputThrottle::Requests::kFew);

  const int32_t held = pair.client.Call("/test.Echo/Hold", std::string(500, 'r'));
  pair.Exchange();
  EXPECT_EQ(memory.unanswered.bytes(), 500);
  pair.client.Reset(held);
  pair.Exchange();
  EXPECT_EQ(memory.unanswered.bytes(), 0);

  // A reply that the client's window holds back.
  pair.client.Call("/test.Echo/Big", "100000");
  pair.Exchange();
  EXPECT_EQ(memory.unread_text.bytes(), 100'000);  // one string, which is freed as a whole
  pair.server.LoseConnection();
  EXPECT_EQ(memory.unread_text.bytes(), 0);
}

// As clients of the gRPC libraries send them: a piece of each, in turns.
TEST(ClientMemoryTest, ManyLongRequestsAtOnceAreFinishedOneByOne) {
  base::ClientLimits clients;
  clients.requests_bytes_max = 4'000'000;
  Http2Pair pair({}, 1'000'000, nullptr, clients);
  pair.Exchange();
  const std::string message(200'000, 'm');
  std::vector<int32_t> ids;
  ids.reserve(100);
  for (int i = 0; i < 100; ++i) {
    ids.push_back(pair.client.Request(TestClient::GrpcHeaders("/test.Echo/Unary"),
                                      Framed(message).substr(0, 10'000), false));
  }
  pair.Exchange();
  for (const int32_t id : ids) pair.client.Send(id, Framed(message).substr(10'000), true);
  int64_t most = 0;
  for (std::string bytes = pair.client.TakeOutput(); !bytes.empty();
       bytes = pair.client.TakeOutput()) {
    for (std::string_view rest = bytes; !rest.empty();) {
      const std::string_view piece = rest.substr(0, kReceiveBufferBytes);
      rest.remove_prefix(piece.size());
      pair.server.Receive(piece);
      most = std::max(most, pair.server.memory.arriving.bytes());
    }
    ASSERT_TRUE(pair.client.Feed(pair.server.TakeOutput()));
  }
  EXPECT_GT(most, clients.requests_bytes_max / 2);
  // Of 20 MB. The first windows of those that wait come on top.
  EXPECT_LT(most, clients.requests_bytes_max / 4 * 5);
  for (const int32_t id : ids) EXPECT_EQ(pair.client.stream(id).grpc_status(), 0) << id;
}

TEST(ClientMemoryTest, WhoLeavesRepliesUnreadIsLetGoWhenOthersNeedTheMemory) {
  base::ClientLimits clients;
  clients.replies_bytes_max = 5'000'000;
  clients.open_bytes_max = 6'000'000;
  clients.reserve_bytes = 800'000;
  Http2Pair pair({}, 1000, nullptr, clients);
  pair.Exchange();
  const int32_t id = pair.client.Call("/test.Echo/Big", "4000000");
  pair.Exchange();
  pair.server.Advance(kAbandonedReplyTime);
  EXPECT_FALSE(pair.server.finished());  // there is enough for all
  pair.server.memory.unread_text.Add(2'000'000);
  pair.client.Grant(id, 10);  // it takes something
  pair.Exchange();
  pair.server.Advance(kAbandonedReplyTime / 2);
  EXPECT_FALSE(pair.server.finished());
  pair.server.Advance(kAbandonedReplyTime);
  EXPECT_TRUE(pair.server.finished());
}

TEST(ClientMemoryTest, QueuesCountARecordOnceAndForgetWhatWasTaken) {
  base::ClientMemory memory;
  const base::Bytes record = base::Bytes::Copy(std::string(10'000, 'r'));
  base::Reply reply("head");
  reply.Append(record);
  reply.text() += "tail";
  {
    SendQueue first;
    SendQueue second;
    first.CountIn(&memory);
    second.CountIn(&memory);
    first.Push(reply);
    second.Push(reply);
    second.Push(reply);
    EXPECT_EQ(memory.unread_records.bytes(), 10'000);
    EXPECT_EQ(memory.unread_text.bytes(), 3 * 8);
    OutputBuffer out;
    second.Take(second.size(), &out);
    EXPECT_EQ(memory.unread_records.bytes(), 10'000);
    EXPECT_EQ(memory.unread_text.bytes(), 8);
    first.Take(10'004, &out);
    EXPECT_EQ(memory.unread_records.bytes(), 0);
    first.Push(reply);
    EXPECT_EQ(memory.unread_records.bytes(), 10'000);
  }
  EXPECT_EQ(memory.unread_records.bytes(), 0);
  EXPECT_EQ(memory.unread_text.bytes(), 0);
}

TEST(ClientMemoryTest, WhoLeavesEventsUnreadIsLetGoWhenOthersNeedTheMemory) {
  base::ClientLimits clients;
  clients.replies_bytes_max = 5'000'000;
  clients.open_bytes_max = 6'000'000;
  clients.reserve_bytes = 800'000;
  Http2Pair pair({}, 1000, nullptr, clients);
  pair.client.Request(TestClient::GrpcHeaders("/test.Echo/Flood"), Framed("100"), false);
  pair.Exchange();
  EXPECT_GT(pair.server.memory.unread_text.bytes(), 90'000);
  pair.server.Advance(kAbandonedReplyTime);
  EXPECT_FALSE(pair.server.finished());
  pair.server.memory.unread_text.Add(6'500'000);
  pair.server.Advance(kAbandonedReplyTime);
  EXPECT_TRUE(pair.server.finished());
}

TEST(ClientMemoryTest, WhoseSocketTakesNothingIsLetGoWhenOthersNeedTheMemory) {
  Http2Pair pair;
  pair.Exchange();
  pair.server.BlockOutput(true);
  pair.server.memory.watches_wait = true;
  pair.server.Advance(kAbandonedReplyTime / 2);
  pair.server.BlockOutput(true);  // it has taken a part
  pair.server.Advance(kAbandonedReplyTime / 2);
  EXPECT_FALSE(pair.server.finished());
  pair.server.Advance(kAbandonedReplyTime / 2);
  EXPECT_TRUE(pair.server.finished());
}

TEST(ClientMemoryTest, WhereMemoryWouldEndUnfinishedRequestsAreRefused) {
  Http2Pair pair;
  pair.server.memory.open_bytes_max = 700'000;
  pair.server.memory.reserve_bytes = 100'000;
  const std::string most = Framed(std::string(50'000, 'm')).substr(0, 50'004);
  int opened = 0;
  int32_t last = 0;
  while (opened < 100 && pair.client.stream(last).grpc_status() != 8) {
    last = pair.client.Request(TestClient::GrpcHeaders("/test.Echo/Unary"), most, false);
    pair.Exchange();
    ++opened;
  }
  EXPECT_EQ(opened, 9);  // a little more than half of the pool
  EXPECT_GT(pair.server.memory.TransientRoom(nullptr), 350'000);
}

}  // namespace
}  // namespace etcdd::net
