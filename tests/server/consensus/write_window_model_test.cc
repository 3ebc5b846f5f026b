// Each load runs on the model with windows and without, from the same seeds.

#include <algorithm>
#include <array>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/consensus/limits.h"
#include "tests/server/consensus/cluster_model.h"

namespace etcdd::consensus::model {
namespace {

constexpr double kCapacity = 25e6;
constexpr int kAllMembers = -1;

double Fast(double /*now*/, double /*chance*/) { return 0.0005; }
double Jittering(double /*now*/, double chance) {
  return std::array{0.005, 0.05, 0.1, 0.2, 0.3}[static_cast<size_t>(5 * chance)];
}

struct Disk {
  const char* name;
  SyncDelay delay;
  double speed_noise = 0;
  double working_part = 1;  // of the time
};

std::vector<Disk> Disks() {
  return {
      {"Fast", Fast},
      {"Slow", [](double, double) { return 0.02; }},
      {"Noisy", [](double, double chance) { return chance < 0.01 ? 0.01 : chance / 1000; }, 0.6},
      {"Uneven", [](double, double chance) { return 0.001 + 0.02 * chance * chance; }},
      {"Jittering", Jittering},
      {"RarelySlow", [](double, double chance) { return chance < 0.05 ? 0.2 : 0.001; }},
      {"TurningSlow", [](double now, double) { return now > 15 ? 0.015 : 0.0005; }},
      {"TurningBad",
       [](double now, double chance) { return now > 15 ? Jittering(now, chance) : 0.001; }},
      {"Bursting",
       [](double now, double chance) {
         return std::fmod(now, 10) > 7 ? Jittering(now, chance) : 0.001;
       }},
      {"Stalling",
       [](double now, double) {
         const double left = 10 - std::fmod(now, 10);
         return 0.001 + (left < 1 ? left : 0);
       },
       0, 0.9},
  };
}

// Client 0 is quiet. Then come `count` equal ones.
Conditions WithClients(Conditions setup, int count, const Client& client) {
  setup.disk_bytes_per_second = kCapacity;
  setup.clients.assign(count + 1, client);
  setup.clients[0] = {
      .member = std::max(client.member, 0), .bytes = 100, .per_second = 20, .begin = 0};
  return setup;
}

// It waits for the running sync, and then for its own.
void ExpectQuietWaitsAboutTwoWindows(const Result& result) {
  const double window_seconds = static_cast<double>(LogLimits().window_bytes) / kCapacity;
  EXPECT_EQ(result.clients[0].failed, 0);
  EXPECT_LT(result.clients[0].Percentile(99), 2.5 * window_seconds);
}

class Comparison {
 public:
  explicit Comparison(Conditions setup) {
    for (setup.seed = 1; setup.seed <= 3; ++setup.seed) {
      with_.push_back(Simulate(setup));
      Conditions open = setup;
      open.windows = 0;
      without_.push_back(Simulate(open));
    }
  }

  // The median over the seeds, of a figure with windows divided by that without.
  double Ratio(const std::function<double(const Result&)>& figure) const {
    std::vector<double> ratios;
    for (size_t i = 0; i < with_.size(); ++i) {
      ratios.push_back(figure(with_[i]) / figure(without_[i]));
    }
    std::ranges::sort(ratios);
    return ratios[ratios.size() / 2];
  }
  double Rate() const {
    return Ratio([](const Result& result) { return result.all.bytes_per_second; });
  }
  double Quiet(int percent) const {
    return Ratio([=](const Result& result) { return result.clients[0].Percentile(percent); });
  }
  const std::vector<Result>& with() const { return with_; }

 private:
  std::vector<Result> with_;
  std::vector<Result> without_;
};

class WindowOnDisk : public ::testing::TestWithParam<Disk> {
 protected:
  // At each distance, through the leader, a follower and all members.
  static void ForEachWay(int count, Client client,
                         const std::function<void(const Comparison&)>& check) {
    for (const double round_trip : {0.0005, 0.02, 0.06}) {
      for (const int member : {0, 1, kAllMembers}) {
        SCOPED_TRACE(absl::StrCat(count, " clients at ", member, ", round trip ", round_trip));
        client.member = member;
        check(Comparison(WithClients({.sync_delay = GetParam().delay,
                                      .round_trip = round_trip,
                                      .speed_noise = GetParam().speed_noise},
                                     count, client)));
      }
    }
  }
};

TEST_P(WindowOnDisk, ALoadWithinTheCapacityIsNotHarmed) {
  constexpr uint64_t kBytes = 200'000;
  for (const auto& [count, part] : {std::pair(500, 0.25), {6, 0.8}}) {
    const double per_second = part * GetParam().working_part * kCapacity / kBytes / count;
    ForEachWay(count, {.bytes = kBytes, .per_second = per_second}, [](const Comparison& runs) {
      for (const Result& result : runs.with()) EXPECT_EQ(result.all.failed, 0);
      EXPECT_LE(runs.Ratio([](const Result& result) { return result.all.Percentile(99); }), 1.2);
    });
  }
}

TEST_P(WindowOnDisk, AFloodKeepsItsRate) {
  ForEachWay(1, {.bytes = 1'000'000, .at_once = 64},
             [](const Comparison& runs) { EXPECT_GE(runs.Rate(), 0.9); });
}

INSTANTIATE_TEST_SUITE_P(All, WindowOnDisk, ::testing::ValuesIn(Disks()),
                         [](const auto& each) { return each.param.name; });

TEST(WindowModel, ASteadyLoadAtADistanceNeverWaits) {
  const Conditions setup = WithClients({.sync_delay = Fast, .round_trip = 0.02, .seconds = 120}, 6,
                                       {.bytes = 100'000, .per_second = 30});
  EXPECT_EQ(Simulate(setup).all.held, 0);
}

TEST(WindowModel, AQuietClientPassesAFloodOfFewOrManyClients) {
  for (const int member : {0, 1}) {
    for (const auto& [count, at_once] : {std::pair(1, 500), {50, 10}, {500, 1}}) {
      SCOPED_TRACE(absl::StrCat(count, " clients at ", member));
      const Comparison runs(WithClients({.sync_delay = Fast, .measured_from = 10}, count,
                                        {.member = member, .bytes = 300'000, .at_once = at_once}));
      for (const Result& result : runs.with()) ExpectQuietWaitsAboutTwoWindows(result);
      EXPECT_LT(runs.Quiet(50), 0.7);
      EXPECT_GE(runs.Rate(), 0.9);
    }
  }
}

TEST(WindowModel, AClientThatGivesUpCannotFillTheLog) {
  const Conditions setup = WithClients({.sync_delay = Fast, .measured_from = 10}, 1,
                                       {.bytes = 100'000, .at_once = 64, .patience = 0.1});
  ExpectQuietWaitsAboutTwoWindows(Simulate(setup));
}

TEST(WindowModel, EqualClientsKeepTheirRatesAtAnyMemberAlsoIfOthersHaveNoWindow) {
  for (const int windows : {1, 3}) {
    for (const double round_trip : {0.0005, 0.02, 0.06}) {
      Conditions setup{.sync_delay = Fast,
                       .round_trip = round_trip,
                       .link_bytes_per_second = 3e6,
                       .windows = windows};
      for (const int member : {0, 1, 2}) setup.clients.push_back({member, 30'000, 32});
      const Comparison runs(setup);
      for (size_t i = 0; i < setup.clients.size(); ++i) {
        const auto rate = [i](const Result& result) { return result.clients[i].bytes_per_second; };
        EXPECT_GE(runs.Ratio(rate), 0.95) << windows << " " << round_trip << " " << i;
      }
    }
  }
}

}  // namespace
}  // namespace etcdd::consensus::model
