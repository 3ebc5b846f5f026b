// A careless writer beside a quiet one. The disks need a second for the careless one's backlog.

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/member/proposals.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class ShareScenario : public Scenario {
 protected:
  static constexpr char kWindow[] = "etcdd_write_window_bytes";
  static constexpr char kHeld[] = "etcdd_write_window_held_seconds_total";
  static constexpr uint64_t kValueBytes = 2000;
  static constexpr uint64_t kBacklog = 100;
  static constexpr absl::Duration kShortWait = absl::Milliseconds(250);  // the backlog takes 1 s

  void StartThree(bool has_window = true, uint64_t window_bytes = 5 * kValueBytes) {
    Start(3, [=](MemberSettings* settings) {
      settings->flags.features.write_window = has_window;
      settings->log = {.window_bytes = window_bytes};
      settings->segment_bytes = 1 << 20;
      settings->flags.snapshot_count_entries = 10'000;
    });
  }
  void LimitBandwidth() {
    for (SimMember* const each : sim_->cluster().Active()) {
      each->disk().set_speed({.sync_max = absl::Milliseconds(1)});
      each->disk().set_time_per_byte(absl::Seconds(1) / (kBacklog * kValueBytes));
    }
  }
  Operation PutOf(const std::string& user, uint64_t bytes) {
    Operation put = Client::Put("k-" + user, absl::StrCat(++sent_, std::string(bytes, 'v')));
    put.caller.user = user;
    return put;
  }
  void SendCareless(SimMember* through, Operation operation) {
    operation.caller.user = "careless";
    sim_->Send(through, std::move(operation), [this](const Operation& write) {
      if (write.result == Result::kOk) ++answered_;
    });
  }
  // The careless client keeps its backlog under way for a second, and then sends no more.
  void Flood(SimMember* careless, SimMember* quiet) {
    answered_ = kBacklog;
    for (int step = 0; step < 100; ++step) {
      for (; answered_ > 0; --answered_) SendCareless(careless, PutOf("careless", kValueBytes));
      if (step == 0) sim_->Send(quiet, PutOf("quiet", 1), nullptr);
      RunFor(absl::Milliseconds(10));
    }
  }
  static double Metric(SimMember* of, const std::string& name) {
    const std::string page = of->server().metrics().registry.TextPage();
    return std::stod(page.substr(page.find("\n" + name + " ")).substr(name.size() + 2));
  }
  void ExpectShortWaits(SimMember* quiet) {
    for (const uint64_t bytes : {uint64_t{1}, kValueBytes, uint64_t{1}}) {
      const Operation put = sim_->Ask(quiet, PutOf("quiet", bytes));
      EXPECT_EQ(put.result, Result::kOk);
      EXPECT_LT(put.end - put.call, kShortWait);
    }
    EXPECT_LT(answered_, kBacklog);
  }
  bool BacklogEndsWithin(absl::Duration time) {
    return RunUntil(time, [this] { return answered_ >= kBacklog; });
  }

  int sent_ = 0;
  uint64_t answered_ = 0;  // of the careless client's writes
};

TEST_F(ShareScenario, AQuietClientPassesTheBacklogWhicheverMembersBothUse) {
  StartThree();
  SimMember* const follower = Follower();
  SimMember* const standby = Grow(/*is_learner=*/true);
  standby->settings().flags.standby = true;
  Crash(standby);
  Restart(standby);
  ASSERT_TRUE(RunUntil(absl::Seconds(30), [standby] { return standby->ready(); }));
  LimitBandwidth();
  for (SimMember* const careless : {Leader(), follower, standby}) {
    for (SimMember* const quiet : {careless == Leader() ? follower : Leader(), careless}) {
      Flood(careless, quiet);
      ExpectShortWaits(quiet);
      EXPECT_TRUE(BacklogEndsWithin(absl::Milliseconds(1200)));
    }
  }
  Finish();
}

TEST_F(ShareScenario, MetricsShowTheWindowAndTheTimeHeldBack) {
  StartThree();
  LimitBandwidth();
  Flood(Leader(), Leader());
  EXPECT_GE(Metric(Leader(), kWindow), kValueBytes);
  EXPECT_TRUE(BacklogEndsWithin(absl::Seconds(3)));
  EXPECT_EQ(Metric(Leader(), kWindow), 0);
  EXPECT_GT(Metric(Leader(), kHeld), 1);
  EXPECT_LT(Metric(Leader(), kHeld), 10);
  Finish();
}

TEST_F(ShareScenario, AFailedLeadershipTransferDropsNoWriteOfAFollowersWindow) {
  Start(3, [](MemberSettings* settings) {
    settings->flags.features.write_window = true;
    settings->log = {.inflight_bytes = 4 * kValueBytes, .window_bytes = 12 * kValueBytes};
  });
  SimMember* const leader = Leader();
  SimMember* const follower = Follower(0);
  SimMember* const target = Follower(1);
  RunFor(absl::Seconds(1));
  leader->strand().Post([this, leader, target] {
    leader->server().leadership().Move(IdOf(target), [](const auto&...) {});
    Cut(target, true);
  });
  for (int i = 0; i < 10; ++i) {
    RunFor(absl::Milliseconds(20));
    SendCareless(follower, PutOf("careless", kValueBytes));
  }
  ASSERT_EQ(answered_, 0U);
  EXPECT_TRUE(RunUntil(absl::Seconds(2), [this] { return answered_ == 10; })) << answered_;
  Cut(target, false);
  Finish();
}

TEST_F(ShareScenario, WithoutTheGateNoWriteWaits) {
  StartThree(/*has_window=*/false);
  LimitBandwidth();
  Flood(Leader(), Leader());
  EXPECT_EQ(Metric(Leader(), kWindow), 0);
  EXPECT_EQ(Metric(Leader(), kHeld), 0);
  Finish();
}

// The jitter fills most of the window, so one that shrinks with latency would hold writes back.
TEST_F(ShareScenario, NoWriteWaitsWhenTheDisksBeginToJitter) {
  constexpr uint64_t kWindowBytes = 100 * kValueBytes;
  StartThree(/*has_window=*/true, kWindowBytes);
  double fullest = 0;
  for (int i = 0; i < 1000; ++i) {
    if (i == 100) {
      for (SimMember* const each : sim_->cluster().Active()) {
        each->disk().set_speed({absl::Milliseconds(5), absl::Milliseconds(300)});
      }
    }
    SendCareless(Leader(), PutOf("careless", kValueBytes));
    if (i % 10 == 0) sim_->Send(Leader(), PutOf("quiet", 1), nullptr);
    RunFor(absl::Milliseconds(10));
    fullest = std::max(fullest, Metric(Leader(), kWindow));
  }
  EXPECT_GT(fullest, kWindowBytes / 2);
  EXPECT_TRUE(RunUntil(absl::Seconds(2), [this] { return answered_ == 1000; }));
  for (SimMember* const each : sim_->cluster().Active()) EXPECT_EQ(Metric(each, kHeld), 0);
  Finish();
}

TEST_F(ShareScenario, AQuietClientPassesThePutsThatALeaderSlows) {
  StartThree();
  Leader()->disk().Limit(kBacklog * kValueBytes / 2, UINT64_MAX);
  RunFor(absl::Seconds(1));
  for (SimMember* const careless : {Leader(), Follower()}) {
    Flood(careless, Leader());
    ExpectShortWaits(Leader());
    EXPECT_TRUE(BacklogEndsWithin(absl::Seconds(3)));
  }
  Finish();
}

TEST_F(ShareScenario, ACompactionPassesTheBacklogButTheConnectionsDeleteDoesNot) {
  StartThree();
  LimitBandwidth();
  const int64_t revision = Put(Leader(), "k", "v").revision;
  Flood(Leader(), Leader());
  Operation compact;
  compact.kind = OperationKind::kCompact;
  compact.compact_revision = revision;
  compact.caller.user = "careless";
  EXPECT_EQ(sim_->Ask(Leader(), compact).result, Result::kOk);
  EXPECT_LT(answered_, kBacklog / 2);
  Operation erase;
  erase.request.add_success()->mutable_request_delete_range()->set_key("k-careless");
  SendCareless(Leader(), erase);
  RunFor(absl::Seconds(2));
  EXPECT_EQ(answered_, kBacklog + 1);
  EXPECT_EQ(Get(Leader(), "k-careless").response.responses(0).response_range().kvs_size(), 0);
  Finish();
}

TEST_F(ShareScenario, ALockDoesNotPassAnEarlierUnlock) {
  StartThree();
  LimitBandwidth();
  Grant(Leader(), 1, 60);
  Operation lock;
  lock.kind = OperationKind::kLock;
  lock.name = "q";
  lock.lease = 1;
  lock.caller.user = "careless";
  ASSERT_EQ(sim_->Ask(Leader(), lock).result, Result::kOk);
  Flood(Leader(), Leader());
  Operation unlock = lock;
  unlock.kind = OperationKind::kUnlock;
  sim_->Send(Leader(), unlock, nullptr);
  RunFor(kShortWait);
  EXPECT_EQ(sim_->Ask(Leader(), lock).result, Result::kOk);
  RunFor(absl::Seconds(2));
  EXPECT_NE(sim_->log().model().Get("q/1", sim_->log().revision()), nullptr);
  EXPECT_EQ(sim_->Ask(Leader(), unlock).result, Result::kOk);
  RunFor(absl::Seconds(60));  // for the lease
  Finish();
}

TEST_F(ShareScenario, CancelledWritesLeaveAtOnceAndHaveNoEffect) {
  StartThree();
  LimitBandwidth();
  Flood(Leader(), Leader());
  for (uint64_t i = 0; i < kBacklog; ++i) {
    Operation put = Client::Put("cancelled", absl::StrCat(i, std::string(kValueBytes, 'v')));
    put.patience = absl::Milliseconds(100);
    SendCareless(Leader(), std::move(put));
  }
  RunFor(absl::Milliseconds(400));
  EXPECT_LE(Leader()->server().proposals().waiter().size(), kBacklog - answered_);
  RunFor(absl::Seconds(2));
  EXPECT_EQ(Get(Leader(), "cancelled").response.responses(0).response_range().kvs_size(), 0);
  Finish();
}

TEST_F(ShareScenario, TheBacklogOutlastsAChangeOfLeader) {
  StartThree();
  LimitBandwidth();
  Flood(Leader(), Leader());
  EXPECT_TRUE(MoveLeader(Leader(), IdOf(Follower())).ok());
  EXPECT_TRUE(BacklogEndsWithin(absl::Seconds(3)));
  Flood(Follower(), Follower());
  Crash(Leader());
  EXPECT_TRUE(BacklogEndsWithin(absl::Seconds(6)));
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
