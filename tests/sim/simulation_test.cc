// The simulator is checked: runs repeat exactly, and bugs planted into a whole run are found.

#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/log.h"
#include "tests/sim/simulation.h"

namespace etcdd::sim {
namespace {

class SimulationTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { base::SetLogLevel(base::LogLevel::kFatal); }
};

std::vector<std::string> TraceOf(uint64_t seed) {
  std::vector<std::string> lines;
  SimulationOptions options;
  options.seed = seed;
  options.length = absl::Seconds(20);
  options.printer = [&lines](const std::string& line) { lines.push_back(line); };
  Simulation simulation(options);
  simulation.Run();
  EXPECT_EQ(absl::StrJoin(simulation.failures(), "\n"), "");
  return lines;
}

TEST_F(SimulationTest, SameSeedGivesTheSameTrace) {
  for (const uint64_t seed : {11, 12, 13}) {
    const auto first = TraceOf(seed);
    EXPECT_GT(first.size(), 100u);
    EXPECT_EQ(first, TraceOf(seed));
  }
}

TEST_F(SimulationTest, OtherSeedsGiveOtherTraces) { EXPECT_NE(TraceOf(11), TraceOf(12)); }

// Runs seeds with a planted bug until one is found out. Returns that failure; empty: none was.
std::string FindPlanted(const PlantedBugs& planted) {
  constexpr uint64_t kSeedsMax = 20;
  for (uint64_t seed = 1; seed <= kSeedsMax; ++seed) {
    SimulationOptions options;
    options.seed = seed;
    options.planted = planted;
    options.members = 3;
    Simulation simulation(options);
    simulation.Run();
    if (!simulation.failures().empty()) return simulation.failures()[0];
  }
  return "";
}

TEST_F(SimulationTest, PlantedStaleReadsAreFound) {
  EXPECT_THAT(FindPlanted({.stale_reads = true}),
              ::testing::HasSubstr("ordered before one that had ended"));
}

TEST_F(SimulationTest, PlantedLossOfWatchResponsesIsFound) {
  EXPECT_THAT(FindPlanted({.lost_watch_responses = true}),
              ::testing::ContainsRegex("is missing before|passes over|never came"));
}

TEST_F(SimulationTest, PlantedEarlyLeaseEndsAreFound) {
  EXPECT_THAT(FindPlanted({.early_lease_ends = true}), ::testing::HasSubstr("ended early"));
}

TEST_F(SimulationTest, PlantedDoubledProposalsAreFound) {
  EXPECT_THAT(FindPlanted({.doubled_proposals = true}),
              ::testing::ContainsRegex("nobody asked for|have been served|takes effect twice"));
}

}  // namespace
}  // namespace etcdd::sim
