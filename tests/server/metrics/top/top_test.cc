// The bounds that top states: of a sketch, of sampling, and of the history's memory.

#include <cmath>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/base/random.h"
#include "server/metrics/top/history.h"
#include "server/metrics/top/names.h"
#include "server/metrics/top/report.h"
#include "server/metrics/top/sampler.h"

namespace etcdd::top {
namespace {

using Truth = std::map<std::string, Amount>;

// Some names are frequent, others large, others slow, and most are rare.
void AddSkewed(base::Random& random, int count, Sketch* sketch, Truth* truth) {
  for (int i = 0; i < count; ++i) {
    const uint64_t number = random.Uniform(1 + random.Uniform(1 + random.Uniform(20'000)));
    const Amount amount = {1, number % 997 == 5 ? 1e5 : 10, number % 991 == 7 ? 1e4 : 3};
    const std::string name = absl::StrCat(number);
    sketch->Add(name, amount, 1);
    for (size_t m = 0; m < kMeasures; ++m) (*truth)[name][m] += amount[m];
    ASSERT_LE(sketch->entries().size(), kNamesMax);
  }
}

void ExpectBounds(const Sketch& sketch, const Truth& truth) {
  for (size_t m = 0; m < kMeasures; ++m) {
    double total = 0;
    for (const auto& [name, amount] : truth) {
      total += amount[m];
      const auto found = sketch.entries().find(name);
      const Sketch::Entry entry =
          found != sketch.entries().end() ? found->second : Sketch::Entry{.missed = sketch.floor()};
      ASSERT_LE(entry.count[m], amount[m]) << name;
      ASSERT_GE(entry.count[m] + entry.missed[m], amount[m]) << name;
      ASSERT_LE(entry.missed[m], sketch.floor()[m]) << name;
    }
    EXPECT_GT(sketch.floor()[m], 0);
    EXPECT_LE(sketch.floor()[m], total / (kHeavyNames + 1));
  }
}

TEST(SketchTest, KeepsItsBoundsAlsoAfterMerges) {
  const auto random = base::NewSeededRandom(1);
  Sketch all;
  Truth truth_of_all;
  for (int part = 0; part < 6; ++part) {
    Sketch sketch;
    Truth truth;
    AddSkewed(*random, 4000, &sketch, &truth);
    ExpectBounds(sketch, truth);
    all.Merge(sketch);
    for (const auto& [name, amount] : truth) {
      for (size_t m = 0; m < kMeasures; ++m) truth_of_all[name][m] += amount[m];
    }
    EXPECT_LE(all.entries().size(), kNamesMax);
    ExpectBounds(all, truth_of_all);
  }
}

TEST(SamplerTest, DrawsEveryRequestOfALightLoadAlsoAfterAHeavyOne) {
  Sampler sampler;
  uint64_t drawn = 0;
  for (int i = 0; i < 1'000'000; ++i) drawn += sampler.Draw(100, 0) > 0 ? 1U : 0U;
  EXPECT_LT(drawn, 3 * kSamplesPerPeriod);
  sampler.EndPeriod();
  EXPECT_EQ(sampler.Draw(100 << 20, 0), 1);
  sampler.EndPeriod();
  for (uint64_t i = 0; i < kSamplesPerPeriod; ++i) ASSERT_EQ(sampler.Draw(100, 0), 1);
}

TEST(SamplerTest, NamesOneOf200WithAThirdOfTheLoadWithinTheStatedError) {
  Sampler sampler;
  Summary summary;
  for (int i = 0; i < 600'000; ++i) {
    if (i % 60'000 == 0) sampler.EndPeriod();
    const int client = i % 3 == 0 ? 0 : 1 + i % 199;
    const double weight = sampler.Draw(100, 0);
    if (weight == 0) continue;
    summary.tables[kCallers].Add(CallerName(absl::StrCat(client), "", ""), {1, 100, 0}, weight);
  }
  v1::TopResponse top;
  Report(summary, {}, &top);
  const v1::TopRow& first = top.callers().rows(0);
  EXPECT_EQ(first.caller().user(), "0");
  const auto error = static_cast<double>(first.error().requests());
  EXPECT_NEAR(static_cast<double>(first.amount().requests()), 200'000, error);
  EXPECT_LT(error, 20'000);
}

TEST(HistoryTest, HoldsAnHourInFewIntervals) {
  constexpr size_t kIntervalsMax = 26;
  History history(absl::Seconds(77));
  for (int64_t second = 0; second < 3 * kHistorySeconds; second += 5) {
    const absl::Duration now = absl::Seconds(77 + second);
    history.At(now).total[kRequests] += 5;
    ASSERT_LE(history.intervals(), kIntervalsMax);
    if (second < kHistorySeconds || second % 185 != 0) continue;
    for (const auto& [asked, excess_max] : {std::pair(30U, 10U), {300U, 60U}, {3600U, 600U}}) {
      const Summary last = history.Last(asked, now);
      ASSERT_GE(last.seconds, asked);
      ASSERT_LE(last.seconds, asked + excess_max);
      ASSERT_EQ(last.total[kRequests], last.seconds + 5);
    }
  }
  EXPECT_EQ(history.Last(kHistorySeconds, absl::Hours(5)).total[kRequests], 0);
}

TEST(HistoryTest, RemembersWhenAWatcherWasFurthestBehind) {
  History history(absl::ZeroDuration());
  v1::TopWatcher watcher;
  for (int second = 0; second <= 900; second += 10) {
    watcher.set_revisions_behind(second == 100 ? 5000 : 7);
    history.At(absl::Seconds(second)).AddWatchers({watcher});
  }
  const Summary last = history.Last(kHistorySeconds, absl::Seconds(905));
  ASSERT_EQ(last.watchers.size(), 1U);
  EXPECT_EQ(last.watchers[0].revisions_behind(), 5000);
  EXPECT_EQ(last.watchers[0].seconds_ago(), 805U);
}

TEST(NamesTest, AreBounded) {
  const std::string text(1 << 20, '/');
  EXPECT_EQ(CallerName(text, text, text).size(), kNameBytesMax);
  v1::TopRow row;
  SetKeyOfName(KeyName(PrefixOf(text)), &row);
  EXPECT_TRUE(row.is_cut());
  EXPECT_EQ(row.key().size(), kKeyBytesMax);
  EXPECT_EQ(GroupOf("/registry/pods/default/web"), "/registry/pods/");
  EXPECT_EQ(GroupOf("/app/colour"), "/app/");
  EXPECT_EQ(PrefixOf("colour"), "");
}

TEST(NamesTest, ARangeHasTheLongestPrefixThatHoldsIt) {
  EXPECT_EQ(PrefixOf("/pods/a/", "/pods/a0"), "/pods/a/");
  EXPECT_EQ(PrefixOf("/pods/a/web", "/pods/a0"), "/pods/a/");
  EXPECT_EQ(PrefixOf("/pods/a/web", "/pods0"), "/pods/");
  EXPECT_EQ(PrefixOf("/pods/a/web", "/pods/a0b"), "/pods/");
  EXPECT_EQ(PrefixOf("/pods/a/", "/pods/a/z"), "/pods/a/");
  EXPECT_EQ(PrefixOf("a/b", "c/d"), "");
  EXPECT_EQ(PrefixOf("/pods/a", std::string(1, '\0')), "/pods/");
}

TEST(SamplerTest, DrawsFewerAfterCostlySamples) {
  Sampler sampler;
  sampler.Spend(kSamplesPerPeriod - 1);
  EXPECT_TRUE(sampler.draws_all());
  sampler.Spend(50);
  EXPECT_FALSE(sampler.draws_all());
  sampler.EndPeriod();
  EXPECT_TRUE(sampler.draws_all());
}

TEST(SummaryTest, OnlyASoundOneOfThatMemberIsTaken) {
  Summary summary;
  summary.tables[kKeys].Add("k", {1, 2, 3}, 4);
  const std::string bytes = EncodeSummary(7, summary);
  EXPECT_EQ(EncodeSummary(7, ParseSummary(7, bytes).value_or(Summary())), bytes);
  EXPECT_FALSE(ParseSummary(8, bytes).has_value());
  summary.tables[kKeys].Add("k", {std::nan(""), 2, 3}, 1);
  EXPECT_FALSE(ParseSummary(7, EncodeSummary(7, summary)).has_value());
}

}  // namespace
}  // namespace etcdd::top
