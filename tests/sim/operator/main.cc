// etcdd_operator_sim: plays what a careless operator may do. See README.md.

#include <CLI/CLI.hpp>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "tests/sim/operator/enumeration.h"
#include "tests/sim/operator/operator.h"

namespace etcdd::sim {
namespace {

constexpr int kReportsPerKindMax = 3;

// Drops steps for as long as the same kind of failure remains.
void Shrink(Story* story, Outcome* outcome) {
  for (size_t at = story->steps.size(); at-- > 0;) {
    Story shorter = *story;
    shorter.steps.erase(shorter.steps.begin() + static_cast<ptrdiff_t>(at));
    Outcome result = Play(shorter);
    if (result.Kind() != outcome->Kind()) continue;
    *story = std::move(shorter);
    *outcome = std::move(result);
    at = story->steps.size();
  }
}

class Search {
 public:
  // Returns whether longer stories that begin with this one are worth playing.
  bool Try(Story story, PlayOptions options) {
    Outcome outcome = Play(story, options);
    ++stories_;
    if (outcome.failure.empty()) return outcome.ends_with_effect;
    if (++failures_[outcome.Kind()] > kReportsPerKindMax) return false;
    if (!options.is_verbose) Shrink(&story, &outcome);
    std::puts(absl::StrCat("--seed=", story.seed, " --story='", story.Text(),
                           "' FAILED: ", outcome.failure)
                  .c_str());
    return false;
  }

  void Enumerate(const Story& beginning, size_t depth) {
    if (beginning.steps.size() >= depth) return;
    for (const Step& step : AllSteps(*beginning.layout)) {
      Story story = beginning;
      story.steps.push_back(step);
      if (Try(story, {.skips_idle_end = true})) Enumerate(story, depth);
    }
  }

  // Returns the exit code.
  int Report() const {
    std::puts(absl::StrCat(stories_, " stories").c_str());
    for (const auto& [kind, count] : failures_) std::puts(absl::StrCat(count, " ", kind).c_str());
    return stories_ > 0 && failures_.empty() ? 0 : 1;
  }

 private:
  uint64_t stories_ = 0;
  std::map<std::string, int> failures_;  // by kind
};

}  // namespace
}  // namespace etcdd::sim

// NOLINTNEXTLINE(bugprone-exception-escape): CLI11 throws only for a mistake in these options.
int main(int argc, char** argv) {
  namespace sim = etcdd::sim;
  uint64_t first = 1;
  uint64_t seeds = 0;
  size_t depth = 0;
  std::vector<std::string> texts;
  bool enumerates = false;
  std::vector<std::string> chosen;
  sim::EnumerationOptions enumeration;
  sim::PlayOptions options;
  CLI::App app("Plays failovers, restores and starts in any order");
  app.add_option("--seed", first, "The first seed");
  app.add_option("--seeds", seeds, "Draw so many stories");
  app.add_option("--depth", depth, "Play all stories of up to so many steps");
  app.add_option("--story", texts, "Play these stories");
  app.add_flag("--combinations", enumerates, "Play all combinations of disks, set-ups and boots");
  app.add_option("--combination", chosen, "Play these combinations");
  app.add_option("--shards", enumeration.shards, "Divide the combinations into so many parts")
      ->check(CLI::PositiveNumber);
  app.add_option("--shard", enumeration.shard, "Play only this part, counted from 0");
  app.add_flag("--stop-at-failure", enumeration.stops_at_failure,
               "Play no combination after one has failed");
  app.add_flag("--events", options.is_verbose, "Print what happens, and the members' warnings");
  CLI11_PARSE(app, argc, argv);
  using etcdd::base::LogLevel;
  etcdd::base::SetLogLevel(options.is_verbose ? LogLevel::kWarn : LogLevel::kFatal);
  if (!options.is_verbose && !etcdd::base::SetLogOutputs({"/dev/null"}).ok()) return 1;
  std::setvbuf(stdout, nullptr, _IOLBF, 0);

  if (enumerates || !chosen.empty()) {
    std::vector<sim::Combination> combinations;
    if (enumerates) combinations = sim::AllCombinations();
    for (const std::string& text : chosen) {
      const auto combination = sim::ParseCombination(text);
      if (!combination.has_value()) {
        return app.exit(CLI::ValidationError("not a combination: " + text));
      }
      combinations.push_back(*combination);
    }
    enumeration.seed = first;
    enumeration.is_verbose = options.is_verbose;
    return sim::PlayCombinations(combinations, enumeration) ? 0 : 1;
  }

  sim::Search search;
  for (const std::string& text : texts) {
    const auto story = sim::ParseStory(text, first);
    if (!story.has_value()) return app.exit(CLI::ValidationError("not a story: " + text));
    search.Try(*story, options);
  }
  for (const sim::Layout& layout : sim::kLayouts) search.Enumerate({&layout, {}, first}, depth);
  for (uint64_t seed = first; seed < first + seeds; ++seed)
    search.Try(sim::DrawStory(seed), options);
  return search.Report();
}
