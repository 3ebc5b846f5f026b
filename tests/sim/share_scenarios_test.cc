// A careless writer beside a quiet one. The disks need a second for the careless one's backlog.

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
  static constexpr uint64_t kValueBytes = 2000;
  static constexpr uint64_t kBacklog = 100;
  static constexpr absl::Duration kShortWait = absl::Milliseconds(200);

  void StartThree() {
    Start(3, [](MemberSettings* settings) {
      settings->log = {.window_bytes_min = kValueBytes};
      settings->segment_bytes = 1 << 20;
      settings->flags.snapshot_count_entries = 10'000;
    });
  }
  void LimitBandwidth() {
    for (SimMember* const each : sim_->cluster().Active()) {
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
  // The member learns that it has company, and then gets the backlog.
  void Flood(SimMember* careless, SimMember* quiet, absl::Duration patience = absl::Seconds(10)) {
    sim_->Send(quiet, PutOf("quiet", kValueBytes), nullptr);
    RunFor(absl::Milliseconds(10));
    sim_->Ask(careless, PutOf("careless", kValueBytes));
    answered_ = 0;
    for (uint64_t i = 0; i < kBacklog; ++i) {
      Operation put = PutOf("careless", kValueBytes);
      put.patience = patience;
      SendCareless(careless, std::move(put));
    }
    RunFor(absl::Milliseconds(20));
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
  Flood(Leader(), Leader(), /*patience=*/absl::Milliseconds(100));
  RunFor(absl::Milliseconds(400));
  EXPECT_EQ(Leader()->server().proposals().waiter().waiting_bytes(), 0U);
  EXPECT_LT(Put(Leader(), "k", "v").revision, 40);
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
