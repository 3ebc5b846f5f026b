// The checks of `etcdd-bench kubernetes`, against a small store that can be made to lie.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "cmd/etcdd-bench/client.h"
#include "cmd/etcdd-bench/kubernetes/history_checker.h"
#include "cmd/etcdd-bench/kubernetes/listing.h"
#include "cmd/etcdd-bench/kubernetes/timeline.h"
#include "proto/rpc.pb.h"

namespace etcdd::bench::kubernetes {
namespace {

using etcdserverpb::RangeResponse;
using etcdserverpb::TxnResponse;

Plan PlanOf(uint32_t nodes) {
  Plan plan;
  plan.nodes = nodes;
  return plan;
}

MATCHER_P(IsWrong, words, "") {
  return absl::IsDataLoss(arg) && std::string(arg.message()).find(words) != std::string::npos;
}

// Reads the requests with the generated code.
struct Store {
  TxnResponse Txn(const std::string& message) {
    etcdserverpb::TxnRequest txn;
    EXPECT_TRUE(txn.ParseFromString(message));
    EXPECT_EQ(txn.SerializeAsString(), message);
    const auto found = kvs.find(txn.compare(0).key());
    TxnResponse reply;
    reply.set_succeeded(txn.compare(0).mod_revision() ==
                        (found == kvs.end() ? 0 : found->second.mod_revision()));
    if (reply.succeeded()) {
      ++revision;
      for (const auto& op : txn.success()) Apply(op, reply.add_responses());
    } else {
      EXPECT_EQ(txn.failure(0).request_range().key(), txn.compare(0).key());
      RangeResponse& range = *reply.add_responses()->mutable_response_range();
      if (found != kvs.end()) *range.add_kvs() = found->second;
    }
    reply.mutable_header()->set_revision(revision);
    return reply;
  }

  void Apply(const etcdserverpb::RequestOp& op, etcdserverpb::ResponseOp* response) {
    const std::string& key =
        op.has_request_put() ? op.request_put().key() : op.request_delete_range().key();
    mvccpb::Event& event = events.emplace_back();
    if (kvs.contains(key)) *event.mutable_prev_kv() = kvs[key];
    mvccpb::KeyValue& kv = *event.mutable_kv();
    kv.set_key(key);
    kv.set_mod_revision(revision);
    if (!op.has_request_put()) {
      event.set_type(mvccpb::Event::DELETE);
      response->mutable_response_delete_range()->set_deleted(static_cast<int64_t>(kvs.erase(key)));
      return;
    }
    kv.set_create_revision(event.has_prev_kv() ? event.prev_kv().create_revision() : revision);
    kv.set_version(event.prev_kv().version() + 1);
    kv.set_value(op.request_put().value());
    kv.set_lease(op.request_put().lease());
    kvs[key] = kv;
    response->mutable_response_put();
  }

  RangeResponse Range(const std::string& message) const {
    etcdserverpb::RangeRequest request;
    EXPECT_TRUE(request.ParseFromString(message));
    RangeResponse reply;
    reply.mutable_header()->set_revision(request.revision());
    for (auto it = kvs.lower_bound(request.key()); it != kvs.lower_bound(request.range_end());
         ++it) {
      if (reply.kvs_size() < request.limit()) *reply.add_kvs() = it->second;
      reply.set_count(reply.count() + 1);
    }
    reply.set_more(reply.count() > reply.kvs_size());
    return reply;
  }

  int64_t revision = 1;
  std::map<std::string, mvccpb::KeyValue> kvs;
  std::vector<mvccpb::Event> events;
};

// 600 pods. The writes are a creation, three updates and a deletion, again and again.
class HistoryCheckerTest : public ::testing::Test {
 protected:
  static const Resource& Pods() {
    static const Resource pods(Kind::kPods, PlanOf(200));
    return pods;
  }

  void SetUp() override {
    std::vector<Write> writes;
    for (uint32_t slot = 0; slot < Pods().slots(); ++slot) {
      if (Pods().IsLoaded(slot)) writes.push_back({.slot = slot});
    }
    ASSERT_TRUE(checker_.OnLoaded(writes, false, Apply(writes).SerializeAsString()).ok());
    store_.events.clear();
  }

  TxnResponse Apply(const std::vector<Write>& writes) { return store_.Txn(Pods().TxnOf(writes)); }
  Write Begin() { return checker_.Begin(Pods().WriteAt(begun_++)); }
  absl::Status Reply(const Write& write, const TxnResponse& reply, bool repeated = false) {
    return checker_.OnReply(write, repeated, reply.SerializeAsString());
  }
  void Acknowledge(int writes) {
    for (int i = 0; i < writes; ++i) {
      const Write write = Begin();
      ASSERT_EQ(Reply(write, Apply({write})), absl::OkStatus());
    }
  }
  absl::Status Tell(size_t watcher, const mvccpb::Event& event) {
    return checker_.OnEvent(watcher, event.SerializeAsString()).status();
  }
  absl::Status Tell(size_t watcher, size_t event) { return Tell(watcher, store_.events[event]); }
  void TellAll(size_t watcher) {
    for (const auto& event : store_.events) ASSERT_EQ(Tell(watcher, event), absl::OkStatus());
  }

  Store store_;
  int64_t store_revision_ = 0;
  HistoryChecker checker_{&Pods(), &store_revision_};
  uint64_t begun_ = 0;
};

TEST_F(HistoryCheckerTest, RightAnswersPassWhileSlotsAreUsedAgain) {
  Acknowledge(5 * static_cast<int>(Pods().slots()));
  for (size_t watcher = 0; watcher < kApiServers; ++watcher) TellAll(watcher);
  EXPECT_EQ(checker_.OldestOpenTime(), UINT64_MAX);
  EXPECT_EQ(store_.kvs.size(), 600u);
}

TEST_F(HistoryCheckerTest, AWriteIsOpenUntilItHasItsReplyAndAllEvents) {
  const Write write = Begin();
  const TxnResponse reply = Apply({write});
  TellAll(0);
  TellAll(1);
  EXPECT_TRUE(Reply(write, reply).ok());
  EXPECT_EQ(checker_.OldestOpenTime(), 0u);
  EXPECT_EQ(checker_.ResumeRevision(1), store_.revision + 1);
  EXPECT_EQ(checker_.ResumeRevision(2), store_.revision);
  TellAll(2);
  EXPECT_EQ(checker_.OldestOpenTime(), UINT64_MAX);
}

TEST_F(HistoryCheckerTest, CatchesAnEventThatTheFirstWatcherLost) {
  Acknowledge(2);
  EXPECT_THAT(Tell(0, 1), IsWrong("left out"));
}

TEST_F(HistoryCheckerTest, CatchesAnEventThatALaterWatcherLost) {
  Acknowledge(2);
  TellAll(0);
  EXPECT_THAT(Tell(1, 1), IsWrong("another watch"));
}

TEST_F(HistoryCheckerTest, CatchesALostOrReorderedEventBeforeItsReplyIsThere) {
  const Write write = Begin();
  const TxnResponse reply = Apply({write});
  Acknowledge(1);
  EXPECT_TRUE(Tell(0, 1).ok());
  EXPECT_THAT(Tell(0, 0), IsWrong("out of order"));
  EXPECT_THAT(Reply(write, reply), IsWrong("left it out"));
}

TEST_F(HistoryCheckerTest, CatchesADoubledEvent) {
  Acknowledge(2);
  TellAll(0);
  EXPECT_THAT(Tell(0, 1), IsWrong("twice"));
  EXPECT_TRUE(Tell(1, 0).ok());
  EXPECT_THAT(Tell(1, 0), IsWrong("another watch"));
}

TEST_F(HistoryCheckerTest, CatchesAnEventOfNoWrite) {
  Acknowledge(1);
  TellAll(0);
  store_.events[0].mutable_kv()->set_mod_revision(store_.revision + 1);
  EXPECT_THAT(Tell(0, 0), IsWrong("nobody sent"));
}

TEST_F(HistoryCheckerTest, CatchesEachWrongPartOfAnEvent) {
  using Lie = std::function<void(mvccpb::Event&)>;
  const Lie lies[] = {[](auto& e) { e.set_type(mvccpb::Event::DELETE); },
                      [](auto& e) { e.mutable_kv()->mutable_value()->back() ^= 1; },
                      [](auto& e) { e.mutable_kv()->mutable_value()->pop_back(); },
                      [](auto& e) { e.mutable_kv()->set_value(e.prev_kv().value()); },
                      [](auto& e) { e.mutable_kv()->set_version(7); },
                      [](auto& e) { e.mutable_kv()->set_create_revision(1); },
                      [](auto& e) { e.mutable_kv()->set_lease(1); },
                      [](auto& e) { e.mutable_kv()->mutable_key()->back() ^= 1; },
                      [](auto& e) { e.clear_prev_kv(); },
                      [](auto& e) { e.mutable_prev_kv()->mutable_value()->back() ^= 1; },
                      [](auto& e) { e.mutable_prev_kv()->set_mod_revision(1); }};
  Acknowledge(2);
  ASSERT_TRUE(Tell(0, 0).ok());
  for (const Lie& lie : lies) {
    HistoryChecker checker = checker_;
    mvccpb::Event update = store_.events[1];
    lie(update);
    EXPECT_THAT(checker.OnEvent(0, update.SerializeAsString()).status(), IsWrong(""))
        << &lie - lies;
  }
  std::string cut = store_.events[1].SerializeAsString();
  cut.pop_back();
  EXPECT_THAT(checker_.OnEvent(0, cut).status(), IsWrong("malformed"));
  EXPECT_TRUE(Tell(0, 1).ok());
}

TEST_F(HistoryCheckerTest, CatchesAnEmptyPreviousValueOfANewObject) {
  Acknowledge(1);
  store_.events[0].mutable_prev_kv();
  EXPECT_THAT(Tell(0, 0), IsWrong("previous value"));
}

TEST_F(HistoryCheckerTest, CatchesWrongReplies) {
  const Write write = Begin();
  const TxnResponse right = Apply({write});
  const auto check = [&](const TxnResponse& reply) {
    return HistoryChecker(checker_).OnReply(write, false, reply.SerializeAsString());
  };
  TxnResponse reply = right;
  reply.clear_responses();
  EXPECT_THAT(check(reply), IsWrong("does not fit"));
  EXPECT_THAT(check(Apply({write})), IsWrong("compare failed"));
  reply = right;
  reply.mutable_header()->set_revision(store_.revision - 1);
  EXPECT_THAT(check(reply), IsWrong("old revision"));
  TellAll(0);
  reply.mutable_header()->set_revision(store_.revision + 1);
  EXPECT_THAT(check(reply), IsWrong("differ"));
  EXPECT_TRUE(check(right).ok());
}

TEST_F(HistoryCheckerTest, ARepeatedWriteFindsWhatItsFirstCopyDid) {
  for (int i = 0; i < 5; ++i) {
    const Write write = Begin();
    Apply({write});
    EXPECT_EQ(Reply(write, Apply({write}), /*repeated=*/true), absl::OkStatus());
  }
  for (size_t watcher = 0; watcher < kApiServers; ++watcher) TellAll(watcher);
  EXPECT_EQ(checker_.OldestOpenTime(), UINT64_MAX);
}

TEST_F(HistoryCheckerTest, ARepeatedWriteCatchesAnotherValue) {
  const Write write = Begin();
  Apply({{.slot = write.slot, .serial = write.serial + 1}});
  EXPECT_THAT(Reply(write, Apply({write}), /*repeated=*/true), IsWrong("neither"));
}

TEST_F(HistoryCheckerTest, AListStaysAtItsRevision) {
  Acknowledge(7);
  TellAll(0);
  Listing listing(&checker_);
  EXPECT_EQ(listing.revision(), store_.revision);
  const Store then = store_;
  store_.events.clear();
  Acknowledge(50);
  TellAll(0);
  EXPECT_THAT(Listing(listing).OnPage(store_.Range(listing.NextRequest()).SerializeAsString()),
              IsWrong("wrong object"));
  for (int page = 0; page < 2; ++page) {
    EXPECT_FALSE(listing.done());
    EXPECT_EQ(listing.OnPage(then.Range(listing.NextRequest()).SerializeAsString()),
              absl::OkStatus());
  }
  EXPECT_TRUE(listing.done());
}

TEST_F(HistoryCheckerTest, CatchesEachWrongPartOfAPage) {
  using Lie = std::function<void(RangeResponse&)>;
  const Lie lies[] = {[](auto& r) { r.mutable_kvs()->DeleteSubrange(7, 1); },
                      [](auto& r) { r.mutable_kvs()->RemoveLast(); },
                      [](auto& r) { r.mutable_kvs()->SwapElements(1, 2); },
                      [](auto& r) { *r.mutable_kvs(2) = r.kvs(1); },
                      [](auto& r) { r.mutable_kvs(9)->mutable_value()->back() ^= 1; },
                      [](auto& r) { r.set_more(false); },
                      [](auto& r) { r.set_count(r.count() - 1); },
                      [](auto& r) { r.mutable_header()->set_revision(1); }};
  for (const Lie& lie : lies) {
    Listing listing(&checker_);
    RangeResponse page = store_.Range(listing.NextRequest());
    lie(page);
    EXPECT_THAT(listing.OnPage(page.SerializeAsString()), IsWrong("page")) << &lie - lies;
  }
  Listing listing(&checker_);
  std::string cut = store_.Range(listing.NextRequest()).SerializeAsString();
  cut.pop_back();
  EXPECT_THAT(listing.OnPage(cut), IsWrong("malformed"));
}

TEST(ResourceTest, TheLargestClusterHasItsPublishedSize) {
  const Plan plan = PlanOf(130'000);
  const Resource events(Kind::kEvents, plan);
  const Resource leases(Kind::kLeases, plan);
  const Resource pods(Kind::kPods, plan);
  EXPECT_EQ(leases.writes(), 13'000u * 600);
  EXPECT_EQ(pods.writes(), 1000u * 600);
  EXPECT_EQ(Resource(Kind::kNodes, plan).loaded_objects() + events.loaded_objects() +
                leases.loaded_objects() + pods.loaded_objects(),
            1'001'000u);
  EXPECT_EQ(events.leases(), events.slots() / 1000);
}

constexpr uint64_t kMillisecond = 1'000'000;

// 100 s with 100 of each work a second; the leader is killed at 50 s.
Timeline TimelineOf(const std::function<uint64_t(Timeline::Work, uint64_t ms)>& latency_ms,
                    uint64_t missing_writes = 0) {
  Plan plan;
  plan.seconds = 100;
  plan.kill_at_s = 50;
  Timeline timeline(plan);
  timeline.Offer(Timeline::kWrite, missing_writes);
  for (uint64_t ms = 0; ms < 100'000; ms += 10) {
    for (const auto work : {Timeline::kWrite, Timeline::kEvent, Timeline::kPage}) {
      timeline.Offer(work, 1);
      timeline.Record(work, ms * kMillisecond, (ms + latency_ms(work, ms)) * kMillisecond);
    }
  }
  return timeline;
}

TEST(TimelineTest, OnlyTheFailoverIsLeftOut) {
  const auto stalled_until = [](uint64_t end_ms) {
    return TimelineOf(
        [end_ms](auto, uint64_t ms) { return ms >= 50'000 && ms < end_ms ? end_ms - ms : 0; });
  };
  Report report;
  stalled_until(53'000).AppendTo(&report);
  EXPECT_NEAR(report.Find("failover_pause_s").value_or(0), 3.01, 1e-6);
  EXPECT_NEAR(report.Find("failover_recovery_s").value_or(0), 3, 1e-6);
  EXPECT_TRUE(stalled_until(60'000).Held());
  EXPECT_FALSE(stalled_until(62'000).Held());
}

TEST(TimelineTest, SlowWritesOutsideOfTheFailoverAreReported) {
  const std::map<uint64_t, uint64_t> latencies = {
      {7'100, 501}, {7'250, 900}, {7'300, 600}, {8'000, 500}, {51'000, 900}};
  const std::vector<Report> seconds = TimelineOf([&](auto, uint64_t ms) {
                                        return latencies.contains(ms) ? latencies.at(ms) : 1;
                                      }).Seconds();
  EXPECT_EQ(seconds[7].Find("slow_writes"), 3);
  EXPECT_EQ(seconds[7].Find("slowest_write_ms"), 900);
  EXPECT_EQ(seconds[7].Find("slowest_write_at_s"), 7.25);
  EXPECT_EQ(seconds[8].Find("slow_writes"), std::nullopt);
  EXPECT_EQ(seconds[51].Find("slow_writes"), std::nullopt);
}

TEST(TimelineTest, ARunIsLostWhenMoreThanAHundredthIsLate) {
  const auto late = [](uint64_t from_ms, uint64_t to_ms) {
    return TimelineOf([=](auto, uint64_t ms) { return ms >= from_ms && ms < to_ms ? 101 : 1; });
  };
  EXPECT_FALSE(late(0, 1000).Lost());
  EXPECT_TRUE(late(0, 1010).Lost());
  EXPECT_FALSE(late(0, 1010).Held());
  EXPECT_FALSE(late(50'000, 60'000).Lost());
}

TEST(TimelineTest, EachLimitDecides) {
  const auto always = [](uint64_t write_ms, uint64_t event_ms) {
    return [=](auto work, uint64_t) { return work == Timeline::kWrite ? write_ms : event_ms; };
  };
  EXPECT_TRUE(TimelineOf(always(100, 250)).Held());
  EXPECT_FALSE(TimelineOf(always(101, 250)).Held());
  EXPECT_FALSE(TimelineOf(always(100, 251)).Held());
  EXPECT_FALSE(TimelineOf(always(1, 1), /*missing_writes=*/200).Held());
}

}  // namespace
}  // namespace etcdd::bench::kubernetes
