#include "tests/sim/operator/steps.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/random.h"

namespace etcdd::sim {
namespace {

struct VerbRow {
  const char* name;
  int weight;  // how often it is drawn
  bool for_machine;
  bool for_main_site;
  bool for_all;
};
// In the order of Verb.
constexpr std::array<VerbRow, 19> kVerbs = {{{"write", 5, false, false, true},
                                             {"stop", 5, true, true, true},
                                             {"start", 5, true, true, true},
                                             {"pause", 1, true, true, false},
                                             {"cut", 3, true, true, false},
                                             {"heal", 3, false, false, true},
                                             {"empty", 2, true, true, false},
                                             {"prepare", 2, true, false, false},
                                             {"failover", 5, true, false, false},
                                             {"overrule", 2, true, false, false},
                                             {"force", 1, true, false, false},
                                             {"restore", 1, false, true, true},
                                             {"rewind", 2, false, false, true},
                                             {"image", 2, false, false, true},
                                             {"rollback", 2, false, false, true},
                                             {"alone", 3, true, false, false},
                                             {"list", 3, true, false, true},
                                             {"wait", 1, false, false, true},
                                             {"advice", 1, false, false, true}}};

const VerbRow& RowOf(Verb verb) { return kVerbs[static_cast<size_t>(verb)]; }

std::vector<Step> StepsWith(Verb verb, const Layout& layout) {
  if ((verb == Verb::kRestore || verb == Verb::kRewind) && !layout.has_archive) return {};
  if ((verb == Verb::kAlone || verb == Verb::kList) && layout.has_standbys) return {};
  if (verb == Verb::kWait && layout.has_archive) return {};  // it would look like a wrong clock
  const VerbRow& row = RowOf(verb);
  std::vector<Step> steps;
  for (int machine = 0; row.for_machine && machine < layout.machines; ++machine) {
    steps.push_back({verb, machine});
  }
  if (row.for_all) steps.push_back({verb, Step::kAll});
  if (row.for_main_site && (layout.main_site > 1 || !row.for_machine)) {
    steps.push_back({verb, Step::kMainSite});
  }
  return steps;
}

}  // namespace

bool Step::Includes(const Layout& layout, int machine) const {
  return target == machine || target == kAll || (target == kMainSite && machine < layout.main_site);
}

std::string Step::Text() const {
  const VerbRow& row = RowOf(verb);
  if (!row.for_machine && !row.for_main_site) return row.name;
  if (target >= 0) return absl::StrCat(row.name, " m", target);
  return absl::StrCat(row.name, target == kAll ? " all" : " main");
}

std::string Story::Text() const {
  std::string text;
  for (const Step& step : steps) absl::StrAppend(&text, text.empty() ? "" : ", ", step.Text());
  return absl::StrCat(layout->name, ": ", text);
}

std::vector<Step> AllSteps(const Layout& layout) {
  std::vector<Step> steps;
  for (size_t verb = 0; verb < kVerbs.size(); ++verb) {
    for (const Step& step : StepsWith(static_cast<Verb>(verb), layout)) steps.push_back(step);
  }
  return steps;
}

// Each story leaves out some verbs, so that the others meet more often.
Story DrawStory(uint64_t seed) {
  const auto random = base::NewSeededRandom(seed);
  Story story{&kLayouts[random->Uniform(kLayouts.size())], {}, seed};
  std::vector<Verb> verbs;
  for (size_t at = 0; at < kVerbs.size(); ++at) {
    const int weight = kVerbs[at].weight;
    if (weight < 5 && random->Uniform(2) == 0) continue;
    verbs.insert(verbs.end(), static_cast<size_t>(weight), static_cast<Verb>(at));
  }
  for (const uint64_t length = 5 + random->Uniform(10); story.steps.size() < length;) {
    const auto steps = StepsWith(verbs[random->Uniform(verbs.size())], *story.layout);
    if (steps.empty()) continue;
    const bool takes_site = steps.back().target < 0 && random->Uniform(3) == 0;
    story.steps.push_back(takes_site ? steps.back() : steps[random->Uniform(steps.size())]);
  }
  return story;
}

std::optional<Story> ParseStory(const std::string& text, uint64_t seed) {
  const std::pair<std::string, std::string> parts = absl::StrSplit(text, ": ");
  const auto* const layout = std::ranges::find(kLayouts, parts.first, &Layout::name);
  if (layout == kLayouts.end()) return std::nullopt;
  Story story{layout, {}, seed};
  const std::vector<Step> all = AllSteps(*layout);
  for (const absl::string_view words : absl::StrSplit(parts.second, ", ", absl::SkipEmpty())) {
    const auto step = std::ranges::find(all, std::string(words), &Step::Text);
    if (step == all.end()) return std::nullopt;
    story.steps.push_back(*step);
  }
  return story;
}

}  // namespace etcdd::sim
