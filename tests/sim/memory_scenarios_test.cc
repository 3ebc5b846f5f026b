// A client that holds a member's memory waits; the others go on, also while the leader changes.

#include <memory>
#include <string>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/base/retry_elsewhere.h"
#include "server/member/memory_accounting.h"
#include "server/member/status/serving.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class MemoryScenario : public Scenario {
 protected:
  // Counts the lists of 400 KB that are answered.
  static void List(SimMember* member, std::shared_ptr<base::MemoryOwner> owner, int* answered) {
    etcdserverpb::RangeRequest range;
    range.set_key("k");
    range.set_range_end("l");
    RequestOptions options;
    options.method = "/etcdserverpb.KV/Range";
    options.message = range.SerializeAsString();
    options.owner = std::move(owner);
    options.on_end = [answered](const absl::Status& status, const Position&) {
      EXPECT_TRUE(status.ok()) << status;
      ++*answered;
    };
    member->requests().Start(std::move(options));
  }
};

TEST_F(MemoryScenario, ListsOfTheLargestHolderWaitAndOthersPass) {
  Start(3);
  for (int i = 0; i < 4; ++i) Put(Leader(), "k" + std::to_string(i), std::string(100'000, 'v'));
  SimMember* const member = Follower();
  base::ClientMemory& memory = *member->server().client_memory();
  memory.open_bytes_max = 7'000'000;
  memory.reserve_bytes = 1'000'000;
  const auto greedy = std::make_shared<base::MemoryOwner>();
  base::MemoryAccount unread(&memory.unread_text, greedy.get());
  unread.Set(6'800'000);
  int of_greedy = 0;
  int of_modest = 0;
  for (int i = 0; i < 20; ++i) List(member, greedy, &of_greedy);
  RunFor(absl::Seconds(1));

  SimMember* const old = Leader();
  Crash(old);
  Put(Leader(old), "k0", std::string(100'000, 'w'));
  for (int i = 0; i < 5; ++i) List(member, std::make_shared<base::MemoryOwner>(), &of_modest);
  EXPECT_TRUE(RunUntil(absl::Seconds(5), [&] { return of_modest == 5; }));
  EXPECT_EQ(of_greedy, 0);

  unread.Set(0);
  EXPECT_TRUE(RunUntil(absl::Seconds(5), [&] { return of_greedy == 20; }));
  EXPECT_EQ(greedy->total(), 0);
  Finish();
}

TEST_F(MemoryScenario, WideTxnsShareTheirCommits) {
  // A log with a tiny window would send one entry in each round trip.
  Start(3, [](MemberSettings* settings) { settings->log = MemberSettings().log; });
  const absl::Duration round_trip = absl::Milliseconds(200);
  SetRoundTrip(round_trip);
  // Each of them compares 2,500 times, and changes nothing.
  etcdserverpb::TxnRequest txn;
  for (int list = 0; list < 50; ++list) {
    etcdserverpb::TxnRequest& nested = *txn.add_success()->mutable_request_txn();
    for (int i = 0; i < 50; ++i) nested.add_compare()->set_key("wide");
  }
  constexpr int kTxns = 24;
  for (SimMember* const member : {Leader(), Follower()}) {
    int answered = 0;
    for (int i = 0; i < kTxns; ++i) {
      RequestOptions options;
      options.method = "/etcdserverpb.KV/Txn";
      options.message = txn.SerializeAsString();
      options.on_end = [&answered](const absl::Status& status, const Position&) {
        EXPECT_TRUE(status.ok()) << status;
        ++answered;
      };
      member->requests().Start(std::move(options));
    }
    const absl::Duration began = Now();
    ASSERT_TRUE(RunUntil(absl::Minutes(1), [&] { return answered == kTxns; }));
    EXPECT_LT(Now() - began, kTxns / 2 * round_trip);
    EXPECT_EQ(member->server().memory().parse_admission().bytes(), 0u);
  }
  Finish();
}

TEST_F(MemoryScenario, TxnsDoNotWaitForTheBookingsOfWritesThatCannotCommit) {
  Start(3);
  SimMember* const member = Follower();
  base::ClientMemory& memory = *member->server().client_memory();
  memory.open_bytes_max = 2'000'000;
  memory.reserve_bytes = 1'000'000;
  const auto owner = std::make_shared<base::MemoryOwner>();
  etcdserverpb::TxnRequest read;
  for (int i = 0; i < 127; ++i) {
    etcdserverpb::RangeRequest& range = *read.add_success()->mutable_request_range();
    range.set_key("k");
    range.set_serializable(true);
  }
  etcdserverpb::TxnRequest write = read;
  write.add_success()->mutable_request_delete_range()->set_key("none");
  const auto send = [&](const etcdserverpb::TxnRequest& txn) {
    auto answer = std::make_shared<absl::Status>(absl::UnknownError("it waits"));
    RequestOptions options;
    options.method = "/etcdserverpb.KV/Txn";
    options.message = txn.SerializeAsString();
    options.from_go_client = true;
    options.owner = owner;
    options.on_end = [answer](const absl::Status& status, const Position&) { *answer = status; };
    member->requests().Start(std::move(options));
    return answer;
  };
  Cut(member, true);
  for (int i = 0; i < 30; ++i) send(write);
  ASSERT_TRUE(
      RunUntil(absl::Seconds(5), [&] { return !member->server().serving().follows_cluster(); }));
  const auto of_read = send(read);
  const auto of_write = send(write);
  RunFor(absl::Milliseconds(200));
  EXPECT_EQ(*of_read, absl::OkStatus());
  EXPECT_TRUE(base::IsRetryElsewhere(*of_write)) << *of_write;
  Finish();
}

TEST_F(MemoryScenario, MemberWithoutMemoryForTwoStatesRestartsFromTheSnapshot) {
  Start(3, [](MemberSettings* settings) {
    SmallLogs(settings);
    settings->pool_bytes = 1000;
  });
  PutMany(Leader(), 30);
  SimMember* const lagging = Follower();
  RunFor(absl::Seconds(1));
  const uint64_t life = lagging->life();
  Cut(lagging, true);
  PutMany(Leader(), 120);
  StartClients();
  Cut(lagging, false);
  EXPECT_TRUE(RunUntil(absl::Seconds(20), [&] { return lagging->life() > life; }));
  Finish();
  EXPECT_GT(probe("image received"), 0);
}

}  // namespace
}  // namespace etcdd::sim
