// When a member can serve, and when its clients' streams move.

#include "server/member/status/serving_rules.h"

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace etcdd::server {
namespace {

TEST(ServingRulesTest, TheFirstObstacleAndItsError) {
  using enum Obstacle;
  const struct {
    ServingFacts facts;
    Obstacle first;
    const char* error;
  } rows[] = {
      {{}, kNone, ""},
      {{.is_ready = false}, kStarting, "request timed out"},
      {{.is_ready = false, .has_leader = false, .lacks_leader = true}, kStarting, "no leader"},
      {{.has_leader = false}, kNone, ""},
      {{.has_leader = false, .lacks_leader = true, .disk_is_full = true}, kNoLeader, "no leader"},
      {{.is_standby = true, .is_corrupt = true}, kCorrupt, "other data"},
      {{.is_stuck = true}, kBehind, "behind the leader"},
      {{.waits_for_wal = true}, kBehind, "disk is stalled"},
      {{.disk_stall = "a sync hangs"}, kDiskStalled, "a sync hangs"},
      {{.disk_awaits_space = true}, kBehind, "disk is full"},
      {{.is_leader = true, .disk_awaits_space = true}, kNone, ""},
      {{.disk_is_full = true}, kDiskFull, "this member's disk is full"},
      {{.is_standby = true, .disk_is_full = true}, kDiskFull, "this standby is full"},
      {{.disk_is_full = true, .needs_no_space_alarm = true}, kNone, ""},
      {{.disk_is_full = true, .has_no_space_alarm = true}, kNone, ""},
      {{.is_stuck = true, .disk_is_full = true, .has_no_space_alarm = true}, kDiskFull, "full"},
      {{.is_stuck = true, .disk_is_full = true, .needs_no_space_alarm = true}, kDiskFull, "full"},
      {{.quota_is_reached = true, .memory_is_full = true}, kNone, ""},
      {{.is_standby = true, .quota_is_reached = true}, kStandbyFull, "--quota-backend-bytes"},
      {{.is_standby = true, .memory_is_full = true}, kStandbyFull, "fill the memory"},
      {{.is_standby = true, .has_no_space_alarm = true, .quota_is_reached = true}, kNone, ""},
  };
  for (const auto& row : rows) {
    SCOPED_TRACE(&row - rows);
    EXPECT_EQ(FirstObstacle(row.facts), row.first);
    const absl::Status status = CheckObstacle(row.facts, row.first);
    EXPECT_EQ(status.ok(), row.first == kNone);
    EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr(row.error));
  }
}

// One letter a tick of half an election timeout: Starting, no Leader, Full, Behind, or none.
TEST(ServingRulesTest, StreamsMoveOnceAnOutageLasts) {
  using enum Obstacle;
  const struct {
    std::string_view obstacles;
    std::string_view moves;
  } rows[] = {
      {"SSSSSSSS", "........"}, {"LLLLLLLL", "....x.x."}, {"LLL.LLLL", "........"},
      {"BBLLLL..", "....x..."}, {".FFF.F..", ".x.x.x.."}, {"BBBBBFFF", "....xx.x"},
  };
  const std::vector<Obstacle> by_letter = {kStarting, kNoLeader, kDiskFull, kBehind, kNone};
  for (const auto& row : rows) {
    Outage outage;
    std::string moves;
    absl::Duration now;
    for (const char letter : row.obstacles) {
      const Obstacle first = by_letter.at(std::string_view("SLFB.").find(letter));
      const OutageStep step = NextOutage(outage, first, now, absl::Seconds(1));
      outage = step.outage;
      moves += step.moves_streams ? 'x' : '.';
      now += absl::Milliseconds(500);
    }
    EXPECT_EQ(moves, row.moves) << row.obstacles;
  }
}

}  // namespace
}  // namespace etcdd::server
